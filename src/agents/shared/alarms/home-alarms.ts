/** The alarms of agents in all homes. */
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId } from '../../../base/value.ts';
import { type Homes, PerHome } from '../../../work/homes/homes.ts';
import { inHomes, type OwnedResources } from '../../../work/owned-resources.ts';
import { MeshAlarms } from './mesh-alarms.ts';

export interface HomeAlarms {
  readonly of: MeshAlarms['of'];
  readonly resources: OwnedResources;
}

export function alarmsOver(homes: Homes, isCallable: (agent: AgentId) => boolean, warn: Warn): HomeAlarms {
  const alarms = new PerHome(({ store }) => new MeshAlarms(store, isCallable, warn));
  return {
    of: (owner) => alarms.at(homes.known(owner.id) ?? homes.root).of(owner),
    resources: { ...inHomes(homes, (home) => alarms.at(home).resources), canWake: true },
  };
}
