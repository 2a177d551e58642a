/**
 * Executes one run on the node that owns it. The workflow code always runs from the start, and its calls are numbered.
 * A call whose outcome is in the journal receives that outcome. Any other call is performed, and its outcome is written
 * to the journal before the code receives it.
 *
 * The code receives outcomes one at a time, in journal order. Each replay therefore makes the same calls under the same
 * numbers, even with concurrent calls. If the name of a call differs from the journal's entry for that number, the code
 * has changed.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { encodeValue } from '../../base/encoding/codec.ts';
import { isQuorateError, limitedForMs, QuorateError, stopped } from '../../base/errors.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { pause } from '../../base/runtime/clock.ts';
import { ignorePromise } from '../../base/runtime/emitter.ts';
import type { OwnContext } from '../../base/runtime/own-context.ts';
import { Deadline, firstOf, hasLeft, untilAborted } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { encodedWithin } from '../../protocols/coordination/client/arguments.ts';
import { underLease } from '../../protocols/coordination/client/lease.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import { maxValueBytes } from '../../protocols/coordination/machine/limits.ts';
import {
  calledInStep,
  codeHasChanged,
  decoded,
  encodeFailure,
  type Failure,
  failureIn,
  lostTooMany,
  type Obstacle,
  outcomeOf,
  tooLate,
  tooManyCalls,
} from './failures.ts';
import { type Entry, maxCalls, type Written } from './journal/commands.ts';
import { OwnJournal } from './own-journal.ts';
import type { Slots } from './slots.ts';
import type { Outcomes } from './unwritten-outcomes.ts';
import type { StepContext, StepOptions } from './workflows.ts';

export interface ExecutionParts {
  readonly tools: Pick<CoordinationTools, 'client' | 'clock' | 'rng' | 'self' | 'telemetry' | 'onError'>;
  readonly id: string;
  readonly workflow: string;
  readonly token: number;
  readonly code: (execution: Execution, input: Value) => unknown;
  /** The asynchronous context in which the code and the undos start. */
  readonly context: OwnContext;
  /** Limits the concurrent steps of all runs of this definition on this node. */
  readonly slots: Slots;
  /** Returns this run's outcomes that are not in the journal yet. `startedAt` distinguishes runs that reuse an id. */
  readonly outcomesOf: (startedAt: number) => Outcomes;
  /** How long this node keeps its runs without renewing its lease. */
  readonly leaseMs: number;
  /** Returns this node's estimate of agreed time. */
  readonly agreedNow: () => number;
}

interface Call {
  readonly resolve: (value: Value) => void;
  readonly reject: (error: Error) => void;
  readonly terms: CallTerms;
}

export interface CallTerms {
  /** Performs the call and writes its outcome. `isKnown` is true if the journal already records the wait. */
  readonly begin: (number: number, isKnown: boolean) => void;
  readonly errorOf: (failure: Failure) => Error;
  readonly undo?: ((result: Value, context: StepContext) => unknown) | undefined;
  readonly options?: Tries | undefined;
}

type Tries = Omit<StepOptions<never>, 'undo'>;

const longestBackoffMs = 60_000;
/** A step or undo that has lost this many nodes in a row is assumed to crash them. Tasks use the same limit. */
const maxLosses = 16;
/** Entries that show progress, and so reset the count of lost nodes. */
const steps: ReadonlySet<string> = new Set(['done', 'failed', 'undone', 'notUndone', 'failing', 'cancel', 'resume']);
/**
 * Time allowed for the code to reach the next call in the journal, in milliseconds. A guess: only steps should take
 * time.
 */
const stallMs = 30_000;

