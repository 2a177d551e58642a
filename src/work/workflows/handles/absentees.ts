/** Finds the participants that a run waits for at a barrier, and which of them will not come by themselves. */
import { agentBehind } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { statusSchema } from '../../../protocols/coordination/primitives/barrier/group-client.ts';
import { isPerson, roams } from '../../../protocols/coordination/primitives/voices.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store } from '../../../protocols/store/store.ts';
import { agentsThatAre } from '../../gone-queries.ts';
import type { Homes } from '../../homes/homes.ts';
import { zoneIn } from '../../homes/names.ts';
import { kindAbove } from '../../host-rules.ts';

export interface Absentee {
  readonly id: string;
  readonly why?: 'deleted' | 'unknown';
}

export interface Absentees {
  readonly first: readonly Absentee[];
  readonly count: number;
}

const maxNamed = 5;

export class AbsenteeReader {
  readonly #homes: Homes;
  readonly #store: Store;
  readonly #options: OrderingOptions;
  /** The runs in one list share their reads. */
  readonly #barriers = new Map<string, Promise<(Absentees & { readonly arrived: readonly string[] }) | undefined>>();

  /** `store` has the runs. */
  constructor(homes: Homes, store: Store, options: OrderingOptions) {
    this.#homes = homes;
    this.#store = store;
    this.#options = options;
  }

  /** A wait does not record its scope, so the barrier may be that of the run's home, or of the mesh. */
  async of(run: string, name: string): Promise<Absentees | undefined> {
    const hasZone = this.#homes.ruleOf(kindAbove(run)) === 'zone';
    const ofHome = hasZone ? await this.#at(`zone/${zoneIn(run)}/${name}`) : undefined;
    return ofHome?.arrived.includes(agentBehind(run) ?? run) ? ofHome : ((await this.#at(name)) ?? ofHome);
  }

  #at(id: string) {
    if (!this.#barriers.has(id)) this.#barriers.set(id, this.#read(id).catch(ignoring(isQuorateError)));
    return this.#barriers.get(id);
  }

  async #read(id: string) {
    const { client } = id.startsWith('zone/') ? this.#store : this.#homes.root.store;
    const answer = await client.query({ kind: 'barrier.status', id }, this.#options);
    if (!answer.ok) return undefined;
    const { arrived, missing, missingUnnamed } = parseReply(statusSchema, answer.value);
    if (arrived.length === 0) return undefined;
    const first = await Promise.all(missing.slice(0, maxNamed).map((one) => this.#describe(one)));
    return { arrived, first, count: missing.length + missingUnnamed };
  }

  async #describe(id: string): Promise<Absentee> {
    if (isPerson(id) || this.#store.locate(id) !== undefined) return { id };
    if (!roams(this.#store, id)) return { id, why: 'unknown' };
    const deleted = await this.#homes
      .find(id, this.#options)
      .then(({ store }) => agentsThatAre('deleted', store, [id], this.#options))
      .catch(ignoring(isQuorateError));
    return deleted?.includes(id) ? { id, why: 'deleted' } : { id };
  }
}
