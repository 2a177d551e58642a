/**
 * Executes one run on the node that owns it. The workflow code always runs from the start, and its calls are numbered.
 * A call whose outcome is in the journal receives that outcome. Any other call is performed, and its outcome is written
 * to the journal before the code receives it, except as `optimism.ts` and `lookahead.ts` allow. If the name or the
 * question of a call differs from the journal's entry for that number, the code has changed, and the run stops before
 * it has had any effect (`replay.ts`).
 */

import { ignorePromise, whenSettled } from '../../../base/catching.ts';
import { encodeLarge, encodeValue } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import { HostLost, type RecalledCall, type RunControl } from '../../../base/forwarding.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { delay, pause } from '../../../base/runtime/clock.ts';
import type { OwnContext } from '../../../base/runtime/own-context.ts';
import type { Value } from '../../../base/value.ts';
import { graceMs } from '../../../protocols/store/store.ts';
import {
  calledInStep,
  causeIn,
  crashedTooOften,
  decoded,
  encodeFailure,
  endsItsProcesses,
  failureIn,
  locksAbandoned,
  notAwaited,
  notOwner,
  type StuckReason,
  tooManyCalls,
} from '../failures.ts';
import { type Entry, maxCalls, type Written } from '../journal/commands.ts';
import type { PatchConflict, PatchList } from '../patches.ts';
import { type AttemptParts, Attempts, type Step } from './attempts.ts';
import { Children, type ChildrenParts } from './children.ts';
import { ClientCode } from './client-control.ts';
import { CrashIsolation, lossNote } from './crash-isolation.ts';
import { Delivery, type DeliveryParts, isUndoing } from './delivery.ts';
import { Jobs, type RunParts } from './jobs.ts';
import { Lookahead } from './lookahead.ts';
import { Marks } from './marks.ts';
import { type Call, OpenCalls } from './open-calls.ts';
import { Optimism, type OptimismParts } from './optimism.ts';
import { OwnJournal, type OwnJournalParts } from './own-journal.ts';
import { Parking } from './parking.ts';
import { nextRecorded, recall } from './recall.ts';
import { Replay } from './replay.ts';
import { RunClock } from './run-clock.ts';
import { type KeyScheme, StepKeys } from './step-keys.ts';
import { inRun, Tenure } from './tenure.ts';
import { WideAbort } from './wide-abort.ts';

export interface ExecutionParts
  extends AttemptParts,
    ChildrenParts,
    RunParts,
    KeyScheme,
    Pick<DeliveryParts, 'stall'>,
    Pick<OwnJournalParts, 'sendEnd' | 'onNext'> {
  readonly code: (execution: Execution, input: Value) => unknown;
  readonly optimistic: boolean;
  readonly patches: PatchList;
  /** Set for code that has no effects between its steps. It is asked for each result. */
  readonly mayLookAhead?: (() => boolean) | undefined;
  /** The asynchronous context in which the code and the undos start. */
  readonly context: OwnContext;
  /** Called when the journal has ended, or continues as new. */
  readonly onEnded: () => void;
  readonly onEntry?: ((entry: Entry) => void) | undefined;
  /** Called when the code first rests. It gets the `ended` or `failing` entry if the code has ended and used nothing. */
  readonly onFirstRest?: ((end: Written | undefined) => void) | undefined;
  /** Called when the code has returned or continues as new. If it throws, the run fails. */
  readonly beforeEnd?: ((end: Written) => Promise<void> | undefined) | undefined;
}

const maxThrownLength = 300;