export class Execution {
  readonly id: string;
  /** The ids of the child runs that this run waits for. */
  readonly awaited = new Set<string>();
  readonly #parts: ExecutionParts;
  /** Aborts when this node stops executing the run. */
  readonly #over = new AbortController();
  /** Aborts together with `#over`, or earlier when the run starts to be undone. No more steps start then. */
  readonly #ending = new AbortController();
  /** Aborts at shutdown. A step that waits for a retry is left to another node. */
  readonly #leaving = new AbortController();
  readonly #calls: Call[] = [];
  readonly #journal: OwnJournal;
  /** Replaced by `outcomesOf` when the first entry is read. */
  #outcomes: Outcomes = new Map<string, Written>();
  /** Nodes that lost the run since its last progress. The next step may be what crashed them. */
  #losses = 0;
  /** The names of the calls in the journal, by number. */
  readonly #names = new Map<number, string>();
  readonly #settled = new Set<number>();
  readonly #undone = new Set<number>();
  /** The number of journal entries delivered to the code. */
  #delivered = 0;
  #isDelivering = false;
  /** When set, the code receives no more outcomes. */
  #isFrozen = false;
  /** The entry for the result or error of the code, until it is written. */
  #end: Written | undefined;
  readonly #running = new Set<Promise<void>>();
  /** The members of `#running` that wait for child runs. Child runs continue without this node. */
  readonly #children = new WeakSet<Promise<void>>();
  /** Resolved while steps may start. */
  #unpaused = Promise.withResolvers<void>();
  readonly #stall: Alarm;
  /** The time at which the latest call ended; 0 before the code runs. */
  now = 0;

