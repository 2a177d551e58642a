/** The worker's handle for a task. It renews the lease, signals the loss of the task, and ends the task once. */
import * as v from 'valibot';
import { checked } from '../../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../../base/encoding/codec.ts';
import { encodePayload } from '../../../../base/encoding/payload.ts';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { isQuorateError, limitedForMs, messageOf } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Activity, Facts, TraceContext, Work } from '../../../../base/reporting/telemetry.ts';
import { ignorePromise, isThenable, neverUnhandled } from '../../../../base/runtime/emitter.ts';
import { firstOf, untilAborted } from '../../../../base/runtime/waiting.ts';
import type { Value } from '../../../../base/value.ts';
import { decodeStored, understood } from '../../client/answers.ts';
import { encodedWithin } from '../../client/arguments.ts';
import { isExpected, type RetryOptions, type Sent } from '../../client/client.ts';
import { grantLost, isLossReason, KeptLease, type Lease, type LossReason } from '../../client/lease.ts';
import type { CoordinationTools } from '../../client/tools.ts';
import type { Answer } from '../../machine/context.ts';
import { maxValueBytes } from '../../machine/limits.ts';
import { bytes } from '../../machine/shapes.ts';
import { changesOf, maxNoteBytes, maxPauseMs, maxTextLength, type TaskRecord } from './commands.ts';
import { askAgainMs, decodeIfSmall, isAbout, sentences } from './reading.ts';
import { accepted } from './refusals.ts';
import type { Task } from './tasks.ts';

/** Longest time that releasing a task may delay shutdown, in milliseconds. */
const giveBackMs = 1_000;
/** How long a worker tries to fetch a large input before the attempt fails, in milliseconds. */
const fetchMs = 60_000;

export interface HeldTaskParts {
  readonly tools: CoordinationTools;
  readonly queue: string;
  readonly record: TaskRecord;
  readonly lease: Lease;
  readonly leaseMs: number;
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
  /** False if the input is large. Then call `fetchInput`. */
  readonly hasInput: boolean;
  readonly note: Value;
  readonly failures: number;
  readonly addedBy: NodeId;
  readonly token: number;
  readonly trace: TraceContext | undefined;
  readonly #activity: Activity | undefined;
  readonly #parts: HeldTaskParts;
  readonly #lease: KeptLease;
  readonly #lost = new AbortController();
  /** Resolves with a function that builds the command that ends the task. The first decision wins. */
  readonly #decision = Promise.withResolvers<() => Sent>();
  #ending: Promise<void> | undefined;
  readonly #sent = Promise.withResolvers<void>();
  /** Resolves when the command that ends the task has been sent, unless a large result must go first. */
  readonly sent = this.#sent.promise;
  /** Why the result could not be stored, so that the attempt failed instead. */
  #unfit: unknown;
  /** Serializes questions: settles when the previous one has been answered. */
  #asked: Promise<unknown> = Promise.resolve();

