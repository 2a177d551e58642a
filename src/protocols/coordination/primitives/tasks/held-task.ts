/** The worker's handle for a task. It renews the lease, signals the loss of the task, and ends the task once. */

import * as v from 'valibot';
import { ignorePromise, isThenable, neverUnhandled, whenSettled } from '../../../../base/catching.ts';
import { checked } from '../../../../base/checks/arguments.ts';
import { encodeLarge, encodeMessage } from '../../../../base/encoding/codec.ts';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Activity, Facts, TraceContext, Work } from '../../../../base/reporting/telemetry.ts';
import { firstOf, untilAborted } from '../../../../base/runtime/waiting.ts';
import type { Value } from '../../../../base/value.ts';
import type { Answer } from '../../../store/declare.ts';
import {
  decodeStored,
  encodedWithin,
  grantLost,
  isExpected,
  isSuspect,
  type KeptLease,
  type Lease,
  type LossReason,
  lossReasonOf,
  parseReply,
  type RetryOptions,
  type Sent,
  type Store,
} from '../../../store/store.ts';
import { askReply, changesOf, maxNoteBytes, maxTextLength, type TakenTask, type TaskRecord } from './commands.ts';
import { CrashIsolation } from './crash-isolation.ts';
import { failureOf, isLossOf } from './failure.ts';
import { accepted } from './refusals.ts';
import { askAgainMs, decodeIfSmall, errorMessages } from './replies.ts';
import type { Task } from './tasks.ts';

/** Longest time that releasing a task may delay shutdown, in milliseconds. */
export const giveBackMs = 1_000;
/** How long a worker tries to fetch a large input before the attempt fails, in milliseconds. */
const fetchMs = 60_000;

/** What a worker needs of a task. */
export type TakenRecord = Pick<TaskRecord, 'key' | 'token' | 'input' | 'addedBy' | 'number'> &
  NonNullable<TakenTask[5]>;

/** The pool that runs a task. */
export interface Slots {
  /** Sends a result with the next exchange. If this gives undefined, now or later, the task must send it itself. */
  carry(task: HeldTask, number: number, result: Uint8Array): Promise<Answer | undefined> | undefined;
  onLost(task: HeldTask): void;
}

/** The same for all tasks that were taken together. */
export interface HeldTaskParts {
  readonly store: Store;
  readonly queue: string;
  /** The worker's id. */
  readonly id: string;
  readonly slots: Slots | undefined;
  readonly lease: Lease;
  readonly leaseMs: number;
  /** Aborts when this node begins to stop. */
  readonly draining: AbortSignal;
  readonly onEnd: (task: HeldTask) => void;
}

/** Describes a telemetry span, following the OpenTelemetry conventions for messaging. */
export function workOn(queue: string, done: 'send' | 'process', details: Facts, trace?: TraceContext): Work {
  const labels = {
    'messaging.system': 'quorate',
    'messaging.operation.name': done,
    'messaging.operation.type': done,
    'messaging.destination.name': queue,
  };
  const name = `${done} ${queue}`;
  if (done === 'send') return { name, kind: 'producer', details: { ...labels, ...details } };
  const duration = { metric: 'messaging.process.duration', labels };
  return { name, kind: 'consumer', parent: trace, details, duration };
}

const questionText = `must be text of 1 to ${maxTextLength} characters`;
const questionSchema = v.object({
  question: v.pipe(v.string(questionText), v.minLength(1, questionText), v.maxLength(maxTextLength, questionText)),
});

