/** Wakes agents in this process when a node asks for it, and makes room for them. */

import { keepNewest } from '../../base/collections/newest.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { pause } from '../../base/runtime/clock.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { describeThrown, withCauses } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { isExpected } from '../../protocols/coordination/client/client.ts';
import { isSuspect, usualMaxLosses } from '../../protocols/coordination/client/suspects.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { FailedAgent } from '../agents.ts';
import { refusalInWords } from '../placement/explain.ts';
import type { HeldRecord, Records } from '../states/records.ts';
import type { HostedKind } from '../supervision/kind-options.ts';
import { AwakeRun, type AwakeRunParts, type Ending } from './awake-run.ts';
import { type Census, isCrowded } from './census.ts';
import type { IdleWatch } from './idle.ts';
import { kindOfId } from './kinds.ts';
import type { WakeAnswer, WakeRequest } from './requests.ts';

export interface SleepingKind extends HostedKind {
  readonly idle: IdleWatch;
}

export interface HostParts extends Omit<AwakeRunParts, 'makeRoom' | 'isWorking'>, Pick<CoordinationTools, 'suspects'> {
  readonly self: NodeId;
  readonly registry: Pick<LocalRegistry, 'host' | 'usage'>;
  readonly records: Records;
  readonly census: Census;
  /** The kinds with `idleMs` that this node hosts. */
  readonly hosted: ReadonlyMap<string, SleepingKind>;
  /** Returns why the agent may not wake on this node now. */
  readonly obstacle: (id: AgentId) => string | undefined;
  readonly onFailed: (failed: FailedAgent) => void;
}

type Failed = Extract<WakeAnswer, { is: 'failed' }>;

interface Waking {
  run: AwakeRun | undefined;
  /** Resolves with an answer if the agent does not wake. */
  started: Promise<WakeAnswer | undefined>;
  /** Resolves when the agent can wake again, with the answer for those who have waited for that. */
  gone: Promise<WakeAnswer | undefined>;
}

/** Above this part of `maxAgentsPerNode`, a batch of agents falls asleep early. */
const fullShare = 0.9;
const batchShare = 0.05;
/** The shortest interval between two searches for idle agents. Milliseconds. */
const searchMs = 20;
const firstRestMs = 100;
const longestRestMs = 30_000;
/** A message waits this long for an agent that has failed, and is otherwise refused at once. Milliseconds. */
const patienceMs = 1_000;
/** A failure this long after the last rest counts as the first. Milliseconds. */
const goodRunMs = 60_000;
const maxResting = 1_000;
const maxFailureBytes = 8_192;

const refused = (why: string): WakeAnswer => ({ is: 'refused', why });

export class Host {
  readonly #parts: HostParts;
  readonly #runParts: AwakeRunParts;
  /** Agents start and end in this asynchronous context, and not in that of the message that woke them. */
  readonly #context = new OwnContext();
  readonly #wakings = new Map<AgentId, Waking>();
  readonly #resting = new Map<AgentId, { readonly failures: number; readonly until: number; readonly last: Failed }>();
  /** The wakings that are not registered yet. */
  #starting = 0;
  #searchedAt = Number.NEGATIVE_INFINITY;