  constructor(parts: HeldTaskParts) {
    const { tools, record, lease, leaseMs } = parts;
    this.#parts = parts;
    this.key = record.key;
    this.input = decodeIfSmall(record.input);
    this.hasInput = referenceIn(record.input) === undefined;
    this.note = record.note && decodeStored(record.note);
    this.failures = record.failures;
    this.addedBy = record.addedBy;
    this.token = record.token;
    const addedIn = record.trace === undefined ? undefined : { traceparent: record.trace };
    this.#activity = tools.telemetry?.begin(
      workOn(parts.queue, 'process', { 'messaging.message.id': record.key }, addedIn),
    );
    this.trace = this.#activity?.trace ?? addedIn;
    this.#lease = new KeptLease({
      tools,
      lease,
      leaseMs,
      what: `task '${record.key}'`,
      renew: async (options) => {
        const answer = await tools.client.submit(this.#command('renew'), options);
        return answer.ok ? undefined : reasonOf(answer);
      },
      onLost: (reason) => this.#lose(reason),
    });
  }

  /**
   * Fetches a large input, while the lease is renewed. Returns false if the task was lost meanwhile, or if the attempt
   * failed because the input cannot be read. If `signal` aborts, gives the task back and throws.
   */
  async fetchInput(signal: AbortSignal): Promise<boolean> {
    const { client } = this.#parts.tools;
    const patiently = { signal: firstOf(signal, this.signal), withinMs: fetchMs, isPatient: true };
    try {
      this.input = await client.retry((within) => client.loadValue<Input>(this.#parts.record.input, within), patiently);
      signal.throwIfAborted();
      if (!this.signal.aborted) return true;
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
    return this.#lost.signal;
  }

  readonly progress = neverUnhandled(async (note: Value): Promise<void> => {
    await this.#submit(this.#command('renew', { note: encodedNote(note) }));
  });

  finish(result?: Result | PromiseLike<Result>): Promise<void> {
    const succeed = (value: Result | undefined): void => {
      try {
        // Encoded at once, because the caller may change the value afterwards.
        const bytes = encodeLarge('The result of a task', value, 'as-given');
        this.#decision.resolve(() => this.#command('finish', { result: bytes }));
      } catch (error) {
        this.#decision.resolve(() => {
          this.#unfit = error;
          return this.#failure(error, false); // A retry would produce an equally invalid result.
        });
      }
    };
    if (this.#ending !== undefined) ignorePromise(result);
    else if (!isThenable(result)) succeed(result);
    // Until the promise settles, `fail` and `giveBack` can still decide. The promise may be waiting for them.
    else Promise.resolve(result).then(succeed, (error: unknown) => this.#decision.resolve(() => this.#failure(error)));
    const isFirst = this.#ending === undefined;
    const finished = this.#end().then(() => {
      if (isFirst && this.#unfit !== undefined) throw this.#unfit;
    });
    ignorePromise(finished);
    return finished;
  }

  fail(error: unknown, { retry = true }: { readonly retry?: boolean } = {}): Promise<void> {
    this.#decision.resolve(() => this.#failure(error, retry));
    return this.#end();
  }

  readonly giveBack = neverUnhandled(async (note?: Value): Promise<void> => {
    const command = this.#command('giveBack', note === undefined ? {} : { note: encodedNote(note) });
    this.#decision.resolve(() => command);
    await this.#end();
  });

  async askHuman(question: string, { signal }: Parameters<Task['askHuman']>[1] = {}): Promise<Value> {
    checked(questionSchema, { question });
    const over = firstOf(this.signal, signal);
    const answer = this.#asked.then(() => this.#ask(question, over));
    this.#asked = answer.catch(() => undefined);
    return untilAborted(answer, over);
  }

  async #ask(question: string, over: AbortSignal): Promise<Value> {
    const { tools, queue } = this.#parts;
    const answer = await tools.client.until<Uint8Array>({
      topic: changesOf(queue),
      isReason: isAbout(this.key),
      everyMs: askAgainMs,
      signal: over,
      read: async (signal) => {
        const given = this.#accepted(await tools.client.submit(this.#command('ask', { question }), { signal }));
        return given === undefined ? undefined : understood(bytes(), given);
      },
    });
    return decodeStored(answer);
  }

  /** Fails the task unless it has already ended, or `finish` is waiting for its result. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#ending ?? this.fail('Its worker abandoned it before it was finished.')]);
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
      this.#parts.tools.onError(error, `${doing} task '${this.key}'`);
  }

  /** Ends the task as soon as it is decided how. Only the first call has an effect. Callers need not await the result. */
  #end(): Promise<void> {
    this.#ending ??= (async () => {
      const command = (await this.#decision.promise)();
      // The lease is renewed until the answer is here, so also while a large result is uploaded.
      const options = { withinMs: this.#parts.leaseMs, isPatient: true, need: 'open' } as const;
      const { result } = command;
      if (!(result instanceof Uint8Array && result.length > maxValueBytes)) this.#sent.resolve();
      try {
        await this.#submit(command, options);
      } catch (error) {
        if (command.kind !== 'tasks.finish' || isExpected(error) || isQuorateError(error, 'GRANT_LOST')) throw error;
        // There is no room for the result. The task says so, and does not wait for room or for the end of its lease.
        this.#unfit = error;
        await this.#submit(this.#failure(error), options);
      } finally {
        this.#lease.end();
        this.#activity?.end();
        this.#parts.onEnd(this as HeldTask);
      }
    })();
    ignorePromise(this.#ending);
    return this.#ending;
  }

  #failure(error: unknown, retry = true): Sent {
    this.#activity?.end(error);
    const pauseMs = retry ? limitedForMs(error) : undefined;
    return this.#command('fail', {
      error: messageOf(error).toWellFormed().slice(0, maxTextLength).toWellFormed(),
      retry,
      ...(pauseMs !== undefined && { pauseMs: Math.min(Math.ceil(pauseMs), maxPauseMs) }),
    });
  }

  #command(verb: string, fields: object = {}): Sent {
    return { kind: `tasks.${verb}`, queue: this.#parts.queue, key: this.key, token: this.token, ...fields };
  }

  async #submit(command: Sent, options?: RetryOptions): Promise<void> {
    this.#accepted(await this.#parts.tools.client.repeat(command, options));
  }

  #accepted(answer: Answer): Value {
    if (!answer.ok && answer.code === 'GRANT_LOST') {
      this.#lose(reasonOf(answer));
      throw this.#lost.signal.reason;
    }
    return accepted(answer, sentences);
  }

  #lose(reason: LossReason): void {
    this.#lease.end();
    const lost = grantLost(this.key, this.token, reason);
    this.#activity?.end(lost);
    this.#lost.abort(lost);
    this.#parts.onEnd(this as HeldTask);
  }
}

const encodedNote = (note: Value): Uint8Array => encodedWithin(maxNoteBytes, 'A note', note, encodePayload);

function reasonOf({ data }: Extract<Answer, { ok: false }>): LossReason {
  return isLossReason(data['reason']) ? data['reason'] : 'unknown';
}
