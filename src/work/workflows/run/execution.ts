/**
 * The driver of one run on the node that owns it. It tells the core (`core/machine.ts`) what happens, and does what
 * that decides: it runs the code, gives it outcomes, and starts steps, timers and writes. What a plain run never uses,
 * such as steps, children or the isolation after a crash, is made when it is first needed.
 */

import { ignorePromise, whenSettled } from '../../../base/catching.ts';
import { below, type Chain, endsSleep, newChain, restMs } from '../../../base/chain.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { QuorateError, stopped } from '../../../base/errors.ts';
import { HostLost } from '../../../base/forwarding.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { pause } from '../../../base/runtime/clock.ts';
import {
  decoded,
  encodeFailure,
  failureIn,
  locksAbandoned,
  notAwaited,
  notOwner,
  type RunEnd,
  type StuckReason,
  stepFailed,
  tooManyCalls,
} from '../failures.ts';
import { type Entry, isKeysNote, isLargeValue, type Written } from '../journal/commands.ts';
import type { Head } from '../journal/replies.ts';
import { keptKeysIn } from '../journal/replies.ts';
import type { Pending } from '../reporter.ts';
import { Attempts } from './attempts.ts';
import { checkChain } from './chain-limits.ts';
import { Children } from './children.ts';
import { ClientCode } from './client-control.ts';
import { lossNote } from './core/crashes.ts';
import { nextDelivery, plainEndOf, step } from './core/machine.ts';
import type { Input, Opened, Output, Settled } from './core/messages.ts';
import {
  type Activity,
  letsAgentSleep,
  type Occupation,
  occupationOf,
  parkingEntry,
  refusalEntry,
} from './core/parking.ts';
import { type Gate, gates, isLevel, RunState } from './core/state.ts';
import { CrashIsolation } from './crash-isolation.ts';
import type { Hosted } from './hosted.ts';
import { Jobs } from './jobs.ts';
import { OwnJournal } from './own-journal.ts';
import { RunClock } from './run-clock.ts';
import { type Call, inRun, orLost, type Step, type Tenure } from './tenure.ts';
import { WideAbort } from './wide-abort.ts';

export type HostedRun = Hosted<Execution>;

/** Time for the code to reach the next call in the journal, in milliseconds. A guess: only steps should take time. */
export const defaultStallMs = 30_000;
const maxMisfitLength = 1_000;

export class Execution implements Tenure {
  readonly id: string;
  run: HostedRun;
  release: string | undefined;
  readonly state: RunState<Call>;
  readonly over = new WideAbort();
  readonly halted = new WideAbort();
  readonly clock: RunClock;
  locks: Tenure['locks'];
  streamed = 0;
  listeners = 0;
  /** How many of the `listeners` only wait for a person to stop the run. */
  stops = 0;
  isDelivering = false;
  /** Set by `FlowRun.atEnd`. It adds to the entry that ends the run well. If it rejects, the run fails. */
  completeEnd: ((end: Written) => Promise<Written>) | undefined;
  readonly journal: OwnJournal;
  readonly #beganAt: number;
  /** The promise for each gate at which some work waits. */
  #waiting: Map<Gate, PromiseWithResolvers<boolean>> | undefined;
  /** Resolves when code that cannot react at once, as in a client, has reacted. */
  #reaction: Promise<void> | undefined;
  /** The steps that the code has begun since it last received an outcome. */
  #freshSteps: string[] | undefined;
  /** The chain that the run has begun after its last long sleep. */
  #chainAfterRest: Chain | undefined;
  /** The code that has neither made a call nor returned since the outcome with this index. */
  #awaitedCode: (Pending & { readonly after: number }) | undefined;
  #stall: Alarm | undefined;
  #attempts: Attempts | undefined;
  #jobs: Jobs | undefined;
  #isolation: CrashIsolation | undefined;
  #children: Children | undefined;
  #client: ClientCode | undefined;

  constructor(run: HostedRun) {
    this.id = run.id;
    this.run = run;
    this.release = run.store.release;
    this.state = new RunState(run);
    this.clock = new RunClock(run.store, run.agreedNow, !run.isDry);
    this.journal = new OwnJournal(this);
    this.#beganAt = run.store.clock.now();
  }

  // Driving the core

