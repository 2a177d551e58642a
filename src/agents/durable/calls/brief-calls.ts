/**
 * Stores the calls that reach an agent, with as few commands as is safe. Brief calls (`batch.ts`) run first, and are
 * stored together with their ends. Other calls that wait together can share the command that starts them.
 *
 * Invariants:
 * - A call runs before it is stored at most once, and only while its agent has no open call. The validators check that.
 * - A tentative call that is not brief, or is refused, gets an ordinary start. Its execution goes on with the answer.
 */

import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import { parseReply, type Sent } from '../../../protocols/store/store.ts';
import { notOwner } from '../../../work/workflows/failures.ts';
import { type BriefEnd, type Entry, maxRecorded } from '../../../work/workflows/journal/commands.ts';
import { callersSchema } from '../../../work/workflows/journal/replies.ts';
import { needsCount } from '../../../work/workflows/run/chain-limits.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { releaseField } from '../../../work/workflows/run/own-journal.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import type { Definition } from '../definition/definition.ts';
import type { Commit } from '../memory/memory.ts';
import { Batch, type Begun, batchBytes, batchMs, finish, hasEnded, mayGoOn, type Tentative } from './batch.ts';
import { type Arrival, startOf } from './intake.ts';

interface Unstored extends Tentative {
  readonly arrival: Arrival;
}

export interface BriefCallsParts {
  readonly definition: Definition;
  readonly record: FencedStore;
  /** Returns whether this action is likely to be brief, and may begin here now. */
  readonly isBrief: (workflow: string) => boolean;
  /** Returns whether a call is running here, or its changes are on their way. */
  readonly mayChange: () => boolean;
  /** Returns an execution that has not started. */
  readonly prepare: (arrival: Arrival, after: Commit | undefined) => Begun;
  /** Starts calls with one command. Resolves with false if several are refused, and rejects if a single one is. */
  readonly start: (arrivals: readonly Arrival[], at?: number) => Promise<boolean>;
  /** Sends a command with the changes. Resolves with undefined if it cannot be stored, and rejects if the agent is lost. */
  readonly commit: (command: Sent, changes: Commit | undefined) => Promise<Answer | undefined>;
}

/** A call waits for this many others. With fewer, the queue of an agent with many callers would never become empty. */
const maxWaits = 2;
/** Each wait lasts about this many commits at most, so no call depends on the end of another to be stored. */
const commitsPerWait = 8;
/** How long the date of an answer serves to estimate the present one. Milliseconds. */
const trustedMs = 30_000;

export class BriefCalls {
  /** Set during a batch. No other call of the agent may be sent or run meanwhile. */
  batch: Promise<void> | undefined;
  readonly #parts: BriefCallsParts;
  /** The last answer, if it has shown that the agent has no open call. The times are on the monotonic clock. */
  #free: { readonly date: number; readonly sentAt: number; readonly heardAt: number } | undefined;
  /** The number of ordinary starts on their way. */
  #starts = 0;
  /** How long the last ordinary start took. */
  #commitMs = 0;
  /** Set while a stored call runs whose end is worth waiting for. */
  #ending: Promise<void> | undefined;
  /** The tentative call whose ordinary start is on its way. */
  #starting: Tentative | undefined;

  constructor(parts: BriefCallsParts) {
    this.#parts = parts;
  }

  /** Call it when the answer to a command says that the agent has no open call. */
  onFree(date: number, sentAt: number): void {
    this.#free = { date, sentAt, heardAt: this.#parts.record.store.clock.now() };
  }