  constructor(parts: HostParts) {
    this.#parts = parts;
    this.#runParts = {
      ...parts,
      makeRoom: () => this.#makeRoom(batchShare * parts.registry.usage.agents),
      isWorking: (id) => this.#activityOf(id)?.isWorking === true,
    };
  }

  ids(): AgentId[] {
    return [...this.#wakings.keys()];
  }

  runOf(id: AgentId): AwakeRun | undefined {
    return this.#wakings.get(id)?.run;
  }

  async wake(request: WakeRequest): Promise<WakeAnswer> {
    const { id } = request;
    for (let hasBegun = false; ; ) {
      let waking = this.#wakings.get(id);
      if (waking === undefined) {
        if (hasBegun) return refused('it ended as soon as it had woken');
        const begun = this.#context.run(this.#begin, this, request);
        if ('is' in begun) return begun;
        [waking, hasBegun] = [begun, true];
      }
      const answer = await waking.started;
      if (answer === undefined && waking.run?.isOpen === true) {
        this.#activityOf(id)?.expect();
        return { is: 'awake', claim: waking.run.claim };
      }
      const last = (await waking.gone) ?? answer;
      if (last !== undefined && (hasBegun || last.is !== 'absent')) return last;
    }
  }

  /** Resolves when the agent no longer runs here, with false if it did not. */
  async end(id: AgentId, ending: Ending): Promise<boolean> {
    const waking = this.#wakings.get(id);
    if (waking === undefined) return false;
    if (waking.run === undefined) await waking.started;
    const { run } = waking;
    if (run !== undefined) this.#context.run(run.end, run, ending);
    await waking.gone;
    return run !== undefined;
  }

  #activityOf(id: AgentId) {
    return this.#parts.hosted.get(kindOfId(id))?.idle.get(id);
  }

  #begin(request: WakeRequest): Waking | WakeAnswer {
    const { id } = request;
    const kind = this.#parts.hosted.get(kindOfId(id));
    if (kind === undefined) return refused('it no longer hosts the kind');
    const rest = this.#resting.get(id);
    const restMs = (rest?.until ?? 0) - this.#parts.clock.now();
    if (rest !== undefined && restMs > patienceMs) return rest.last;
    const why = this.#parts.obstacle(id) ?? this.#lackOfRoom(id, kind.terms.name);
    if (why !== undefined) return refused(why);
    const waking = { run: undefined } as Waking;
    waking.started = this.#start(waking, kind, request, rest === undefined ? 0 : restMs);
    waking.gone = waking.started.then(async () => {
      const ending = await waking.run?.gone;
      this.#wakings.delete(id);
      if (ending?.why === 'failed') {
        const failed = this.#failed(id, ending.error);
        // An agent that has taken messages gets another try for those that wait.
        return waking.run?.hasOpened === true ? undefined : failed;
      }
      return ending?.next === undefined ? undefined : { is: 'elsewhere', node: ending.next };
    });
    this.#wakings.set(id, waking);
    return waking;
  }

  async #start(waking: Waking, kind: SleepingKind, request: WakeRequest, restMs: number) {
    const { self, census, clock } = this.#parts;
    using _reserved = census.reserve(self, request.id, kind.terms.name);
    this.#starting += 1;
    try {
      if (restMs > 0) await pause(clock, restMs);
      const record = await this.#take(kind, request);
      if ('is' in record) return record;
      const run = new AwakeRun(this.#runParts, kind, record);
      waking.run = run;
      await run.start((signal) => this.#admit(run, kind, record, signal));
      return undefined;
    } finally {
      this.#starting -= 1;
    }
  }

  async #take({ terms }: SleepingKind, { id, input, isOrphan }: WakeRequest): Promise<HeldRecord | WakeAnswer> {
    const { records } = this.#parts;
    try {
      const options = { input: input as Value, onlyIfOrphan: isOrphan, merge: terms.merge };
      const taking = await records.take(id, terms.name, options);
      if (taking.outcome === 'taken') return taking.record;
      return taking.outcome === 'held' ? { is: 'elsewhere', node: taking.node } : { is: 'absent' };
    } catch (error) {
      const mayPass = isExpected(error) || isQuorateError(error, 'TIMED_OUT') || isQuorateError(error, 'GRANT_LOST');
      return mayPass ? refused(messageOf(error)) : this.#failed(id, error);
    }
  }

  /** Keeps an agent apart that may be what ends its processes, until the work that it takes up again is over. */
  async #admit(run: AwakeRun, { terms }: SleepingKind, { id, losses }: HeldRecord, signal: AbortSignal): Promise<void> {
    if (this.#parts.obstacle(id) !== undefined) return run.end({ why: 'leaving' });
    const { maxFailures: maxLosses = usualMaxLosses } = terms;
    if (losses > 0 && losses >= maxLosses) {
      throw new Error(
        `Its process ended ${losses} times in a row while it was awake. Its next message wakes it again.`,
      );
    }
    if (!isSuspect(losses, maxLosses)) return;
    const trial = await this.#parts.suspects.enter(losses, maxLosses, signal);
    const leave = (): void => trial[Symbol.dispose]();
    void run.gone.then(leave);
    void this.#wakings.get(id)?.started.then(() => this.#activityOf(id)?.onRest(leave));
  }

  #failed(id: AgentId, thrown: unknown): Failed {
    const now = this.#parts.clock.now();
    const failure = describeThrown(thrown, maxFailureBytes);
    const why = withCauses(`${failure.name}: ${failure.message}`, failure).slice(0, 1_024).toWellFormed();
    const last: Failed = { is: 'failed', why, failure };
    const rest = this.#resting.get(id);
    const failures = rest === undefined || now > rest.until + goodRunMs ? 1 : rest.failures + 1;
    const until = now + Math.min(longestRestMs, firstRestMs * 2 ** (failures - 1));
    keepNewest(this.#resting, id, { failures, until, last }, maxResting);
    this.#parts.onFailed({ agent: id, kind: kindOfId(id), error: why, failure });
    return last;
  }

  /** Returns why the agent does not fit now. Idle agents make room for it. */
  #lackOfRoom(id: AgentId, kind: string): string | undefined {
    const { self, census, registry } = this.#parts;
    const refusal = census.refusalAt(self, id, kind);
    if (refusal !== undefined) {
      const { resource = '', needs } = refusal;
      const isInTheWay = (other: AgentId): boolean =>
        census.rulesOf(kindOfId(other)).requires?.[resource] !== undefined ||
        [other, kindOfId(other)].includes(`${needs}`);
      if (isCrowded(refusal)) this.#makeRoom(1, isInTheWay);
      return refusalInWords(refusal, kind);
    }
    const { agents, maxAgents } = registry.usage;
    const wanted = agents + this.#starting + 1;
    if (wanted > fullShare * maxAgents) this.#makeRoom(wanted - (fullShare - batchShare) * maxAgents);
    return wanted > maxAgents
      ? `it has ${maxAgents} agents, the most that registry.maxAgentsPerNode allows`
      : undefined;
  }

  /** Puts the agents to sleep that have been idle longest. Those that are ending already count among them. */
  #makeRoom(count: number, isMeant: (id: AgentId) => boolean = () => true): void {
    const now = this.#parts.clock.now();
    if (now < this.#searchedAt + searchMs) return;
    this.#searchedAt = now;
    const leaving = new Set(this.ids().filter((id) => this.runOf(id)?.isLeaving === true && isMeant(id)));
    if (leaving.size >= count) return;
    const idle = [...this.#parts.hosted.values()].flatMap((kind) => [...kind.idle.idle()]);
    const oldest = idle.filter(([{ id }]) => isMeant(id) && !leaving.has(id)).sort(([, a], [, b]) => a - b);
    for (const [activity] of oldest.slice(0, Math.ceil(count - leaving.size))) activity.sleep();
  }
}
