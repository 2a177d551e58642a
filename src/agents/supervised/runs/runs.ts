/** The owner of the supervised instances in this process: starts and stops them, and writes their specs. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { describeThrown } from '../../../base/thrown.ts';
import type { AgentId } from '../../../base/value.ts';
import type { LostEvent, Registry } from '../../../protocols/registry/registry.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import type { FailedAgent } from '../../api/agents.ts';
import {
  AgentInstance,
  backoffMs,
  failureText,
  goodRunMs,
  type InstanceOwner,
  type InstanceParts,
} from '../../shared/instance/instance.ts';
import { includes } from '../../shared/states/version-vector.ts';
import type { Placer } from '../placement/placer.ts';
import { maxFailureBytes } from '../specs/entries.ts';
import type { KnownAgent, KnownAgents, Run } from '../specs/known-agents.ts';
import { claimStamp, isFirstRunThere, nextRun, over, type Spec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import { pauseAfter, RunStates, type RunStatesParts } from './run-states.ts';

export interface RunsParts extends InstanceParts, Omit<RunStatesParts, 'runOf' | 'onRefused'> {
  readonly registry: InstanceParts['registry'] & Pick<Registry, 'lookup'>;
  readonly placer: Placer;
  readonly homes: Homes;
  /** Whether at least half of the members are unreachable. */
  readonly isSmallerSide: () => boolean;
  readonly onFailed: (failed: FailedAgent) => void;
  /** Reports the error if `work` rejects. */
  readonly spawn: (id: AgentId, work: Promise<void>) => void;
}

/** A permanent agent that finishes sooner counts as failed, so that it cannot restart in a busy loop. Milliseconds. */
const shortestRunMs = 1_000;
/** The longest `avoid` list of a spec. */
const mostAvoided = 16;
/** How long a node that shuts down waits for a takeover, in addition to `startTimeoutMs`. Milliseconds. */
const takeOverMs = 10_000;
/** A lost lease is no failure of the agent: a link to the validators that breaks often must not use up `maxFailures`. */
const leaseEnded = new Error('Its grant has ended.');
/** Restarts an agent without a failure: its code was replaced, or its memory differs from what it could save. */
const stale = new Error('It must start again.');
const finishesAtOnce =
  "it kept finishing immediately after it started. With restart: 'permanent', done() starts it again; use 'transient'";

export class Runs {
  /** This node is shutting down, and starts no more agents. */
  isLeaving = false;
  readonly states: RunStates;
  readonly #parts: RunsParts;
  readonly #specs: SpecStore;
  /** Agents start and end in this asynchronous context, and not in that of the call that triggered the supervisor. */
  readonly #context = new OwnContext();
  readonly #agents: KnownAgents;