  tell(input: Input<Call>): void {
    for (const output of step(this.state, input)) this.#carryOut(output);
    if (this.#waiting === undefined) return;
    for (const [gate, { resolve }] of this.#waiting) {
      const clearance = gates[gate](this.state);
      if (clearance === 'wait') continue;
      this.#waiting.delete(gate);
      resolve(clearance === 'go');
    }
  }

  pass(gate: Gate): Promise<boolean> | undefined {
    const clearance = gates[gate](this.state);
    if (clearance !== 'wait') return clearance === 'go' ? undefined : Promise.resolve(false);
    this.#waiting ??= new Map();
    if (!this.#waiting.has(gate)) this.#waiting.set(gate, Promise.withResolvers());
    return this.#waiting.get(gate)?.promise;
  }

  onEntry(entry: Entry): void {
    this.run.onEntry?.(entry);
    if ((entry.tookMs ?? 0) >= restMs && endsSleep(entry)) this.#chainAfterRest = newChain(this.id, entry.at);
    this.run.reports?.onEntry?.(this, entry);
    this.tell({ type: 'entry', entry });
    this.#isolation?.onEntry(entry);
  }

  #carryOut(output: Output<Call>): unknown {
    switch (output.type) {
      case 'runCode':
        return this.#beginCode();
      case 'open':
        return this.#open(output);
      case 'settle':
        return this.#settle(output);
      case 'note':
        return output.call.onNote?.(output.number, decoded(output.value));
      case 'overflow':
        throw tooManyCalls(this.id);
      case 'deliver':
        return this.isDelivering || this.#deliver();
      case 'append':
        return this.journal.write(output.entry);
      case 'keep':
        return this.journal.keep(output.outcome);
      case 'halt':
        return this.#halt();
      case 'undo':
        return this.run.context.run(() => this.jobs.undoAll(output.end), undefined);
      case 'drain':
        return this.attempts.stop(stopped());
      case 'stuck':
        return this.#giveUp(output.why);
      case 'verdict':
        return this.run.onVerdict?.(output.verdict);
      case 'ended':
        this.#report();
        this.#release(hasEnded);
        return this.run.onEnded();
      case 'stopped':
        this.#report();
        return this.#release(output.reason ?? notOwner());
    }
  }

  /** The input may have to be fetched, and the code receives nothing else before it. */
  async #beginCode(): Promise<void> {
    this.run.reports?.running?.add(this);
    this.#reaction = Promise.resolve(this.journal.valueAt(0)).then((input) => {
      if (!this.isOver) void this.run.context.run(this.#runCode, this, input);
    });
    await this.#deliver();
    this.run.onFirstRest?.(plainEndOf(this.state));
  }

  async #runCode(input: Uint8Array | undefined): Promise<void> {
    const running = inRun.run({ tenure: this }, async () => {
      const counting = this.run.standing && checkChain(this, this.run.standing);
      if (counting !== undefined) await counting;
      return this.run.code(this, decoded(input));
    });
    await whenSettled(running);
    await this.close(async () => {
      const value = encodeLarge('The result of a workflow', await running);
      if (this.#freshSteps !== undefined) this.warn(notAwaited(this.id, this.#freshSteps));
      return { kind: 'ended', name: 'done', value };
    });
  }

  #open(opened: Opened<Call>): void {
    const { number, name, call } = opened;
    // The id of a child has the run's mark, which comes with the assignment.
    if (call.isChild && !this.state.isAssigned) {
      void this.pass('write')?.then((isOpen) => isOpen && this.#open(opened));
      return;
    }
    if (call.undo !== undefined) this.jobs.addUndo(number, call.undo(number));
    if (opened.isNoteDue) {
      const noted = this.jobs.note(number, name, { ...call.shown?.(number), agoMs: 0 });
      void Promise.resolve(noted).then(() => this.tell({ type: 'noted' }));
    }
    if (opened.begins) call.begin(number);
  }

  #settle({ number, name, call, isDone, value, index }: Settled<Call>): void {
    this.clock.cancel(number);
    this.#freshSteps = undefined;
    try {
      if (isDone) call.resolve(decoded(value), index);
      else {
        const failure = failureIn(value);
        call.reject(call.errorOf?.(failure, this.state.entries[index] as Entry) ?? stepFailed(this.id, name, failure));
      }
    } catch (error) {
      // The validators never read a large value, so any member may have stored one that cannot be decoded.
      call.reject(error as Error);
    }
  }

  /** Gives the code all that it can receive now, and lets it come to rest after each value. */
  async #deliver(): Promise<void> {
    const { state } = this;
    const { turns } = this.run;
    this.isDelivering = true;
    for (let mayReact = true; ;) {
      for (; mayReact || this.#reaction !== undefined; mayReact = false) {
        const reaction = this.#reaction;
        this.#reaction = undefined;
        await reaction;
        await settled();
      }
      const what = nextDelivery(state);
      if (what === undefined) break;
      const found = what === 'value' ? this.journal.valueAt(state.delivered) : undefined;
      const value = found instanceof Promise ? await found : found;
      if (what !== 'early') for (let turn = turns.wait(); turn !== undefined; turn = turns.wait()) await turn;
      this.tell({ type: 'receive', what, value });
      mayReact = what !== 'entry';
    }
    this.isDelivering = false;
    if (isLevel(state) || this.isOver) this.#stall?.cancel();
    else this.#watchForStall();
    if (isLevel(state)) void this.#isolation?.onRest();
    this.tell({ type: 'rested' });
  }

  #watchForStall(): void {
    const { store, stall } = this.run;
    const ring = (): void => {
      if (stall?.isExcused()) this.#watchForStall();
      else {
        stall?.onOver();
        this.tell({ type: 'stalled' });
      }
    };
    this.#stall ??= new Alarm(store.clock, ring);
    this.#stall.setBy(store.clock.now() + (stall?.ms ?? defaultStallMs));
  }

  #halt(): void {
    const reason = new QuorateError('WORKFLOW_FAILED', `Run '${this.id}' is being undone.`, { id: this.id });
    this.halted.abort(reason);
    this.attempts.halt(reason);
    this.clock.cancelAll();
  }

  async #giveUp(found: StuckReason): Promise<void> {
    const why: StuckReason = this.#client === undefined ? found : { ...found, isServed: true };
    if (this.run.isDry) return this.run.onVerdict?.({ differs: why });
    this.run.onStuck?.();
    await this.journal.write(refusalEntry(this.state, why, this.run.terms !== undefined));
    this.stop(new Error('This run is stuck.'));
  }

  #release(reason: unknown): void {
    this.run.reports?.running?.delete(this);
    this.over.abort(reason);
    this.journal.close();
    this.#attempts?.close(reason);
    this.halted.abort(reason);
    this.clock.cancelAll();
    this.#isolation?.end();
    this.#stall?.cancel();
    if (this.locks !== undefined && this.endedAs !== 'done') void this.#abandonLocks();
  }

  /** Reports the end of the run, if this execution has stored it. */
  #report(): void {
    const { store, reports } = this.run;
    if (reports?.onEnded === undefined) return;
    const tookMs = store.clock.now() - this.#beganAt;
    this.journal.withOwnEnd((end) => reports.onEnded?.(this, end, tookMs));
  }

  async #abandonLocks(): Promise<void> {
    await this.#attempts?.idle(); // A step that still runs may rely on its lock.
    const names = this.locks?.abandon() ?? [];
    if (names.length > 0 && !this.run.isDry) this.warn(locksAbandoned(this.id, names));
  }

  get attempts(): Attempts {
    this.#attempts ??= new Attempts(this, this.journal);
    return this.#attempts;
  }

  get jobs(): Jobs {
    this.#jobs ??= new Jobs(this, this.journal, this.attempts, this.#isolation);
    return this.#jobs;
  }

  // For the host of the run

  /** Reads the journal, unless `entries` are all of it, and runs the code. */
  async start(entries: readonly Entry[] | undefined): Promise<void> {
    const journal = this.journal;
    if (entries !== undefined) journal.learn(0, entries);
    else await journal.read(1);
    const second = this.state.entries[1];
    if (second !== undefined && isKeysNote(second))
      this.tell({ type: 'kept', keys: keptKeysIn(decoded(await journal.valueAt(1))) });
    await journal.writeKept();
    const { crashes } = this.state;
    if (crashes !== undefined && !this.run.isDry) {
      this.#isolation = new CrashIsolation(this, journal, this.attempts, crashes);
      await this.#isolation.begin();
    }
    this.tell({ type: 'loaded', isAssigned: true });
  }

  /** Runs the code of a run that is not assigned yet. It has no effect until `confirm`, `finish` or `stop` is called. */
  startTentatively(started: Entry, date: number): void {
    this.journal.learn(0, [started, { kind: 'taken', at: date, node: started.node }]);
    this.tell({ type: 'loaded', isAssigned: false });
  }

  /** Lets a tentative run go on, now that the validators have assigned it. */
  confirm({ token, mark }: Pick<HostedRun, 'token' | 'mark'>): void {
    this.run = { ...this.run, token, mark };
    this.tell({ type: 'assigned', mark });
  }

  /** Ends a tentative run whose end has been stored, with these last entries. */
  finish(last: readonly Entry[]): void {
    this.journal.hasSentEnd = true;
    this.journal.learn(this.state.entries.length, last, true);
  }

  /** Reads new entries until the local journal has `length` entries. */
  readUpTo(length: number): Promise<void> {
    return this.journal.read(length);
  }

  /** Takes an entry that an event has brought. If earlier ones are missing, it reads them. */
  learn(index: number, entry: Entry): void {
    this.journal.learn(index, [entry]);
    void this.journal.read(index + 1);
  }

  /** Starts no more steps, and resolves when the running ones have ended and their outcomes are written. */
  async drain(): Promise<void> {
    this.tell({ type: 'drain' });
    await this.#attempts?.drained();
    await this.journal.written();
  }

  /** Drains, and gives the run back to the validators. */
  async handOver(to?: NodeId): Promise<void> {
    await this.drain();
    await this.#leave({ kind: 'left', ...(to !== undefined && { to }) });
  }

  /** Gives up a run that only waits. The validators assign it again when it can go on. */
  park(): Promise<void> {
    const attemptAt = this.#attempts?.nextAttemptAt ?? Infinity;
    const dueAt = Math.min(this.clock.nextTimerAt, attemptAt);
    this.run.reports?.onParked?.(this, attemptAt - this.clock.date);
    return this.#leave(parkingEntry(this.state, this.#activity, this.clock.date, dueAt));
  }

  /** Parks a message that has not begun, outside of its agent's queue. */
  stepAside(ms: number): Promise<void> {
    const parks = { length: this.state.entries.length, until: Math.ceil(this.clock.date + ms), children: [] };
    return this.#leave({ kind: 'left', parks, stepsAside: true });
  }

  async abandon(): Promise<void> {
    // A dry run that ends without a verdict would count as a fit.
    if (this.run.isDry)
      return this.run.onVerdict?.({ end: { kind: 'failing', value: encodeFailure(new HostLost(true)) } });
    this.tell({ type: 'drain' });
    await this.journal.written();
    await this.#leave({ kind: 'began', name: lossNote }, { kind: 'left' });
  }

  async #leave(...entries: Written[]): Promise<void> {
    this.tell({ type: 'leave', entries });
    await this.journal.written();
    this.stop(notOwner());
  }

  stop(reason: unknown): void {
    this.tell({ type: 'stop', reason });
  }

  /**
   * Resolves when this node stops executing the run: with its end, if this node wrote that. Returns undefined if the end
   * may be stored already, because the id could belong to another run by now.
   */
  whenEnded(signal: AbortSignal | undefined): Promise<RunEnd | undefined> | undefined {
    if (!this.isOver) this.run.reports?.onAwaited?.(this.id, 'caller');
    if (this.journal.hasSentEnd || this.isOver || signal?.aborted) return undefined;
    return this.over.wait(signal).then(() => {
      const { value } = this.state.entries.at(-1) ?? {};
      const { id, endedAs: state } = this;
      if (state === undefined || !this.journal.hasSentEnd || typeof value === 'number' || isLargeValue(value)) return;
      const isSealed = this.run.round !== undefined && state === 'done';
      return { head: { id, workflow: this.run.workflow, state }, outcome: isSealed ? undefined : value };
    });
  }

  get endedAs(): Head['state'] | undefined {
    const last = this.state.entries.at(-1);
    return last?.kind === 'ended' ? (last.name as Head['state']) : undefined;
  }

  get token(): number {
    return this.run.token;
  }

  get isOfAgent(): boolean {
    return this.run.sendEnd !== undefined;
  }

  get isOver(): boolean {
    return this.state.phase === 'over';
  }

  /** Steps wait for a slot, and none is running. So the run can move at no cost. */
  get isQueued(): boolean {
    return this.#attempts?.isQueued === true;
  }

  /** Whether the run keeps its agent awake. One that is over, or can be parked, does not. */
  get isWorking(): boolean {
    return !this.isOver && !letsAgentSleep(this.state, this.#activity);
  }

  get occupation(): Occupation {
    return occupationOf(this.state, this.#activity);
  }

  pending(): Iterable<Pending> {
    const { calls, end, isPaused, lastOutcome } = this.state;
    if (this.#attempts?.isIdle === false) return this.#attempts.pending;
    const waitsForOthers = calls.open.size > 0 || end !== undefined || isPaused || this.written() !== undefined;
    if (waitsForOthers || this.halted.aborted) return [];
    if (this.#awaitedCode?.after !== lastOutcome) this.#awaitedCode = { sort: 'code', after: lastOutcome };
    return [this.#awaitedCode];
  }

  get rest(): Tenure['rest'] {
    const { state } = this;
    const isBusy = this.isDelivering || this.written() !== undefined;
    if (isBusy || !isLevel(state) || state.phase !== 'running') return undefined;
    const { awaited: children } = this.#activity;
    const isListening = this.listeners > this.stops;
    return { length: state.delivered, open: state.calls.open, children, isListening };
  }

  get #activity(): Activity {
    return {
      isBusy: this.isDelivering || this.journal.written() !== undefined || this.#jobs?.owesNote === true,
      steps: this.#attempts?.activity ?? 'resting',
      awaited: this.#children?.awaited ?? new Set(),
      holdsProcessLock: this.locks?.isHolding === true,
      isListening: this.listeners > 0,
    };
  }

  // For the code of the run. Its verbs get here only through `flow/flow-run.ts`.

  get children(): Children {
    this.#children ??= new Children(this.run, this.over);
    return this.#children;
  }

  get client(): ClientCode {
    this.#client ??= new ClientCode(this, this.journal, this.attempts, this.jobs);
    return this.#client;
  }

  chainBelow(): Chain {
    const { id, standing, limits } = this.run;
    const own = this.#chainAfterRest ?? standing ?? newChain(id, (this.state.entries[0] as Entry).at);
    return { ...below(own, limits), askedBy: id };
  }

  /** Identifies the attempt in which the calling code runs, if that is one of this run. */
  get currentStep(): object | undefined {
    const place = inRun.getStore();
    return place?.tenure === this ? place.step : undefined;
  }

  /** Gives a call the next number, or a `vacant` one. It is settled once its outcome is in the journal. */
  register(name: string, call: Call, vacant: number | undefined): void {
    const hasBegun = this.#attempts?.isEager(this.state.calls.made);
    this.tell({ type: 'call', name, call, vacant, hasBegun, isNoteDue: this.#client?.isNoteDue });
  }

  perform(number: number, step: Step): void {
    if (!step.isChild) {
      this.#freshSteps ??= [];
      this.#freshSteps.push(step.name);
    }
    this.jobs.perform(number, step);
  }

  write(entry: Written): Promise<void> | undefined {
    this.tell({ type: 'write', entry });
    return this.pass('write')?.then(() => this.written()) ?? this.written();
  }

  /** Returns a promise like that of `write`, if entries wait to be written. */
  written(): Promise<void> | undefined {
    return this.journal.written();
  }

  beforeEffect(): Promise<void> | undefined {
    // A timer that the code has started may outlive the execution.
    if (this.isOver && this.state.isAssigned) return undefined;
    this.tell({ type: 'effect' });
    const passing = orLost(this.pass('effect'));
    if (passing !== undefined) ignorePromise(passing);
    return passing;
  }

  beforeRead(): Promise<unknown> | undefined {
    return this.state.isAssigned ? undefined : this.pass('effect');
  }

  /** Takes no more calls, and ends the run with the entry that `last` resolves with. Only the first call counts. */
  async close(last: () => Promise<Written>): Promise<void> {
    if (this.state.end !== undefined) return;
    this.tell({ type: 'closed', end: 'pending' });
    const { store, beforeEnd } = this.run;
    let end: Written;
    try {
      end = await last();
      if (this.completeEnd !== undefined) end = await this.completeEnd(end);
      const checking = beforeEnd?.(end);
      if (checking !== undefined) await checking;
      // In a simulation, a loop that takes no time would keep the clock from ever moving.
      if (end.kind === 'continued' && store.clock.now() === this.#beganAt) await pause(store.clock, 1);
    } catch (error) {
      if (!this.isOver) this.run.reports?.onThrown(this, error);
      end = { kind: 'failing', value: encodeFailure(error) };
    }
    this.tell({ type: 'closed', end });
  }

  /** Takes the place of the code of an action or an answer that the agent does not have. */
  lacksCode(method: string, misfit?: string): Promise<never> {
    this.tell({ type: 'refuse', why: { call: 0, was: method, ...(misfit && { misfit }) } });
    return new Promise(() => undefined);
  }

  refuseInput(why: string): boolean {
    if (this.run.terms === undefined) return false;
    this.tell({ type: 'refuse', why: { call: 0, was: '', misfit: why.slice(0, maxMisfitLength).toWellFormed() } });
    return true;
  }

  warn(error: unknown): void {
    this.run.store.onError(error, `workflow run '${this.id}'`);
  }

  waitFor(reaction: Promise<void>): void {
    this.#reaction = reaction;
    this.#stall?.cancel();
    this.#carryOut({ type: 'deliver' });
  }
}

/** Resolves when the microtask queue has drained. Must be called from a microtask. */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

/** All runs share this error, because creating its stack would take a good part of a short run's time. */
const hasEnded = new Error('This run has ended here.');
