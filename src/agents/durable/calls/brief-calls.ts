/**
 * Stores a call together with its end, where that is safe. A call is *brief* if its code ends at once, and uses no step,
 * wait or command. Only the code can tell, so its run is *tentative*: it begins before its start is stored. In a *round*,
 * the calls that wait together run one after the other, each on the changes of the one before, and share a command.
 *
 * Invariants:
 * - A call is tentative at most once, and only while its agent is known to have no open call. The validators check that.
 * - Nothing that a tentative call has done is visible through the mesh until it is stored.
 * - A tentative call that is not brief, or is refused, gets an ordinary start. Its execution goes on with the answer.
 */

import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import { parseReply, type Sent } from '../../../protocols/store/store.ts';
import { notOwner } from '../../../work/workflows/failures.ts';
import { type Entry, maxRecorded, messagesIn, type Written } from '../../../work/workflows/journal/commands.ts';
import { callersSchema } from '../../../work/workflows/journal/replies.ts';
import { bytesOfMessages, maxReleased } from '../../../work/workflows/journal/rows/message.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Commit, Draft } from '../../shared/instance/memory.ts';
import type { KindConfig } from '../../shared/kinds/kind-options.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import { type Arrival, startOf } from './intake.ts';

/** One execution of a call. */
export interface Begun {
  readonly execution: Execution;
  readonly draft: Draft;
  /** Resolves when the code first rests: with its `ended` or `failing` entry, if the call is brief. */
  readonly rested: Promise<Written | undefined>;
  /** What the call has changed, once its code has returned. */
  commit?: Commit | undefined;
}

interface Tentative extends Omit<Begun, 'rested'> {
  readonly arrival: Arrival;
  readonly at: number;
  readonly end: Written | undefined;
}

export interface BriefCallsParts {
  readonly config: KindConfig;
  readonly record: FencedStore;
  /** Returns whether this action is likely to be brief, and may begin here now. */
  readonly isBrief: (workflow: string) => boolean;
  /** Returns whether a call is running here, or its changes are on their way. */
  readonly mayChange: () => boolean;
  /** Returns an execution that has not started. */
  readonly prepare: (arrival: Arrival, after: Commit | undefined) => Begun;
  /** Sends an ordinary start, and settles the arrival. */
  readonly start: (arrival: Arrival, at?: number) => Promise<void>;
  /** Sends a command with the changes. Resolves with undefined if it cannot be stored, and rejects if the agent is lost. */
  readonly commit: (command: Sent, changes: Commit | undefined) => Promise<Answer | undefined>;
}

/** A round takes no further call after this time, or this size of messages and results. Its first caller is waiting. */
const roundMs = 10;
const roundBytes = 16 * 1024;
/** A call waits for this many others. With fewer, the queue of an agent with many callers would never become empty. */
const maxWaits = 2;
/** Each wait lasts about this many commits at most, so no call depends on the end of another to be stored. */
const commitsPerWait = 8;
/** How long the date of an answer serves to estimate the present one. Milliseconds. */
const trustedMs = 30_000;