export class HeldTask<Input = Value, Result = Value> implements Task<Input, Result> {
  readonly key: string;
  input: Input;
  readonly group: string | undefined;
  /** False if the input is large, or the task is a suspect. Then call `prepare`. */
  readonly isPrepared: boolean;
  readonly note: Value;
  readonly failures: number;
  readonly addedBy: NodeId;
  readonly token: number;
  readonly trace: TraceContext | undefined;
  readonly #activity: Activity | undefined;
  readonly #parts: HeldTaskParts;
  readonly #record: TakenRecord;
  readonly #lease: KeptLease;
  /** Made when they are first needed. Most tasks end before that. */
  #lost: AbortController | undefined;
  #over: PromiseWithResolvers<void> | undefined;
  #isOver = false;
  #isHandedOver = false;
  /** Builds the command that ends the task, if there is one. The first decision wins. */
  #decision: (() => Sent | undefined) | undefined;
  #onDecision: (() => void) | undefined;
  #ending: Promise<void> | undefined;
  /** True once the command that ends the task is on its way, unless it has failed. */
  #hasSentEnd = false;
  /** A loss that the validators have reported since then. */
  #doubtedLoss: LossReason | undefined;
  /** Why the result could not be stored, so that the attempt failed instead. */
  #resultError: unknown;
  /** Serializes questions: settles when the previous one has been answered. */
  #asked: Promise<unknown> | undefined;
  /** The position of the first stored answer that this worker has not used. */
  #position: number;
  readonly #isolation: CrashIsolation | undefined;