  constructor(parts: ExecutionParts) {
    this.id = parts.id;
    this.#parts = parts;
    this.#stall = new Alarm(parts.tools.clock, () => this.#refuseNext());
    this.#unpaused.resolve();
    this.#journal = new OwnJournal({
      ...parts,
      over: this.#over.signal,
      onEntry: (entry) => this.#onEntry(entry),
      onNews: () => void this.#deliver(),
      // A run that is undone has no use for results that nothing undoes.
      isWanted: (entry) =>
        entry.kind !== 'done' || !this.#ending.signal.aborted || this.#calls[entry.call]?.terms.undo !== undefined,
      onLost: (error) => this.stop(error),
    });
  }

  /** Blocks new steps until `#unpaused` is resolved. */
  #hold(): void {
    this.#unpaused = Promise.withResolvers();
    ignorePromise(this.#unpaused.promise);
  }

  get token(): number {
    return this.#parts.token;
  }

  /** Reads the journal and runs the code. */
  async start(): Promise<void> {
    await this.#journal.read(1);
    // Write the outcomes left from an earlier ownership first. Otherwise a step that blocks the event loop for longer
    // than the lease would be repeated forever.
    for (const outcome of this.#outcomes.values()) void this.write(outcome);
    await this.#journal.written();
    const [first] = this.#journal.entries;
    if (first === undefined || this.#over.signal.aborted) return;
    this.now = first.at;
    void this.#parts.context.run(this.#run, this, outcomeOf(first));
    void this.#deliver();
  }

  /** Reads new entries until the local journal has `length` entries. */
  readUpTo(length: number): void {
    void this.#journal.read(length);
  }

  /** Starts no more steps, and resolves when the running ones have ended and their outcomes are written. */
  async drain(): Promise<void> {
    this.#leaving.abort(stopped());
    this.#unpaused.reject(stopped()); // The steps of a paused run are waiting on this promise.
    this.#hold();
    this.#unpaused.reject(stopped());
    const steps = (): Promise<void>[] => [...this.#running].filter((one) => !this.#children.has(one));
    for (let left = steps(); left.length > 0; left = steps()) await Promise.race(left);
    await this.#journal.written();
  }

  /** Stops executing the run. Its code stays suspended forever, as if the process had exited. */
  stop(reason: unknown): void {
    this.#over.abort(reason);
    this.#ending.abort(reason);
    this.#stall.cancel();
  }

  /** Registers the next call, and resolves with its outcome once that is in the journal. */
  call(name: string, terms: CallTerms): Promise<Value> {
    if (inStep.getStore() === this) throw calledInStep(this.id, name);
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    // The code may never await this promise.
    ignorePromise(promise);
    const number = this.#calls.length;
    const written = this.#names.get(number);
    if (this.#isFrozen || this.#over.signal.aborted) return promise;
    if (number >= maxCalls) throw tooManyCalls(this.id);
    if (written !== undefined && written !== name) {
      this.#refuse({ call: number + 1, was: written, is: name });
      return promise;
    }
    this.#calls.push({ resolve, reject, terms });
    if (this.#settled.has(number)) void this.#deliver();
    else if (!this.#ending.signal.aborted) terms.begin(number, written !== undefined);
    return promise;
  }

  /** Runs a step until it succeeds or has no attempts left, and writes its outcome. */
  perform(number: number, name: string, run: (context: StepContext) => unknown, options: Tries, isChild = false): void {
    if (!isChild && this.#losses >= maxLosses) {
      this.#refuse({ call: number + 1, was: name, losses: this.#losses });
      return;
    }
    // Waiting for a child takes no slot, because the child run may need that slot.
    const slots = isChild ? undefined : this.#parts.slots;
    const terms = { ...options, key: options.key ?? this.#keyOf(number), name };
    const performing = this.#try(run, terms, this.#ending.signal, slots).then(
      (tried) => void this.#writeOutcome({ ...tried, call: number, name }),
    );
    // If it rejects, the step was abandoned. It failed or never started, so there is nothing to undo.
    this.#track(performing, isChild);
  }

  /** Keeps a step or an undo in `#running` until it has settled. */
  #track(work: Promise<void>, isChild = false): void {
    const running = work.catch(() => undefined).finally(() => this.#running.delete(running));
    this.#running.add(running);
    if (isChild) this.#children.add(running);
  }

  /** Calls `act` at the given agreed time, unless the run is ending by then. */
  at(time: number, act: () => void): void {
    const waitMs = Math.max(0, time - this.#parts.agreedNow());
    pause(this.#parts.tools.clock, waitMs, this.#ending.signal).then(act, () => undefined);
  }

  /** Resolves when this entry and all earlier ones are in the journal. */
  write(entry: Written): Promise<void> {
    return this.#journal.write(entry);
  }

  #writeOutcome(outcome: Written): Promise<void> {
    this.#outcomes.set(placeOf(outcome), outcome);
    return this.write(outcome);
  }

  async #run(input: Value): Promise<void> {
    try {
      const result = await this.#parts.code(this, input);
      const value = encodedWithin(maxValueBytes, 'The result of a workflow', result);
      this.#end = { kind: 'ended', name: 'done', value };
    } catch (error) {
      this.#end = { kind: 'failing', value: encodeFailure(error) };
    }
    void this.#deliver();
  }

  #keyOf(number: number): string {
    return `${this.id}/${number}`;
  }

  async #try(
    run: (context: StepContext) => unknown,
    { retries = 0, backoffMs = 1_000, timeoutMs, key, name }: Tries & { readonly key: string; readonly name: string },
    unwanted: AbortSignal,
    slots: Slots | undefined,
  ): Promise<{ readonly kind: 'done' | 'failed'; readonly value: Uint8Array; readonly tries: number }> {
    const { tools, leaseMs } = this.#parts;
    const { clock, rng } = tools;
    const backoff = new Backoff(rng, backoffMs, Math.max(backoffMs, longestBackoffMs));
    for (let attempt = 1; ; attempt++) {
      await this.#enter(slots, unwanted);
      let blocked: QuorateError | undefined;
      let limitedMs: number | undefined;
      let hasReturned = false;
      try {
        using late = timeoutMs === undefined ? undefined : new Deadline(clock, timeoutMs, () => tooLate(timeoutMs));
        const signal = firstOf(unwanted, late?.signal);
        const work = (): Promise<unknown> =>
          inStep.run(this, () =>
            during(
              tools.telemetry,
              () => this.#workOn(name, key),
              async () => run({ key, token: this.token, attempt, signal }),
            ),
          );
        const running = underLease(work, `Step '${name}'`, leaseMs, tools, (error) => {
          blocked = error;
          tools.onError(error, `workflow run '${this.id}'`);
        });
        const tried = untilAborted(running, late?.signal);
        void hasLeft(clock, tried, unwanted).then(() => slots?.leave());
        const result = await tried;
        hasReturned = true; // The work is done. If its result cannot be stored, a retry would do it twice.
        const value = encodedWithin(maxValueBytes, 'The result of a step', result);
        return { kind: 'done', value, tries: attempt };
      } catch (error) {
        // The step blocked the event loop until the lease was lost. A retry would do the same.
        if (blocked !== undefined && this.#over.signal.aborted) {
          return { kind: 'failed', value: encodeFailure(blocked), tries: attempt };
        }
        unwanted.throwIfAborted();
        limitedMs = limitedForMs(error);
        if (limitedMs !== undefined) attempt -= 1;
        else if (attempt > retries || hasReturned || isQuorateError(error, 'PAYLOAD_TOO_LARGE')) {
          return { kind: 'failed', value: encodeFailure(error), tries: attempt };
        }
      }
      const waitMs = limitedMs === undefined ? backoff.next() : Math.max(limitedMs, backoffMs);
      await pause(clock, waitMs, firstOf(unwanted, this.#leaving.signal));
    }
  }

  #workOn(step: string, key: string): Work {
    const { workflow } = this.#parts;
    // The process that started the run may be gone, so the parent span comes from the journal.
    const { name: traceparent } = this.#journal.entries[0] ?? {};
    const labels = { 'quorate.workflow': workflow, 'quorate.step': step };
    return {
      name: `${workflow} ${step}`,
      kind: 'internal',
      parent: traceparent === undefined ? undefined : { traceparent },
      details: { 'quorate.run': this.id, 'quorate.key': key },
      duration: { metric: 'quorate.step.duration', labels },
    };
  }

  /** Waits until the run is not paused and a slot is free. */
  async #enter(slots: Slots | undefined, unwanted: AbortSignal): Promise<void> {
    for (;;) {
      const going = this.#unpaused;
      await untilAborted(going.promise, unwanted);
      await slots?.enter(unwanted);
      if (going === this.#unpaused) return;
      slots?.leave(); // The run was paused meanwhile.
    }
  }

  /** Delivers journal entries to the code one by one. The code reacts to each before it receives the next. */
  async #deliver(): Promise<void> {
    if (this.#isDelivering || this.now === 0) return;
    this.#isDelivering = true;
    await settled();
    for (let next = this.#next(); next !== undefined && !this.#over.signal.aborted; next = this.#next()) {
      this.#delivered += 1;
      this.#deliverOne(next);
      await settled();
    }
    this.#isDelivering = false;
    const isAtEnd = this.#delivered === this.#journal.entries.length;
    if (isAtEnd || this.#over.signal.aborted) this.#stall.cancel();
    else this.#stall.setBy(this.#parts.tools.clock.now() + stallMs);
    if (this.#end === undefined || this.#isFrozen || this.#over.signal.aborted) return;
    if (!isAtEnd) this.#refuseNext();
    else if (!this.#ending.signal.aborted) {
      void this.write(this.#end);
      this.#end = undefined;
    }
  }

  /** Returns the next entry, unless it is the outcome of a call that the code has not made yet. */
  #next(): Entry | undefined {
    const entry = this.#journal.entries[this.#delivered];
    const isOutcome = entry?.kind === 'done' || entry?.kind === 'failed';
    return isOutcome && !this.#isFrozen && (entry.call ?? 0) >= this.#calls.length ? undefined : entry;
  }

  #deliverOne(entry: Entry): void {
    const { kind, call: number = -1, at } = entry;
    if (kind === 'cancel' || kind === 'failing') {
      this.#isFrozen = true;
      void this.#parts.context.run(this.#undo, this, entry);
    }
    const call = this.#calls[number];
    if (this.#isFrozen || call === undefined) return;
    if (kind === 'done' || kind === 'failed') this.now = at;
    if (kind === 'done') call.resolve(outcomeOf(entry));
    else if (kind === 'failed') call.reject(call.terms.errorOf(failureIn(entry)));
  }

  async #undo({ kind, value }: Entry): Promise<void> {
    while (this.#running.size > 0) await Promise.race(this.#running);
    await this.#journal.written();
    const { entries } = this.#journal;
    const waits = new Set(entries.filter((entry) => entry.kind === 'waits').map(({ call }) => call));
    for (const { kind: how, call: number = -1, name = '', value: result } of entries.toReversed()) {
      if (how !== 'done' || this.#undone.has(number)) continue;
      const { undo, options = {} } = this.#calls[number]?.terms ?? {};
      if (this.#calls[number] === undefined && !waits.has(number)) {
        await this.write({ kind: 'notUndone', call: number, name, value: encodeFailure(codeHasChanged()) });
      }
      if (undo === undefined) continue;
      const takeBack = async (context: StepContext): Promise<void> => void (await undo(decoded(result), context));
      const undoing = this.#undoStep(number, name, takeBack, options);
      this.#track(undoing);
      try {
        await undoing;
      } catch {
        return; // Another node continues the undo.
      }
    }
    await this.write({ kind: 'ended', name: kind === 'cancel' ? 'cancelled' : 'failed', value });
  }

  async #undoStep(call: number, name: string, undo: (context: StepContext) => unknown, options: Tries): Promise<void> {
    const key = `${options.key ?? this.#keyOf(call)}/undo`;
    const { kind, value } =
      this.#losses >= maxLosses
        ? { kind: 'failed', value: encodeFailure(lostTooMany(this.#losses)) }
        : await this.#try(undo, { ...options, key, name }, this.#over.signal, this.#parts.slots);
    await this.#writeOutcome({ kind: kind === 'done' ? 'undone' : 'notUndone', call, name, value });
  }

  #refuseNext(): void {
    const next = this.#journal.entries[this.#delivered];
    if (next !== undefined && this.#next() === undefined)
      this.#refuse({ call: (next.call ?? 0) + 1, was: next.name ?? '' });
  }

  /** Marks the run as stuck until it is resumed. */
  #refuse(why: Obstacle): void {
    if (this.#isFrozen) return;
    this.#isFrozen = true;
    // A run that is being undone does not get stuck: its steps are undone as far as the code matches.
    if (this.#ending.signal.aborted) void this.#deliver();
    else {
      const refusal = { kind: 'refused', value: encodeValue(why) } as const;
      void this.write(refusal).then(() => this.stop(new Error('This run is stuck.')));
    }
  }

  /** Applies the immediate effects of an entry, regardless of how far delivery to the code has come. */
  #onEntry({ kind, at, call = -1, name = '' }: Entry): void {
    if (kind === 'started') this.#outcomes = this.#parts.outcomesOf(at);
    this.#outcomes.delete(placeOf({ kind, call }));
    if (kind === 'lost') this.#losses += 1;
    else if (steps.has(kind)) this.#losses = 0;
    if (kind === 'done' || kind === 'failed' || kind === 'waits') this.#names.set(call, name);
    if (kind === 'done' || kind === 'failed') this.#settled.add(call);
    else if (kind === 'undone' || kind === 'notUndone') this.#undone.add(call);
    else if (kind === 'pause') this.#hold();
    else if (kind === 'resume') this.#unpaused.resolve();
    else if (kind === 'cancel' || kind === 'failing') {
      this.#ending.abort(new QuorateError('WORKFLOW_FAILED', `Run '${this.id}' is being undone.`, { id: this.id }));
      if (kind === 'cancel') this.#unpaused.resolve();
    } else if (kind === 'ended') this.stop(new Error('This run has ended here.'));
  }
}

/** Resolves when the microtask queue has drained. Must be called from a microtask. */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

/** Returns the key in `outcomes`. A step and its undo have separate keys. */
const placeOf = ({ kind, call }: { readonly kind: string; readonly call?: number }): string =>
  `${kind === 'undone' || kind === 'notUndone' ? 'undo ' : ''}${call}`;

/**
 * The execution whose step is running. Calls inside a step are forbidden: a replay skips the step, and would number the
 * later calls differently.
 */
const inStep = new AsyncLocalStorage<Execution>();