export class BriefCalls {
  /** Set during a round. No other call of the agent may be sent or run meanwhile. */
  round: Promise<void> | undefined;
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
    if (tentative?.arrival.id !== id || entries?.[0]?.at !== tentative.at || tentative.execution.isOver)
      return undefined;
    this.#starting = undefined;
    return tentative.execution;
  }

  /** Stores one or more of these calls of one subject, from the front. Resolves with their number. */
  async storeSome(calls: readonly Arrival[]): Promise<number> {
    const first = calls[0] as Arrival;
    for (let waits = 0; waits < maxWaits && this.#isWorthWaiting(first); waits++) {
      const busy = this.round ?? this.#ending;
      if (busy === undefined) break;
      await within(this.#parts.record.store.clock, roundMs + commitsPerWait * this.#commitMs, busy);
      // A call that has outlasted a wait is slow, so further waits for it gain nothing.
      if (this.#ending === busy) this.#ending = undefined;
    }
    if (first.isNew === undefined && this.#mayRunFirst(first) && this.#dateIfFree() !== undefined)
      await this.#lookUp(calls);
    const at = first.isNew && this.#mayRunFirst(first) ? this.#dateIfFree() : undefined;
    if (at === undefined) {
      await this.#start(first);
      return 1;
    }
    const over = Promise.withResolvers<void>();
    this.round = over.promise;
    try {
      return await this.#store(await this.#run(calls, at));
    } finally {
      this.round = undefined;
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
    return call.isAwaited === true && isNew !== false && input.length <= roundBytes && this.#parts.isBrief(workflow);
  }

  /** Returns the agreed date if a round may begin. The wall clock says where that is within the last round trip. */
  #dateIfFree(): number | undefined {
    if (this.#free === undefined || this.round !== undefined || this.#starts > 0) return undefined;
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

  async #start(arrival: Arrival): Promise<void> {
    this.#starts += 1;
    if (this.round !== undefined) await this.round;
    const { clock } = this.#parts.record.store;
    const sentAt = clock.now();
    await this.#parts.start(arrival);
    this.#commitMs = clock.now() - sentAt;
    this.#starts -= 1;
    this.#free = undefined;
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
  async #run(calls: readonly Arrival[], at: number): Promise<Tentative[]> {
    const { clock, self: node } = this.#parts.record.store;
    const until = clock.now() + roundMs;
    const tentative: Tentative[] = [];
    let bytes = 0;
    for (const arrival of calls) {
      if (!arrival.isNew || !this.#mayRunFirst(arrival)) break;
      if (tentative.length > 0) clock.hold?.();
      arrival.isNew = false;
      const after = tentative.at(-1)?.commit;
      const begun = this.#parts.prepare(arrival, after);
      begun.execution.startTentatively({ kind: 'started', at, node, name: arrival.call.trace, value: arrival.input });
      const end = await begun.rested;
      tentative.push({
        execution: begun.execution,
        draft: begun.draft,
        commit: begun.commit ?? after,
        arrival,
        at,
        end,
      });
      bytes += arrival.input.length + (end?.value?.length ?? 0);
      const sends = end && messagesIn(end);
      if (sends !== undefined) bytes += Math.max(bytesOfMessages(sends), (sends.length * roundBytes) / maxReleased);
      if (end === undefined || tentative.length === maxRecorded || bytes > roundBytes || clock.now() > until) break;
    }
    return tentative;
  }

  /** Records the brief calls up to the first that is refused, and starts the next. Returns how many it has settled. */
  async #store(tentative: readonly Tentative[]): Promise<number> {
    const brief = tentative.filter(({ end }) => end !== undefined);
    let stored = brief.length > 1 && (await this.#record(brief)) ? brief.length : 0;
    while (stored < brief.length && (await this.#record(brief.slice(stored, stored + 1)))) stored += 1;
    const [next, ...later] = tentative.slice(stored);
    if (next === undefined) return stored;
    // The later calls have seen changes that may never be stored.
    for (const { execution } of later) execution.stop(notOwner());
    this.#starting = next;
    this.#free = undefined;
    await this.#parts.start(next.arrival, next.execution.isOver ? undefined : next.at);
    this.#starting?.execution.stop(notOwner());
    this.#starting = undefined;
    return stored + 1;
  }

  /** Stores brief calls with one command, and settles them. Returns false if the validators have refused it. */
  async #record(brief: readonly Tentative[]): Promise<boolean> {
    const { config, record, commit } = this.#parts;
    const { clock, self: node } = record.store;
    const calls = brief.map(({ arrival, at, end }) => ({
      start: startOf(config, record, arrival, at),
      state: stateAfter(end),
      value: end?.value,
      ...(end !== undefined && 'sends' in end && { sends: end.sends }),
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
    for (const { arrival, execution, draft, at, end } of brief) {
      const state = stateAfter(end);
      const ended: Entry = { kind: 'ended', at, node, name: state };
      draft.isOver = true;
      execution.finish(state === 'done' ? [ended] : [{ kind: 'failing', at, node }, ended]);
      arrival.stored.resolve({ head: { id: arrival.id, workflow: arrival.workflow, state }, outcome: end?.value });
    }
    return true;
  }
}

const stateAfter = (end: Written | undefined): 'done' | 'failed' => (end?.kind === 'ended' ? 'done' : 'failed');