  constructor(parts: HeldTaskParts, record: TakenRecord) {
    const { store } = parts;
    this.#parts = parts;
    this.#record = record;
    this.key = record.key;
    this.input = decodeIfSmall(record.input);
    this.group = record.group || undefined;
    this.#position = record.position ?? 0;
    if (isSuspect(record.losses ?? 0, record.maxLosses))
      this.#isolation = new CrashIsolation(store, record, (begun) =>
        this.#submit(this.#command('renew', { begun }), this.#retryOptions),
      );
    this.isPrepared = referenceIn(record.input) === undefined && this.#isolation === undefined;
    this.note = record.note && decodeStored(record.note);
    this.failures = record.failures ?? 0;
    this.addedBy = record.addedBy;
    this.token = record.token;
    const addedIn = record.trace === undefined ? undefined : { traceparent: record.trace };
    this.#activity = store.telemetry?.begin(
      workOn(parts.queue, 'process', { 'messaging.message.id': record.key }, addedIn),
    );
    this.trace = this.#activity?.trace ?? addedIn;
    this.#lease = store.sessions.keep({
      what: 'a task',
      leaseMs: parts.leaseMs,
      lease: parts.lease,
      attaches: true,
      isOneOfSeries: parts.slots !== undefined,
      renewal: () => this.#command('renew'),
      onLost: (reason) => this.#lose(reason),
    });
  }

  get number(): number {
    return this.#record.number;
  }

  /** Resolves when the task has ended or is lost. */
  get over(): Promise<void> | undefined {
    if (this.#isOver) return undefined;
    this.#over ??= Promise.withResolvers();
    return this.#over.promise;
  }

  /**
   * Waits for a suspect's turn and fetches a large input, while the lease is renewed. Returns false if the task was lost
   * meanwhile, has to wait elsewhere, or its input cannot be read. If `signal` aborts, gives the task back and throws.
   */
  async prepare(signal: AbortSignal): Promise<boolean> {
    const { client } = this.#parts.store;
    const retrying = { signal: firstOf(signal, this.signal), withinMs: fetchMs, retryUnsent: true, needsArchive: true };
    try {
      if (this.#isolation === undefined || (await this.#isolation.begin(retrying.signal))) {
        const { input } = this.#record;
        this.input = await client.retry((within) => client.loadValue<Input>(input, within), retrying);
        signal.throwIfAborted();
        if (!this.signal.aborted) return true;
      } else {
        this.#decide(() => this.#command('giveBack', { aside: true }));
        await this.#end().catch((failed: unknown) => this.#report(failed, 'giving back'));
      }
    } catch (error) {
      if (!this.signal.aborted) {
        if (signal.aborted) await this.stop();
        else await this.fail(error).catch((failed: unknown) => this.#report(failed, 'failing'));
      }
    }
    signal.throwIfAborted();
    return false;
  }

  /** Runs `work` in the trace context of the task. */
  within<T>(work: () => T): T {
    return this.#activity === undefined ? work() : this.#activity.within(work);
  }

  get signal(): AbortSignal {
    this.#lease.check();
    return this.#loss.signal;
  }

  get #loss(): AbortController {
    this.#lost ??= new AbortController();
    return this.#lost;
  }

  readonly progress = neverUnhandled(async (note: Value): Promise<void> => {
    await this.#submit(this.#command('renew', this.#noted(note)));
  });

  finish(result?: Result | PromiseLike<Result>): Promise<void> {
    const succeed = (value: Result | undefined): void => {
      try {
        // Encoded at once, because the caller may change the value afterwards.
        const bytes = encodeLarge('The result of a task', value);
        this.#decide(() => this.#command('finish', { result: bytes }));
      } catch (error) {
        this.#decide(() => {
          this.#resultError = error;
          return this.#failure(error, false); // A retry would produce an equally invalid result.
        });
      }
    };
    if (this.#ending !== undefined) ignorePromise(result);
    else if (!isThenable(result)) succeed(result);
    // Until the promise settles, `fail` and `giveBack` can still decide. The promise may be waiting for them.
    else Promise.resolve(result).then(succeed, (error: unknown) => this.#decide(() => this.#failure(error)));
    const isFirst = this.#ending === undefined;
    const finished = this.#end().then(() => {
      if (isFirst && this.#resultError !== undefined) throw this.#resultError;
    });
    ignorePromise(finished);
    return finished;
  }

  /** Like `finish`, for a handler that has returned. Its slot may go to another task with the same command. */
  handOver(result: Result): Promise<void> {
    this.#isHandedOver = true;
    return this.finish(result);
  }

  fail(error: unknown, { retry = true }: { readonly retry?: boolean } = {}): Promise<void> {
    this.#decide(() => this.#failure(error, retry));
    return this.#end();
  }

  readonly giveBack = neverUnhandled(async (note?: Value, options?: Parameters<Task['giveBack']>[1]): Promise<void> => {
    const command = this.#command('giveBack', {
      ...(note !== undefined && this.#noted(note)),
      ...(options?.lost === true && { lost: true }),
    });
    this.#decide(() => command);
    await this.#end();
  });

  async askHuman(question: string, { signal }: Parameters<Task['askHuman']>[1] = {}): Promise<Value> {
    checked(questionSchema, { question });
    const over = firstOf(this.signal, signal);
    const answer = Promise.resolve(this.#asked).then(() => this.#ask(question, over));
    this.#asked = whenSettled(answer);
    try {
      return await untilAborted(answer, over);
    } finally {
      await this.#isolation?.resume();
    }
  }

  async #ask(question: string, over: AbortSignal): Promise<Value> {
    const { store, queue } = this.#parts;
    const { position, answer } = await store.client.until({
      topic: changesOf(queue),
      key: this.key,
      everyMs: askAgainMs,
      signal: over,
      read: async (signal) => {
        const reply = await this.#askOnce(question, signal);
        if (reply.answer !== undefined) return { position: reply.position, answer: reply.answer };
        signal.throwIfAborted();
        this.#position = reply.position;
        await this.#isolation?.suspend();
        return undefined;
      },
    });
    // Only now: an answer that comes after the caller has given up is for its next call.
    this.#position = position;
    return decodeStored(answer);
  }

  async #askOnce(question: string, signal: AbortSignal): Promise<v.InferOutput<typeof askReply>> {
    const { client } = this.#parts.store;
    const command = this.#command('ask', { question, position: this.#position });
    return parseReply(askReply, this.#accepted(await client.submit(command, { signal })));
  }

  #noted(note: Value): object {
    const encoded = encodedWithin(maxNoteBytes, 'A note', note, encodeMessage);
    return { note: encoded, position: this.#position };
  }

  /** Fails the task unless it has already ended, or `finish` is waiting for its result. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#ending !== undefined) return whenSettled(this.#ending);
    const failing = this.fail('Its worker abandoned it before it was finished.');
    await failing.catch((error: unknown) => this.#report(error, 'failing'));
  }

  /** Releases the task at shutdown, so that another node can take it immediately. */
  async stop(): Promise<void> {
    this.#lose('stopped');
    try {
      await this.#submit(this.#command('giveBack'), { withinMs: giveBackMs });
    } catch (error) {
      this.#report(error, 'giving back');
    }
  }

  #report(error: unknown, doing: string): void {
    if (!isExpected(error) && !isQuorateError(error, 'GRANT_LOST'))
      this.#parts.store.onError(error, `${doing} task '${this.key}'`);
  }

  #decide(decision: () => Sent | undefined): void {
    this.#decision ??= decision;
    this.#onDecision?.();
  }

  /** Ends the task as soon as it is decided how. Only the first call has an effect. Callers need not await the result. */
  #end(): Promise<void> {
    this.#ending ??= (async () => {
      if (this.#decision === undefined)
        await new Promise<void>((resolve) => {
          this.#onDecision = resolve;
        });
      const command = this.#decision?.();
      try {
        await this.#conclude(command);
      } catch (error) {
        if (isQuorateError(error, 'GRANT_LOST')) this.#freeSlot();
        if (command?.kind !== 'tasks.finish' || isExpected(error) || isQuorateError(error, 'GRANT_LOST')) throw error;
        // There is no room for the result. The task says so, and does not wait for room or for the end of its lease.
        this.#resultError = error;
        await this.#conclude(this.#failure(error));
      } finally {
        // The next suspect begins only now, or its crash could count against this task too.
        this.#isolation?.end();
        this.#activity?.end();
        this.#cleanUp();
      }
    })();
    ignorePromise(this.#ending);
    return this.#ending;
  }

  /** The lease is renewed until the answer is here, so also while a large result is uploaded. */
  async #conclude(command: Sent | undefined): Promise<void> {
    if (command === undefined) throw this.#loss.signal.reason;
    this.#hasSentEnd = true;
    try {
      await this.#sendEnd(command);
    } catch (error) {
      this.#hasSentEnd = false;
      if (this.#doubtedLoss === undefined) throw error;
      this.#lose(this.#doubtedLoss);
      throw isQuorateError(error, 'GRANT_LOST') ? this.#loss.signal.reason : error;
    }
  }

  async #sendEnd(command: Sent): Promise<void> {
    if (this.#isHandedOver && command.kind === 'tasks.finish') {
      const answer = await this.#parts.slots?.carry(
        this as HeldTask,
        this.#record.number,
        command['result'] as Uint8Array,
      );
      if (answer !== undefined) return void this.#accepted(answer);
    }
    return this.#submit(command, { ...this.#retryOptions, need: 'open' });
  }

  get #retryOptions(): RetryOptions {
    return { withinMs: this.#parts.leaseMs, retryUnsent: true };
  }

  /** A cancelled task counts in its group until its worker has stopped. */
  #freeSlot(): void {
    const { store, queue, id } = this.#parts;
    if (this.#record.group === undefined) return;
    store.client
      .repeat({ kind: 'tasks.leave', queue, id, token: this.token })
      .catch((error: unknown) => this.#report(error, 'leaving'));
  }

  /** Returns undefined if the work only stopped because it lost the task. That is a loss, and no failed attempt. */
  #failure(error: unknown, retry = true): Sent | undefined {
    this.#activity?.end(error);
    if (retry && this.#lost?.signal.aborted === true && isLossOf(error, this.token)) return undefined;
    return this.#command('fail', failureOf(error, { retry, isStopping: this.#parts.draining.aborted }));
  }

  #command(verb: string, fields: object = {}): Sent {
    return { kind: `tasks.${verb}`, queue: this.#parts.queue, key: this.key, token: this.token, ...fields };
  }

  async #submit(command: Sent, options?: RetryOptions): Promise<void> {
    this.#accepted(await this.#parts.store.client.repeat(command, options));
  }

  #accepted(answer: Answer): Value {
    if (!answer.ok && answer.code === 'GRANT_LOST') {
      const reason = lossReasonOf(answer.data['reason']);
      this.#lose(reason);
      throw this.#loss.signal.reason ?? grantLost(this.key, this.token, reason);
    }
    return accepted(answer, errorMessages);
  }

  #lose(reason: LossReason): void {
    // The validators say the same of a task that its worker has ended. Only the answer to that end tells which it was.
    if (this.#hasSentEnd && (reason === 'expired' || reason === 'unknown')) {
      this.#doubtedLoss = reason;
      return;
    }
    const lost = grantLost(this.key, this.token, reason);
    if (!this.#isOver) this.#parts.slots?.onLost(this as HeldTask);
    this.#cleanUp();
    this.#activity?.end(lost);
    this.#loss.abort(lost);
    this.#isolation?.end(lost);
  }

  #cleanUp(): void {
    this.#isOver = true;
    this.#lease.end();
    this.#over?.resolve();
    this.#parts.onEnd(this as HeldTask);
  }
}
