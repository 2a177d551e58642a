import type { AgentId } from '../base/value.ts';
import type { OrderingOptions } from '../protocols/store/options.ts';
import type { Home, Homes } from './homes/homes.ts';
import { askEach, homesUnder } from './homes/listing.ts';

/** Something that belongs to an agent, and is deleted with it. */
export interface OwnedResources {
  /** True if they can wake the agent. They are then also deleted before it stops. */
  readonly canWake?: boolean;
  /** Returns whether the agent had any. It runs after the agent has stopped. */
  delete(id: AgentId, options: OrderingOptions): Promise<boolean>;
  /** The same for all agents whose ids begin with `prefix`, which begins with `KIND/`. */
  deleteAll(prefix: string, options: OrderingOptions): Promise<void>;
}

/** Returns the resources of all homes, given those of each. */
export function inHomes(homes: Homes, resourcesAt: (home: Home) => OwnedResources): OwnedResources {
  return {
    delete: async (id, options) => resourcesAt(homes.known(id) ?? (await homes.find(id, options))).delete(id, options),
    async deleteAll(prefix, options) {
      await askEach(await homesUnder(homes, prefix, options), (home) => resourcesAt(home).deleteAll(prefix, options));
    },
  };
}