export class Execution implements RunControl {
  readonly id: string;
  readonly calls = new OpenCalls();
  readonly keys: StepKeys;
  readonly tenure: Tenure;
  readonly #parts: ExecutionParts;
  /** Aborts with the end of the tenure, or earlier when the run starts to be undone. No more steps start then. */
  readonly #ending = new WideAbort();
  readonly #journal: OwnJournal;
  readonly #attempts: Attempts;
  readonly #isolation: CrashIsolation;
  readonly #jobs: Jobs;
  readonly #replay: Replay;
  readonly #marks: Marks;
  readonly #clock: RunClock;
  readonly #delivery: Delivery;
  #children: Children | undefined;
  #client: ClientCode | undefined;
  #leaving: Promise<void> | undefined;
  /** When set, the code can make no more calls, and its result does not count. */
  #isClosed = false;
  /** The entry for the result or error of the code, until it is written. */
  #end: Written | undefined;
  readonly #beganAt: number;
  /** The vacant number that the next call takes. */
  #vacant: number | undefined;
  /** Set while the code runs before its start is stored. */
  #tentative: PromiseWithResolvers<void> | undefined;
  #hasRested = false;
  #hasReadClaim = false;

  constructor(parts: ExecutionParts) {
    this.id = parts.id;
    this.#parts = parts;
    const { calls } = this;
    const keys = new StepKeys(
      parts,
      () => this.#claim.mark,
      (call, name) => calls.predecessorsOf(call, name),
    );
    const replay = new Replay(parts.onVerdict !== undefined, parts.patches);
    [this.keys, this.#replay] = [keys, replay];
    this.#clock = new RunClock(parts.store, parts.agreedNow, parts.onVerdict === undefined);
    const early: OptimismParts = {
      calls,
      clock: this.#clock,
      deliver: (outcome) => this.#delivery.offerEarly(outcome),
    };
    const optimism = parts.optimistic ? new Optimism(early) : undefined;
    const lookahead = parts.mayLookAhead && new Lookahead(early, parts.mayLookAhead);
    this.tenure = new Tenure(parts, parts.sendEnd !== undefined, optimism, lookahead);
    this.#beganAt = parts.store.clock.now();
    const { over } = this.tenure;
    const journal = new OwnJournal({
      store: parts.store,
      id: parts.id,
      token: () => parts.token,
      over,
      onEntry: (entry, index) => this.#onEntry(entry, index),
      clock: this.#clock,
      onNews: () => void this.#delivery.deliver(),
      sendEnd: parts.sendEnd,
      onNext: parts.onNext,
      lookahead,
      isUndoing: () => this.#ending.aborted,
      onNoRoom: (entry, error) => {
        const { call = -1, name: was = '' } = 'call' in entry ? entry : {};
        this.#refuse({ call: call + 1, was, cause: causeIn(error) });
      },
      onLost: (error) => this.stop(error),
    });
    const [attempts, isolation] = [
      new Attempts(parts, this.#clock, journal, this.tenure),
      new CrashIsolation(parts.store, journal),
    ];
    const refuse = (why: StuckReason): void => this.#refuse(why);
    const marks = new Marks(journal);
    this.#jobs = new Jobs(parts, { journal, attempts, isolation, calls, keys, marks, replay, refuse }, this.tenure);
    this.#delivery = new Delivery({
      clock: parts.store.clock,
      turns: parts.turns,
      stall: parts.stall,
      journal,
      calls,
      replay,
      isolation,
      tenure: this.tenure,
      ending: this.#ending,
      refuse,
      onStall: () => this.#refuseNext(),
      onUndoing: (entry, value) => void parts.context.run(this.#undo, this, entry, value),
      onRest: (isAtEnd) => this.#onRest(isAtEnd),
    });
    [this.#journal, this.#attempts, this.#isolation, this.#marks] = [journal, attempts, isolation, marks];
  }

  get delivered(): number {
    return this.#delivery.count;
  }

  get now(): number {
    return this.#delivery.now;
  }

  get children(): Children {
    this.#children ??= new Children(this.#parts, () => this.tenure.over.share());
    return this.#children;
  }

  get client(): ClientCode {
    this.#client ??= new ClientCode({
      ...{ calls: this.calls, keys: this.keys, marks: this.#marks, replay: this.#replay, attempts: this.#attempts },
      isUnhindered: () => !this.#delivery.isFrozen && this.calls.made < maxCalls && this.#isolation.crashes.count === 0,
      wasLostHere: () => this.#replay.wasLostAfter(this.#delivery.lastOutcome),
      refuse: (why) => this.#refuse(why),
      checkPatch: (name, isRetired) => this.#checkPatch(name, isRetired),
    });
    return this.#client;
  }

  get token(): number {
    return this.#claim.token;
  }

  /** Only the validators can choose these numbers. Code that needs them sooner is stopped, and runs again when stored. */
  get #claim(): Pick<ExecutionParts, 'token' | 'mark'> {
    this.#hasReadClaim = true;
    if (this.#tentative === undefined) return this.#parts;
    const reason = notOwner();
    this.stop(reason);
    throw reason;
  }

  get signal(): AbortSignal {
    return this.#ending.share();
  }

  /** Steps wait for a slot, and none is running. So the run can move at no cost. */
  get isQueued(): boolean {
    return this.#attempts.isQueued;
  }

  get currentStep(): object | undefined {
    return this.#attempts.current;
  }

  get isOver(): boolean {
    return this.tenure.over.aborted;
  }

  /** Whether the code has received every entry of the journal. */
  get hasRetraced(): boolean {
    return this.now > 0 && this.delivered === this.#journal.entries.length;
  }

  /** A patch in the journal that the code has gone past without knowing it. */
  get ignoredPatch(): string | undefined {
    return this.hasRetraced ? this.#replay.unknownPatch(Number.POSITIVE_INFINITY) : undefined;
  }

  /** Whether the run keeps its agent awake. One that is over, or can be parked, does not. */
  get isWorking(): boolean {
    return !this.isOver && !this.parking.letsAgentSleep;
  }

  get parking(): Parking {
    return new Parking({
      attempts: this.#attempts,
      calls: this.calls,
      clock: this.#clock,
      delivery: this.#delivery,
      journal: this.#journal,
      tenure: this.tenure,
      awaited: this.children.awaited,
      owesNote: this.#jobs.unnotedChildren.size > 0,
      isEnding: this.#isClosed || this.#ending.aborted,
    });
  }

  /** Gives up a run that only waits. The validators assign it again when it can go on. */
  park(): Promise<void> {
    const { entry } = this.parking;
    this.#attempts.stop(notOwner());
    return this.write(entry);
  }

  /** Stands in for the code of a durable method that the agent no longer has. */
  lacksCode(method: string): Promise<never> {
    this.#refuse({ call: 0, was: method });
    return new Promise(() => undefined);
  }

  /** Reads the journal, unless `entries` are all of it, and runs the code. */
  async start(entries: readonly Entry[] | undefined): Promise<void> {
    const [journal, isolation, over] = [this.#journal, this.#isolation, this.tenure.over];
    if (entries !== undefined) journal.learn(0, entries);
    else await journal.read(1);
    if (this.#parts.onVerdict === undefined) {
      // Without these outcomes, a step that blocks the event loop for longer than the lease would repeat forever.
      this.#jobs.writeLeftovers();
      await journal.written();
      if (await this.#failIfPoison()) return;
      await isolation.begin(over);
      this.tenure.optimism?.begin(isolation.crashes.count > 0);
    }
    const [first] = journal.entries;
    const input = first && (await journal.valueAt(0));
    if (first === undefined || over.aborted) return;
    for (const [index, entry] of journal.entries.entries()) {
      this.#replay.learn(entry, index);
      this.#marks.learn(entry, index);
    }
    // The code may be what has ended a process, before the result of its step was sent.
    if (this.#replay.wasLostAfter(0)) this.tenure.lookahead?.disable();
    if (this.#ending.aborted) this.#replay.finish();
    else if (this.#refuseFor(this.#replay.conflictBefore(Number.POSITIVE_INFINITY))) return;
    this.#delivery.begin(first);
    void this.#parts.context.run(this.#run, this, input);
    void this.#delivery.deliver();
  }

  /** Runs the code of a run that is not stored yet. It has no effect until `confirm`, `finish` or `stop` is called. */
  lead(started: Entry): void {
    this.#tentative = Promise.withResolvers();
    ignorePromise(this.#tentative.promise);
    this.#replay.prolong();
    this.tenure.lookahead?.waitFor(this.#tentative.promise);
    void this.start([started, { kind: 'taken', at: started.at, node: started.node }]);
  }

  /** Lets a run that was led go on, now that the validators have assigned it. */
  confirm({ token, mark }: Pick<ExecutionParts, 'token' | 'mark'>): void {
    Object.assign(this.#parts, { token, mark });
    this.#endLead();
    this.#replay.release();
    void this.#delivery.deliver();
  }

  /** Ends a run that was led, and has been stored whole with these last entries. */
  finish(last: readonly Entry[]): void {
    this.#endLead();
    this.#journal.learn(this.#journal.entries.length, last, true);
  }

  #endLead(): void {
    this.#tentative?.resolve();
    this.#tentative = undefined;
    this.tenure.lookahead?.waitFor(undefined);
  }

  /** Reads new entries until the local journal has `length` entries. */
  readUpTo(length: number): Promise<void> {
    return this.#journal.read(length);
  }

  /** Starts no more steps, and resolves when the running ones have ended and their outcomes are written. */
  async drain(): Promise<void> {
    await this.#attempts.drain();
    await this.#journal.written();
  }

  /** Drains, and gives the run back to the validators. */
  async handOver(to?: NodeId): Promise<void> {
    await this.drain();
    await this.#leave(to);
  }

  async abandon(): Promise<void> {
    // A dry run that ends without a verdict would count as a fit.
    if (this.#parts.onVerdict !== undefined)
      return this.#parts.onVerdict({ end: { kind: 'failing', value: encodeFailure(new HostLost(true)) } });
    this.#attempts.stop(notOwner());
    await this.#journal.written();
    if (this.#leaving === undefined) void this.write({ kind: 'began', name: lossNote });
    await this.#leave();
  }

  async #leave(to?: NodeId): Promise<void> {
    this.#leaving ??= this.write({ kind: 'left', ...(to !== undefined && { to }) });
    await this.#leaving;
    this.stop(notOwner());
  }

  waitFor(reaction: Promise<void>): void {
    this.#delivery.waitFor(reaction);
  }

  /** Stops executing the run. Its code stays suspended forever, as if the process had exited. */
  stop(reason: unknown): void {
    this.tenure.over.abort(reason);
    this.#tentative?.reject(reason);
    if (this.#tentative !== undefined) this.#replay.fail();
    this.#journal.close();
    this.#attempts.stop(reason);
    this.#endSteps(reason);
    this.#isolation.end();
    this.#delivery.stop();
    const { locks, endedAs, lookahead } = this.tenure;
    lookahead?.stop(endedAs !== undefined);
    // A step that still runs may rely on its lock.
    if (locks !== undefined && endedAs !== 'done') void this.#attempts.idle().then(() => this.#abandonLocks());
  }

  #abandonLocks(): void {
    const names = this.tenure.locks?.abandon() ?? [];
    if (names.length > 0 && this.#parts.onVerdict === undefined) this.warn(locksAbandoned(this.id, names));
  }

  /** Makes a command of the journal that is no entry, in its turn. Until it has ended, the run counts as working. */
  async send(command: () => Promise<void>): Promise<void> {
    const sending = async (): Promise<void> => {
      const { optimism, lookahead } = this.tenure;
      if ((await this.#replay.ready) === false || (await (lookahead?.ready ?? optimism?.stored)) === false) return;
      await this.#journal.written();
      if (!this.#ending.aborted) await command();
    };
    await this.#attempts.track(sending());
  }

  #endSteps(reason: unknown): void {
    this.#ending.abort(reason);
    this.#attempts.halt(reason);
    this.calls.cancelTimers();
    this.tenure.optimism?.end();
    this.tenure.lookahead?.halt();
    this.#replay.finish();
  }

  /** Numbers the next call. It is resolved or rejected once its outcome is in the journal. */
  register(name: string, call: Call): void {
    this.assertOutsideOfSteps(name);
    const number = this.#vacant ?? this.calls.made;
    const written = this.calls.ahead.get(number);
    if (this.#delivery.isFrozen || this.#isClosed || this.isOver) return;
    if (number >= maxCalls) throw tooManyCalls(this.id);
    // Only a run that is being undone comes here with an unknown patch. The code's undos could misread later results.
    if (this.#refuseFor(this.#replay.conflictBefore(number))) return;
    // A step that had only begun has nothing to undo, so it does not keep the others from being undone.
    if (written !== undefined && written.name !== name && !(written.phase === 'begun' && this.#ending.aborted)) {
      this.#refuse({ call: number + 1, was: written.name, is: name });
      return;
    }
    if (this.#vacant === undefined) {
      this.calls.add(call);
      this.keys.count(name);
    } else this.calls.fill(number, call);
    this.#vacant = undefined;
    if (call.undo !== undefined) this.#jobs.undos.set(number, call.undo(number));
    if (written !== undefined) void this.#delivery.deliver();
    else if (!this.#ending.aborted) this.#noteFirst(number, name, call);
    const mayHaveBegun = call.isChild || this.#attempts.isEager(number);
    // The id of a child has the run's mark.
    if (call.isChild && this.#tentative !== undefined) void this.#replay.hold(async () => call.begin(number));
    else if (written?.phase !== 'settled' && (!this.#ending.aborted || mayHaveBegun)) call.begin(number);
  }

  get nextRecorded(): RunControl['nextRecorded'] {
    return nextRecorded(this.calls);
  }

  async recall(last?: string): Promise<RecalledCall[]> {
    if (this.calls.ahead.size === 0) return [];
    const recalled = recall(this, this.#journal, last);
    void this.#delivery.deliver();
    return recalled;
  }

  inPlaceOf<T>(vacant: RecalledCall | undefined, call: () => T): T {
    this.#vacant = vacant?.number;
    try {
      return call();
    } finally {
      this.#vacant = undefined;
    }
  }

  get hasNamedKeys(): boolean {
    return this.#parts.hasNamedKeys;
  }

  patched(name: string, isRetired: boolean): boolean {
    this.assertOutsideOfSteps('patched');
    this.#checkPatch(name, isRetired);
    // A lost owner may have begun a step of the old path unrecorded. Before one of the new path, it stores the patch.
    const wasPassed = this.calls.ahead.size > 0 || this.#replay.wasLostAfter(this.#delivery.lastOutcome);
    return this.#replay.patched(name, wasPassed && !isRetired);
  }

  #checkPatch(name: string, isRetired: boolean): void {
    this.#refuseFor(this.#replay.conflictOver(name, isRetired, this.calls.ahead.size > 0));
  }

  /** Stops the run if there is a conflict, and returns whether there is one. */
  #refuseFor(conflict: PatchConflict | undefined): boolean {
    if (conflict === undefined) return false;
    const was = this.nextRecorded?.name ?? '';
    this.#refuse({ call: this.calls.made + 1, was, conflict, patch: conflict.name });
    return true;
  }

  /** Stores a call before it begins, if it is the first on the new path of a patch, or its marks are due. */
  #noteFirst(number: number, name: string, { shown }: Call): void {
    const notes = this.#replay.takeNotes();
    if (notes === undefined && !this.#client?.isNoteDue) return;
    for (const note of notes ?? []) void this.#replay.hold(() => this.write(note));
    const noted = Promise.resolve(this.#jobs.note(number, name, { ...shown?.(number), agoMs: 0 }));
    this.#replay.awaitNotes(noted.then(() => !this.#delivery.isFrozen || this.#ending.aborted));
  }

  /** Refuses a call inside a step, because a replay skips the step and would number the later calls differently. */
  assertOutsideOfSteps(name: string): void {
    if (this.currentStep !== undefined) throw calledInStep(this.id, name);
  }

  perform(number: number, step: Step): void {
    if (!step.isChild) this.calls.freshSteps.push(step.name);
    this.#jobs.perform(number, step, this.#ending);
  }

  sleep(number: number, ms: number): void {
    this.#jobs.noteSleep(number, ms, this.#delivery.resumedAt + ms);
    this.after(number, this.#delivery.resumedAt, ms, { kind: 'done', call: number, name: 'sleep' });
  }

  /** Writes the outcome of a call `ms` after a date, unless the call or the run is ending by then. */
  after(number: number, since: number, ms: number, outcome: Written): void {
    if (this.#ending.aborted || !this.calls.has(number)) return;
    const timer = this.#clock.after(since, ms, () => void this.write(outcome));
    this.calls.setTimer(number, timer);
  }

  /** Resolves when this entry and all earlier ones are in the journal. */
  write(entry: Written): Promise<void> {
    this.tenure.hasSentEnd ||= entry.kind === 'ended';
    return 'call' in entry || this.#tentative
      ? this.#replay.hold(() => this.#journal.write(entry))
      : this.#journal.write(entry);
  }

  /** Returns a promise like that of `write`, if entries wait to be written. */
  written(): Promise<void> | undefined {
    return this.#journal.written();
  }

  warn(error: QuorateError): void {
    this.#parts.store.onError(error, `workflow run '${this.id}'`);
  }

  /** Takes no more calls, and ends the run with the entry that `last` resolves with. Only the first call counts. */
  async close(last: () => Written | Promise<Written>): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    try {
      const end = await last();
      const checking = this.#parts.beforeEnd?.(end);
      if (checking !== undefined) await checking;
      // In a simulation, a loop that takes no time would keep the clock from ever moving.
      const { clock } = this.#parts.store;
      if (end.kind === 'continued' && clock.now() === this.#beganAt) await pause(clock, 1);
      this.#end = end;
    } catch (error) {
      if (!this.isOver) this.#parts.store.onThrown?.(error, `Run '${this.id}'`);
      this.#end = { kind: 'failing', value: encodeFailure(error) };
    }
    void this.#delivery.deliver();
  }

  async #run(input: Uint8Array | undefined): Promise<void> {
    const running = inRun.run({ tenure: this.tenure }, async () => this.#parts.code(this, decoded(input)));
    await whenSettled(running);
    await this.close(async () => {
      const value = encodeLarge('The result of a workflow', await running);
      if (this.calls.freshSteps.length > 0) this.warn(notAwaited(this.id, this.calls.freshSteps));
      return { kind: 'ended', name: 'done', value };
    });
  }

  #refuseNext(): void {
    const next = this.#delivery.unclaimed;
    if (next === undefined) return;
    const end = this.#end;
    const threw = end?.kind === 'failing' && { threw: failureIn(end.value).message.slice(0, maxThrownLength) };
    this.#refuse({ call: (next.call ?? 0) + 1, was: next.name ?? '', ...threw });
  }

  #onRest(isAtEnd: boolean): void {
    if (isAtEnd && this.#isolation.isOn) void this.#noteIfWaiting();
    const { onVerdict, onFirstRest } = this.#parts;
    if (!this.#hasRested) onFirstRest?.(this.#hasUsedNothing ? this.#end : undefined);
    this.#hasRested = true;
    if (this.#delivery.isFrozen || this.isOver || this.#tentative !== undefined) return;
    if (this.#end === undefined) {
      if (isAtEnd && this.calls.size > 0 && !this.#isClosed) onVerdict?.({});
    } else if (!isAtEnd) this.#refuseNext();
    else if (onVerdict !== undefined) onVerdict({ end: this.#end });
    else if (!this.#ending.aborted && !this.tenure.lookahead?.holdsBack(this.#end)) {
      void this.write(this.#end);
      this.#end = undefined;
    }
  }

  get #hasUsedNothing(): boolean {
    const hasUsedRun = this.calls.made > 0 || this.#hasReadClaim || this.#end?.kind === 'continued';
    return !hasUsedRun && !this.#delivery.isFrozen && this.tenure.lookahead?.isOn === true;
  }

  async #noteIfWaiting(): Promise<void> {
    const { clock } = this.#parts.store;
    const [attempts, isolation, calls] = [this.#attempts, this.#isolation, this.calls];
    // A rejection that nobody handles ends the process only after this tick.
    await pause(clock, 0);
    if (this.#delivery.isBusy) return;
    if (this.#ending.aborted) {
      if (this.#delivery.isFrozen && attempts.isWithChildren) isolation.onChild();
      return;
    }
    // Without an open call, the code is still at work, even if it awaits something.
    if (calls.size === 0) return;
    const { made } = calls;
    if (attempts.isResting) isolation.onRest();
    await delay(clock, graceMs, this.signal);
    if (this.#delivery.isBusy || this.#ending.aborted || calls.made !== made) return;
    if (attempts.isResting) isolation.onIdle();
    else if (!attempts.hasSlot) isolation.onQueued();
  }

  /** Undoes the steps of a run that has failed or was cancelled, and then ends the run. */
  async #undo({ kind }: Entry, value: Uint8Array | undefined, unreached?: Error): Promise<void> {
    if (!(await this.#jobs.undoAll(this.calls.made, unreached))) return;
    await this.write({ kind: 'ended', name: kind === 'cancel' ? 'cancelled' : 'failed', value });
  }

  /** Fails a run that crashes its processes. Returns true if the run was ended without running its code for undos. */
  async #failIfPoison(): Promise<boolean> {
    const { crashes } = this.#isolation;
    const { entries } = this.#journal;
    if (crashes.isPoison && !this.#ending.aborted) {
      const error = endsItsProcesses(this.id, crashes.count, crashes.isOnCode ? undefined : crashes.step);
      await this.write({ kind: 'failing', value: encodeFailure(error) });
    }
    const isNeedless = crashes.hasFailedAsPoison && !entries.some(({ kind }) => kind === 'done');
    if (!isNeedless && !(crashes.isPoison && crashes.isOnCode)) return false;
    const index = entries.findIndex(isUndoing);
    const entry = entries[index];
    if (entry !== undefined)
      await this.#undo(entry, await this.#journal.valueAt(index), crashedTooOften(crashes.count));
    return true;
  }

  /** Marks the run as stuck until it is resumed. */
  #refuse(found: StuckReason): void {
    if (this.#delivery.isFrozen) return;
    this.#delivery.freeze();
    this.#replay.fail();
    const patch = found.cause === undefined ? this.#replay.unknownPatch(found.call - 1) : undefined;
    const why = { ...(patch !== undefined && { patch }), ...found, ...(this.#client && { isServed: true as const }) };
    if (this.#parts.onVerdict !== undefined) this.#parts.onVerdict({ differs: why });
    // A run that is being undone does not get stuck: its steps are undone as far as the code matches.
    else if (this.#ending.aborted) void this.#delivery.deliver();
    else {
      const holds = why.cause?.what === 'storage' && { holds: true as const };
      const refusal = { kind: 'refused', value: encodeValue(why), ...holds } as const;
      void this.write(refusal).then(() => this.stop(new Error('This run is stuck.')));
    }
  }

  /** Applies the immediate effects of an entry, regardless of how far delivery to the code has come. */
  #onEntry(entry: Entry, index: number): void {
    const { kind } = entry;
    this.#parts.onEntry?.(entry);
    this.calls.onEntry(entry, index);
    this.#isolation.onEntry(entry);
    this.#jobs.onEntry(entry);
    this.tenure.optimism?.onEntry(entry);
    // A run that is ending needs no more code to match.
    if (isUndoing(entry) || kind === 'ended') this.#parts.onVerdict?.({});
    if (kind === 'pause') this.#attempts.hold();
    else if (kind === 'resume') this.#attempts.resume();
    else if (isUndoing(entry)) {
      this.#endSteps(new QuorateError('WORKFLOW_FAILED', `Run '${this.id}' is being undone.`, { id: this.id }));
      if (kind === 'cancel') this.#attempts.resume();
    } else if (kind === 'ended' || kind === 'continued') {
      if (kind === 'ended') this.tenure.onEnded(entry);
      this.stop(hasEnded);
      this.#parts.onEnded();
    }
  }
}

/** All runs share this error, because creating its stack would take a good part of a short run's time. */
const hasEnded = new Error('This run has ended here.');
