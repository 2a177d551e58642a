/** `agents.pause` and `unpause`. The validators enforce a pause (`validator/part.ts`). */

import * as v from 'valibot';
import type { MeshAgents } from '../../../agents/mesh-agents.ts';
import { unlogged } from '../../../base/access/attribution.ts';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, invalid, text } from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { AgentId } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Store } from '../../../protocols/store/store.ts';
import { acrossLink } from '../../../work/homes/across-link.ts';
import { type Home, widestOf } from '../../../work/homes/homes.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { AgentPause, PauseOptions, PauseOutcome, PauseTarget } from '../api/pauses.ts';
import { sortOf } from '../validator/commands.ts';
import { changeArguments, changePause, type PauseParts } from './changing.ts';
import { toAgentPause } from './listing.ts';
import { readPause, toPause } from './reading.ts';
import { unpauseCommand } from './wording.ts';

const targetSchema = v.union([
  v.strictObject({ kind: v.pipe(text(128), v.excludes('/')) }),
  v.strictObject({ id: v.pipe(text(256), v.regex(/^[^/]+\/./)) }),
]);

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
    const { by, reason, ...options } = checkCall(verb, changeArguments, given);
    if (!v.is(targetSchema, wanted))
      throw invalid(`agents.${verb} was called wrongly`, { target: "must be { kind: 'KIND' } or { id: 'KIND/KEY' }" });
    const target = 'id' in wanted ? wanted.id : wanted.kind;
    const kind = kindAbove(target) || target;
    this.#parts.policies.require(`${kind}/`);
    const notes = verb === 'pause' ? await this.#checkKind(kind, options) : [];
    const home = await this.#homeOf(target, verb === 'pause' ? 'settle' : 'find', options);
    const outcome = await changePause(
      this.#parts,
      home,
      { verb, target, by, reason, isLogged: !(unlogged in given) },
      options,
    );
    notes.push(...outcome.notes);
    if (target !== kind && verb === 'unpause' && (await this.#pauseOf(target, options)) !== undefined)
      notes.push(
        `The whole kind is paused, so the agent still waits for '${unpauseCommand({ sort: 'kind', name: kind })}'.`,
      );
    return { ...outcome, notes };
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
      const text = `The kind '${kind}' cannot be paused: it has no actions, so its calls cannot be stored. A breaker can refuse them: see 'quorate breakers trip'.`;
      throw new QuorateError('NOT_PERMITTED', text, { kind, reason: 'not-durable' });
    }
    // Only a host of 0.6.0, or one that has the kind as a supervised one during a deploy.
    const hasPlainMethods = hosts.some(({ clients }) => clients === undefined);
    return hasPlainMethods ? [`Only the durable methods of '${kind}' are paused. Its plain methods still run.`] : [];
  }

  /** Resolves with the home that stores the pause. With `settle`, an agent that has no home yet is given one. */
  async #homeOf(target: string, question: 'find' | 'settle', options: OrderingOptions): Promise<Home> {
    const { homes } = this.#parts;
    await homes.whenRouted(options);
    const ofKind = homes.schemeOf(target) === undefined ? homes.root : widestOf(homes);
    const home = sortOf({ target }) === 'kind' ? ofKind : await homes[question](target, options);
    if (home.link !== undefined) throw acrossLink(home.link);
    return home;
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
  return pause && toAgentPause(toPause(pause));
}