  constructor(parts: RunsParts) {
    this.#parts = parts;
    this.#specs = parts.specs;
    this.#agents = parts.specs.agents;
    this.states = new RunStates({ ...parts, runOf: (id) => this.get(id), onRefused: (run) => this.#onRefused(run) });
  }

  get(id: AgentId): Run | undefined {
    return this.#agents.get(id)?.run;
  }

  /** Unregisters an ended run, so that messages stop waiting here. */
  unregister(id: AgentId): void {
    const run = this.#agents.get(id)?.leaving;
    if (run !== undefined) this.#parts.spawn(id, run.instance.leave());
  }

  /** Moves agents to other nodes. Agents that fit nowhere else end only if `mustEnd`. */
  async clear(isMeant: (run: Run) => boolean, mustEnd: boolean): Promise<void> {
    const all = [...this.#agents.all()];
    const leaving = all.flatMap((agent) => agent.leaving ?? []).filter(isMeant);
    const running = all.flatMap((agent) => agent.run ?? []).filter(isMeant);
    const pinned = running.filter((run) => this.#isPinned(run));
    const movable = running.filter((run) => !this.#isPinned(run));
    for (const { id } of pinned) this.#specs.end(id, 'unwanted');
    const hosts = this.#parts.placer.place(
      movable.map(({ id, kind }) => ({ id, kind, zone: this.#specs.newest(id)?.spec.zone })),
    );
    const moving = movable.map(async (run, index) => {
      const host = hosts[index];
      if (host === undefined && !mustEnd) return;
      // Without a new spec, other nodes take the agent over as after a crash.
      const isHanded = await this.#handOver(run, host).then(
        () => true,
        (error: unknown) => this.#parts.onError(error, `moving agent ${run.id}`),
      );
      if (host === undefined || isHanded !== true) await run.instance.leave();
      await this.#gone(run);
    });
    await Promise.all([...moving, ...[...leaving, ...pinned].map((run) => this.#gone(run))]);
  }

  /** Starts the agents of a kind again, with its present definition. */
  refreshAll(kind: string): void {
    for (const { run } of [...this.#agents.all()]) if (run?.kind === kind) this.#refresh(run);
  }

  /** A temporary agent never starts again, so it goes on as it is. */
  #refresh(run: Run): void {
    if (run.instance.isStopping || this.#parts.kinds.get(run.kind)?.config.restart === 'temporary') return;
    this.#parts.spawn(run.id, this.#ended(run, stale));
  }

  #isPinned({ id }: Run): boolean {
    return this.#specs.newest(id)?.spec.isPinned === true;
  }

  /** Resolves when the run is unregistered. Unregisters it if no other node takes over in time. */
  async #gone({ instance }: Run): Promise<void> {
    await within(this.#parts.clock, instance.kind.config.startTimeoutMs + takeOverMs, instance.left);
    await instance.leave();
  }

  /** Returns the term of a run on another node. The larger side of a partition outranks the smaller side. */
  termElsewhere(id: AgentId, spec: Spec): number {
    return this.#parts.isSmallerSide() ? nextRun(spec.term) : this.#specs.termAbove(id, spec);
  }

  start(agent: KnownAgent, spec: Spec): void {
    const { id } = agent;
    const kind = this.#parts.kinds.get(spec.kind);
    if (kind === undefined || this.#isBackingOff(agent, spec)) return;
    if (this.isLeaving) {
      this.#specs.write(id, spec, { term: this.termElsewhere(id, spec), host: undefined }); // The scheduler missed the shutdown.
      return;
    }
    const holder = this.#parts.registry.lookup(id);
    if (holder !== undefined && holder.kind !== spec.kind) {
      const error = 'Its id belongs to an agent that a program has registered.';
      this.#specs.write(id, spec, { ...over, ending: 'failed', error });
      return;
    }
    if (isFirstRunThere(spec) && !this.#parts.placer.hasRoom({ id, kind: spec.kind, zone: spec.zone })) {
      // Another scheduler placed a conflicting agent on this node at the same moment.
      this.#specs.write(id, spec, { term: this.termElsewhere(id, spec), host: undefined });
      return;
    }
    const owner = this.#ownerOf(() => run, spec, this.#isStrong(agent, spec));
    const run: Run = {
      id,
      kind: spec.kind,
      term: spec.term,
      instance: new AgentInstance(id, kind, this.#parts, owner),
    };
    this.#agents.setRun(id, run);
    this.#parts.spawn(id, this.#context.run(this.#start, this, run));
  }

  /** Returns whether the run of this spec begins with the record. By default it does once the agent has saved, or has tried to. */
  #isStrong({ wasSaveRefused = false }: KnownAgent, { kind, state, stored, isRecorded }: Spec): boolean {
    const consistency = this.#parts.kinds.get(kind)?.config.consistency;
    if (consistency !== undefined) return consistency === 'strong';
    return isRecorded || state !== undefined || stored !== undefined || wasSaveRefused;
  }

  #onRefused(run: Run): void {
    const agent = this.#agents.get(run.id);
    if (agent?.run !== run || run.instance.isStopping) return;
    agent.wasSaveRefused = true;
    this.#parts.spawn(run.id, this.#ended(run, leaseEnded));
  }

  #ownerOf(run: () => Run, spec: Spec, isStrong: boolean): InstanceOwner {
    // Only the root grants ids. At a site without one, the record alone admits one run at a time.
    const needsLease = isStrong && this.#parts.homes.hasRoot;
    const ended = (error: unknown): void => this.#parts.spawn(run().id, this.#ended(run(), error));
    return {
      claim: claimStamp(spec),
      needsLease,
      staysRegistered: true,
      open: (token, signal) =>
        this.states.open(run(), spec, { isStrong, token, signal }, (why) => this.#onWait(run(), why, true)),
      // A strong agent waits while an earlier lease lasts, or the validators are unreachable.
      retryMs: (error, tries) => {
        if (!needsLease || !(isRetryable(error) || isQuorateError(error, 'ALREADY_REGISTERED'))) return undefined;
        this.#onDelayed(run(), error);
        return pauseAfter(tries);
      },
      onDone: () => ended(undefined),
      onFailed: ended,
      onStale: () => this.#refresh(run()),
      onLost: (event) => {
        if (event !== undefined) this.#onLost(run(), event);
        else if (!run().instance.isStopping) ended(leaseEnded);
      },
    };
  }

  async #start(run: Run): Promise<void> {
    const { id, instance } = run;
    try {
      await this.#agents.get(id)?.leaving?.instance.leave();
      await instance.start();
      if (instance.isStopping) {
        // The run was ended while it started. `agents.stop` must not resolve before that is on disk.
        await this.#noteEnd(id);
        await instance.unregister();
      }
      const spec = this.#specs.ofRun(id, run.term);
      // This write confirms to other nodes that the host runs the agent.
      if (spec !== undefined) {
        const isTemporary = this.#parts.kinds.get(run.kind)?.config.restart === 'temporary';
        const error = spec.failures === 0 ? undefined : spec.error;
        this.#specs.write(id, spec, {
          hasBegun: true,
          hasWorked: true,
          isWaiting: false,
          isPinned: spec.isPinned || isTemporary,
          error,
        });
      }
    } catch (error) {
      await this.#ended(run, error);
    }
  }

  #onDelayed(run: Run, reason: unknown): void {
    const error = isQuorateError(reason, 'ALREADY_REGISTERED')
      ? 'its id is still taken. It starts by itself when the holder releases the id, or about half a minute after the holder was last heard of.'
      : failureText(describeThrown(reason)).replace(/^QuorateError: /, '');
    this.#onWait(run, error, false);
  }

  #onWait({ id, term }: Run, reason: string, isWaiting: boolean): void {
    const spec = this.#specs.ofRun(id, term);
    const error = reason.slice(0, 1_024).toWellFormed();
    if (spec === undefined || spec.error === error) return;
    this.#specs.write(id, spec, { error, isWaiting });
  }

  /** Returns whether the agent is still in its backoff after a failure. */
  #isBackingOff(agent: KnownAgent, { term, failures }: Spec): boolean {
    const { clock, check } = this.#parts;
    if (failures === 0) return false;
    if (agent.backoff?.term !== term) {
      const waitMs = backoffMs(failures);
      agent.backoff = { term, until: clock.now() + waitMs };
      clock.after(waitMs, () => check(agent.id));
    }
    if (clock.now() < agent.backoff.until) return true;
    agent.backoff = undefined;
    return false;
  }

  /** Stops the instance of a run. New messages wait, and follow the agent to its next node. */
  #end({ instance }: Run, reason: Error, isHandOver = false): Promise<void> {
    return this.#context.run(instance.stop, instance, { reason, drain: 'calls', isHandOver });
  }

  /** Handles a run that finished or failed; `error` is undefined if it finished. */
  async #ended(run: Run, error: unknown): Promise<void> {
    const { id } = run;
    if (this.get(id) !== run) return;
    await this.#end(run, new QuorateError('STOPPED', `Agent '${id}' has ended.`, { agent: id }), error === stale);
    await run.instance.leave();
    if (this.get(id) === run) this.#agents.setRun(id, undefined);
    const spec = this.#specs.ofRun(id, run.term);
    if (spec !== undefined) this.#restart(run, spec, error);
    this.#parts.check(id);
  }

  #restart({ id, instance: { ranMs } }: Run, spec: Spec, thrown: unknown): void {
    const kind = this.#parts.kinds.get(spec.kind);
    if (kind === undefined) return;
    const { restart, maxFailures = spec.hasWorked || spec.isDeclared ? 20 : 5 } = kind.config;
    const term = nextRun(spec.term);
    if (thrown === undefined && restart !== 'permanent') {
      this.#specs.end(id, 'done');
      return;
    }
    const isBlameless = (thrown === leaseEnded || thrown === stale) && restart !== 'temporary';
    if (thrown === undefined ? ranMs >= shortestRunMs : isBlameless) {
      this.#specs.write(id, spec, { term, failures: 0, avoid: [] });
      return;
    }
    // An agent that has worked waits for a node with room, however long that takes.
    const isCrowdedOut = spec.hasWorked && !spec.hasBegun && isQuorateError(thrown, 'LIMIT_EXCEEDED');
    const failures = Math.min(
      ranMs >= goodRunMs ? 1 : spec.failures + 1,
      isCrowdedOut ? maxFailures : Number.POSITIVE_INFINITY,
    );
    const error = thrown === undefined ? finishesAtOnce : failureText(describeThrown(thrown));
    if (restart === 'temporary' || failures > maxFailures) {
      const failure = thrown === undefined ? undefined : encodeValue(describeThrown(thrown, maxFailureBytes));
      this.#specs.write(id, spec, { ...over, term, failures, error, failure, ending: 'failed' });
      this.#parts.onFailed({ agent: id, kind: spec.kind, error, failure: describeThrown(thrown ?? error) });
    } else if (failures === 1) this.#specs.write(id, spec, { term, failures, error, avoid: [] });
    else {
      // A second failure may be the fault of this node.
      const avoid = [...new Set([...spec.avoid, this.#specs.self])].slice(-mostAvoided);
      const [host] = this.#parts.placer.place([{ id, kind: spec.kind, zone: spec.zone, avoid }]);
      this.#specs.write(id, spec, { term: this.termElsewhere(id, spec), failures, error, avoid, host });
    }
  }

  #onLost(run: Run, { reason, winner, record }: LostEvent): void {
    run.lostAt = this.#parts.clock.now();
    // The run lost its id to another run of the same agent, whose spec may still be in flight.
    if (reason === 'conflict' && winner?.kind === record.kind) return;
    const why = reason === 'lease' ? leaseEnded : new Error('Its id belongs to another registration.');
    this.#parts.spawn(run.id, this.#ended(run, why));
  }

  /** Ends the local run, because another run replaces it or the agent has ended. */
  async yield(agent: KnownAgent, spec: Spec): Promise<void> {
    const { id, run } = agent;
    if (run === undefined) return;
    const reason = new QuorateError('STOPPED', `Agent '${id}' ends here: it runs elsewhere now, or was stopped.`, {
      agent: id,
    });
    this.#agents.setRun(id, undefined);
    agent.leaving = run;
    // The node that stopped the agent may have missed its last save.
    if (spec.ending !== undefined && !includes(spec, run.saved ?? spec)) this.#specs.write(id, spec);
    await this.#end(run, reason);
    await this.#noteEnd(id);
    // Normally the run stays registered, so that messages wait for the new run to take the id.
    // A substitute or a run that waits for a lease cannot take it.
    const isInTheWay = spec.aside !== undefined || run.record !== undefined || this.#isStrong(agent, spec);
    // Nor can a run whose claim is already the lowest possible, as after a forged spec.
    if (spec.ending !== undefined || isInTheWay || claimStamp(spec) === 0) await run.instance.leave();
    this.#parts.check(id);
    await run.instance.left;
    if (agent.leaving === run) agent.leaving = undefined;
  }

  async move(id: AgentId, host: NodeId | undefined): Promise<void> {
    const run = this.get(id);
    if (run !== undefined) await this.#handOver(run, host);
  }

  async #handOver(run: Run, host: NodeId | undefined): Promise<void> {
    const { id } = run;
    await this.#end(run, new QuorateError('STOPPED', `Agent '${id}' moves to another node.`, { agent: id }), true);
    const spec = this.#specs.newest(id)?.spec;
    if (spec?.term !== run.term) return;
    this.#specs.write(id, spec, { term: this.termElsewhere(id, spec), host, next: undefined });
    await this.#noteEnd(id);
  }

  /** Persists the end of the run, so that this node does not resume the agent if all nodes crash now. */
  async #noteEnd(id: AgentId): Promise<void> {
    try {
      // Thousands of agents may end together.
      await this.#parts.settled({ gathers: true });
    } catch (error) {
      this.#parts.onError(error, `the end of agent ${id}`);
    }
  }
}