  /** Call it when a stored call begins. */
  onAssigned(workflow: string, { execution, rested }: Begun): void {
    this.#free = undefined;
    if (!this.#hasBacklog && !this.#parts.isBrief(workflow)) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const endWait = (): void => {
      if (this.#ending === promise) this.#ending = undefined;
      resolve();
    };
    this.#ending = promise;
    execution.over.listen(endWait);
    if (!this.#hasBacklog) void rested.then((end) => end ?? endWait());
  }

  /** Returns the execution of a tentative call, if the validators have started its run just as its code has seen it. */
  tentativeOf(id: string, entries: readonly Entry[] | undefined): Execution | undefined {
    const tentative = this.#starting;
    if (tentative === undefined || !mayGoOn(tentative, id, entries)) return undefined;
    this.#starting = undefined;
    return tentative.execution;
  }

  /** Stores one or more of these calls of one subject, from the front. Resolves with their number. */
  async storeSome(calls: readonly Arrival[]): Promise<number> {
    const first = calls[0] as Arrival;
    for (let waits = 0; waits < maxWaits && this.#isWorthWaiting(first); waits++) {
      const busy = this.batch ?? this.#ending;
      if (busy === undefined) break;
      await within(this.#parts.record.store.clock, batchMs + commitsPerWait * this.#commitMs, busy);
      // A call that has outlasted a wait is slow, so further waits for it gain nothing.
      if (this.#ending === busy) this.#ending = undefined;
    }
    if (first.isNew === undefined && this.#mayRunFirst(first) && this.#dateIfFree() !== undefined)
      await this.#lookUp(calls);
    const at = first.isNew && this.#mayRunFirst(first) ? this.#dateIfFree() : undefined;
    if (at === undefined) {
      const together = this.#startingTogether(calls);
      await this.#start(together);
      return together.length;
    }
    const over = Promise.withResolvers<void>();
    this.batch = over.promise;
    try {
      return await this.#store(await this.#run(calls, at));
    } finally {
      this.batch = undefined;
      over.resolve();
    }
  }

  get #hasBacklog(): boolean {
    return this.#parts.record.store.load?.unstored.backlog !== undefined;
  }

  /** A call that finds its agent free may save a commit. In a backlog, storing would also crowd out the running calls. */
  #isWorthWaiting(arrival: Arrival): boolean {
    return this.#mayRunFirst(arrival) || (arrival.call.isAwaited === true && this.#hasBacklog);
  }

  #mayRunFirst({ call, workflow, input, isNew }: Arrival): boolean {
    if (call.chain !== undefined && needsCount(call.chain, this.#parts.definition.chain)) return false;
    return call.isAwaited === true && isNew !== false && input.length <= batchBytes && this.#parts.isBrief(workflow);
  }

  /** Returns the agreed date if a batch may begin. The wall clock says where that is within the last round trip. */
  #dateIfFree(): number | undefined {
    if (this.#free === undefined || this.batch !== undefined || this.#starts > 0) return undefined;
    // A read may have brought a later call before that answer arrived.
    if (this.#parts.mayChange()) return undefined;
    const { clock } = this.#parts.record.store;
    const { date, sentAt, heardAt } = this.#free;
    const now = clock.now();
    if (now - heardAt > trustedMs) return undefined;
    const earliest = Math.floor(date + now - heardAt);
    const latest = Math.ceil(date + now - sentAt);
    return Math.max(earliest, Math.min(latest, Math.floor(clock.wallNow())));
  }

  /**
   * Returns the first call, and those that can share its start. A subject's calls are started one by one, because a
   * burst would otherwise reach its limit of open work sooner.
   */
  #startingTogether(calls: readonly Arrival[]): readonly Arrival[] {
    if (calls.length <= 1 || this.#parts.record.firstRun !== undefined) return calls.slice(0, 1);
    const first = calls.slice(0, maxRecorded);
    let bytes = 0;
    const other = first.findIndex((arrival) => {
      const { id, input, call, attends } = arrival;
      bytes += id.length + input.length;
      const fits = bytes <= batchBytes && (call.subject ?? attends) === undefined;
      return !fits || !this.#gainsFromEarlyStart(arrival) || call.take?.() !== undefined;
    });
    return other < 0 ? first : first.slice(0, Math.max(1, other));
  }

  /** A caller who waits for the result gains only if the call can then share the end of the stored calls before it. */
  #gainsFromEarlyStart(arrival: Arrival): boolean {
    if (arrival.call.isAwaited !== true) return true;
    return this.#ending !== undefined && this.#mayRunFirst(arrival) && !this.#hasBacklog;
  }

  async #start(arrivals: readonly Arrival[]): Promise<void> {
    this.#starts += 1;
    if (this.batch !== undefined) await this.batch;
    const { clock } = this.#parts.record.store;
    const sentAt = clock.now();
    await this.#sendStarts(arrivals);
    this.#commitMs = clock.now() - sentAt;
    this.#starts -= 1;
    this.#free = undefined;
  }

  /** Settles the arrivals. If their shared command is refused, each gets its own, and so its own answer. */
  async #sendStarts(arrivals: readonly Arrival[], at?: number): Promise<void> {
    try {
      if (await this.#parts.start(arrivals, at)) for (const { stored } of arrivals) stored.resolve(undefined);
      else for (const arrival of arrivals) await this.#sendStarts([arrival]);
    } catch (error) {
      for (const { stored } of arrivals) stored.reject(error);
    }
  }

  /** Asks which keys are known, so that the code of a repeat does not run. If the read fails, none counts as new. */
  async #lookUp(calls: readonly Arrival[]): Promise<void> {
    const { store, signal } = this.#parts.record;
    const asked = calls.slice(0, maxRecorded).filter(({ isNew }) => isNew === undefined);
    const query = { kind: 'journal.callers', ids: asked.map(({ id }) => id) };
    const answer = await store.client.query(query, { signal }).catch(ignoring(isQuorateError));
    const runs = answer?.ok ? parseReply(callersSchema, answer.value) : undefined;
    for (const [index, arrival] of asked.entries()) arrival.isNew = runs !== undefined && runs[index] === undefined;
  }

  /** Runs the code of the first calls. All but the last that it returns are brief. */
  async #run(calls: readonly Arrival[], at: number): Promise<Unstored[]> {
    const batch = new Batch(this.#parts.record.store, at);
    const tentative: Unstored[] = [];
    for (const arrival of calls) {
      if (!arrival.isNew || !this.#mayRunFirst(arrival) || arrival.call.take?.() !== undefined) break;
      arrival.isNew = false;
      const start = { at, trace: arrival.call.trace, input: arrival.input };
      tentative.push({ ...(await batch.run(this.#parts.prepare(arrival, batch.commit), start)), arrival });
      if (!batch.isOpen || tentative.length === maxRecorded) break;
    }
    return tentative;
  }

  /** Records the brief calls up to the first that is refused, and starts the next. Returns how many it has settled. */
  async #store(tentative: readonly Unstored[]): Promise<number> {
    const brief = tentative.filter(hasEnded);
    let stored = brief.length > 1 && (await this.#record(brief)) ? brief.length : 0;
    while (stored < brief.length && (await this.#record(brief.slice(stored, stored + 1)))) stored += 1;
    const [next, ...later] = tentative.slice(stored);
    if (next === undefined) return stored;
    // The later calls have seen changes that may never be stored.
    for (const { execution } of later) execution.stop(notOwner());
    this.#starting = next;
    this.#free = undefined;
    await this.#sendStarts([next.arrival], next.execution.isOver ? undefined : next.at);
    this.#starting?.execution.stop(notOwner());
    this.#starting = undefined;
    return stored + 1;
  }

  /** Stores brief calls with one command, and settles them. Returns false if the validators have refused it. */
  async #record(brief: readonly (Unstored & { readonly end: BriefEnd })[]): Promise<boolean> {
    const { definition, record, commit } = this.#parts;
    const { clock } = record.store;
    const calls = brief.map(({ arrival, at, end, execution }) => ({
      start: startOf(definition, record, arrival, at),
      ...end,
      ...releaseField(execution),
    }));
    const command = { kind: 'journal.record', calls };
    const sentAt = clock.now();
    let answer: Answer | undefined;
    try {
      answer = await commit(command, brief.at(-1)?.commit);
    } catch (error) {
      for (const { arrival, execution } of brief) {
        execution.stop(error);
        arrival.stored.reject(error);
      }
      return true;
    }
    if (!answer?.ok) return false;
    // The answer to a resent save has no date.
    if (typeof answer.value === 'number' && this.#free !== undefined) this.onFree(answer.value, sentAt);
    for (const call of brief) {
      const { id, workflow, stored } = call.arrival;
      finish(call);
      stored.resolve({ head: { id, workflow, state: call.end.state }, outcome: call.end.value });
    }
    return true;
  }
}
