/** `agents.pause`, `unpause` and `paused`. The validators enforce a pause (`validator/part.ts`). */

import * as v from 'valibot';
import { kindsArguments } from '../../../agents/arguments.ts';
import type { MeshAgents } from '../../../agents/mesh-agents.ts';
import { homesInWords } from '../../../base/absent-homes.ts';
import { unlogged } from '../../../base/access/attribution.ts';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, invalid, text } from '../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../base/checks/attribution.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Needs } from '../../../node/service-parts.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { orderingOptions, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { acrossLink } from '../../../work/homes/across-link.ts';
import { type Home, widestOf } from '../../../work/homes/homes.ts';
import { merged } from '../../../work/homes/listing.ts';
import type { AcrossHomes } from '../../../work/homes/listing-options.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { AgentPause, PauseOptions, PauseOutcome, Pauses, PauseTarget } from '../api/pauses.ts';
import { changeSchema, type StoredPause, sortOf } from '../validator/commands.ts';
import { copyPause } from './copies.ts';
import { pausesIn, readPause } from './reading.ts';
import { unpauseCommand } from './wording.ts';

export type PauseParts = Needs<'homes' | 'policies' | 'entries' | 'operationsLog'>;

const changeArguments = v.object({ ...attributionOptions, ...orderingOptions });
const targetSchema = v.union([
  v.strictObject({ kind: v.pipe(text(128), v.excludes('/')) }),
  v.strictObject({ id: v.pipe(text(256), v.regex(/^[^/]+\/./)) }),
]);

/** How long a change waits for each other home to confirm. A slower one catches up by itself. Milliseconds. */
const confirmMs = 750;
/** How long to ask whether a call has timed out because of a pause. The cause may be overload, so this is short. */
const explainMs = 250;
/** For the same reason, at most this many agents are asked about at once. */
const maxExplained = 32;

export class AgentPauses {
  readonly #parts: PauseParts;
  readonly #agents: Pick<MeshAgents, 'sleepingKinds' | 'kinds'>;
  /** The open queries of `explain`, which all failed calls of one agent share. */
  readonly #explaining = new Map<AgentId, Promise<AgentPause | undefined>>();

  constructor(parts: PauseParts, agents: MeshAgents) {
    this.#parts = parts;
    this.#agents = agents;
  }

  async change(verb: 'pause' | 'unpause', wanted: PauseTarget, given: PauseOptions = {}): Promise<PauseOutcome> {
    const { policies, entries, operationsLog } = this.#parts;
    const { by, reason, ...options } = checkCall(verb, changeArguments, given);
    if (!v.is(targetSchema, wanted))
      throw invalid(`agents.${verb} was called wrongly`, { target: "must be { kind: 'KIND' } or { id: 'KIND/KEY' }" });
    const target = 'id' in wanted ? wanted.id : wanted.kind;
    const kind = kindAbove(target) || target;
    policies.require(`${kind}/`);
    const notes = verb === 'pause' ? await this.#checkKind(kind, options) : [];
    const home = await this.#homeOf(target, verb === 'pause' ? 'settle' : 'find', options);
    const attribution = verb === 'pause' && { by: by ?? entries.nameOf(entries.self), reason };
    const answer = await home.store.client.repeat({ kind: `journal.${verb}`, target, ...attribution }, options);
    const { hasChanged, pause } = parseReply(changeSchema, unwrap(answer));

    const isLogged = hasChanged && !(unlogged in given);
    const [absent] = await Promise.all([
      target === kind && pause.changedAt > 0 ? this.#copyToOthers(home, pause, options) : [],
      isLogged && operationsLog.record({ verb: `agents ${verb}`, target, by, reason }),
    ]);
    if (target === kind) notes.push(...this.#notesOnUnreached(kind, absent));
    else if (verb === 'unpause' && (await this.#pauseOf(target, options)) !== undefined)
      notes.push(`The whole kind is paused, so the agent still waits for '${unpauseCommand(kind)}'.`);
    return { hasChanged, absent, notes };
  }

  /** Throws if a pause would stop nothing. Returns a note if it would not stop everything. */
  async #checkKind(kind: string, options: OrderingOptions): Promise<string[]> {
    const { homes } = this.#parts;
    const kinds = this.#agents.sleepingKinds;
    const hosts = kinds.hosts.of(kind);
    if (hosts.length === 0 && !kinds.has(kind) && homes.linksOf(kind).length === 0) {
      const known = (await this.#agents.kinds(options as PauseOptions)).map((one) => one.kind);
      const text = `No node hosts the kind '${kind}'${didYouMean(kind, known)}, and none of its agents is stored. 'quorate top' lists the kinds.`;
      if (!known.includes(kind)) throw new QuorateError('NOT_FOUND', text, { kind });
    }
    if (hosts.length > 0 && !hosts.some(({ mayBeDurable }) => mayBeDurable)) {
      const text = `The kind '${kind}' cannot be paused: it has no durable methods, so its calls cannot be stored. A breaker can refuse them: see 'quorate breakers trip'.`;
      throw new QuorateError('NOT_PERMITTED', text, { kind, reason: 'not-durable' });
    }
    const hasPlainMethods = hosts.some(({ clients }) => clients === undefined);
    return hasPlainMethods ? [`Only the durable methods of '${kind}' are paused. Its plain methods still run.`] : [];
  }

  /** Resolves with the home that stores the pause. With `settle`, an agent that has no home yet is given one. */
  async #homeOf(target: string, question: 'find' | 'settle', options: OrderingOptions): Promise<Home> {
    const { homes } = this.#parts;
    await homes.whenRouted(options);
    const ofKind = homes.schemeOf(target) === undefined ? homes.root : widestOf(homes);
    const home = sortOf(target) === 'kind' ? ofKind : await homes[question](target, options);
    if (home.link !== undefined) throw acrossLink(home.link);
    return home;
  }

  /** Resolves with the names of the homes that have not confirmed. */
  async #copyToOthers(source: Home, pause: StoredPause, options: OrderingOptions): Promise<string[]> {
    const others = this.#parts.homes.all(pause.target).filter(({ name }) => name !== source.name);
    const within = { ...options, timeoutMs: options.timeoutMs ?? confirmMs };
    const copied = await Promise.all(
      others.map(({ store }) => copyPause(store, pause, within).catch(ignoring(isQuorateError))),
    );
    return others.filter((_, index) => !copied[index]).map(({ name }) => name);
  }

  /** Yields a sentence for the homes, and one for the sites, that the change has not reached. */
  *#notesOnUnreached(kind: string, absent: readonly string[]): Generator<string, void> {
    const { homes } = this.#parts;
    if (absent.length > 0)
      yield `Not confirmed by ${homesInWords(absent)}. A home goes on as before until it reaches the root and has finished its upgrade.`;
    if (homes.linksOf(kind).some((peer) => homes.isLinked(peer)))
      yield `Linked sites go on as before. To reach them, select kind=${kind} site=true.`;
  }

  list(options: Parameters<Pauses['paused']>[0]): AsyncIterable<AgentPause> {
    return this.#list(checkCall('paused', kindsArguments, options));
  }

  async *#list({ onAbsent, ...options }: OrderingOptions & AcrossHomes): AsyncGenerator<AgentPause, void> {
    const all = this.#parts.homes.all();
    const orderOf = ({ target }: StoredPause): string => `${sortOf(target) === 'kind' ? 0 : 1}${target}`;
    const pausesOf = async function* ({ store }: Home): AsyncGenerator<StoredPause, void> {
      yield* pausesIn(store, { of: 'kind' }, options);
      yield* pausesIn(store, { of: 'agent' }, options);
    };
    let last: string | undefined;
    for await (const pause of merged(all, pausesOf, orderOf, onAbsent)) {
      if (!pause.isPaused || pause.target === last) continue;
      last = pause.target;
      yield toAgentPause(pause);
    }
  }

  async #pauseOf(id: AgentId, options: OrderingOptions): Promise<AgentPause | undefined> {
    const { store } = await this.#parts.homes.find(id, options);
    return pauseOfAgent(store, id, options);
  }

  /** Tells a call that has timed out that its agent is paused. End users may see the error, so it omits who and why. */
  async explain(id: AgentId, error: unknown): Promise<unknown> {
    if (!isQuorateError(error, 'UNKNOWN_OUTCOME') || error.data['reason'] !== 'deadline') return error;
    if (!this.#explaining.has(id) && this.#explaining.size < maxExplained) {
      const asking = this.#pauseOf(id, { timeoutMs: explainMs }).catch(ignoring(isQuorateError));
      this.#explaining.set(
        id,
        asking.finally(() => this.#explaining.delete(id)),
      );
    }
    if ((await this.#explaining.get(id)) === undefined) return error;
    const text = `Agent '${id}' is paused, and its stored calls run when it is unpaused. ${error.message}`;
    return new QuorateError(error.code, text, { ...error.data, isPaused: true });
  }
}

/** Resolves with the pause of an agent, or else with that of its kind. */
export async function pauseOfAgent(
  store: Store,
  id: AgentId,
  options: OrderingOptions,
): Promise<AgentPause | undefined> {
  const { pause } = await readPause(store, { of: 'agent', id }, options);
  return pause && toAgentPause(pause);
}

const toAgentPause = ({ target, by = '', reason, changedAt }: StoredPause): AgentPause => ({
  kind: kindAbove(target) || target,
  id: sortOf(target) === 'agent' ? target : undefined,
  by,
  reason,
  since: changedAt,
});
