/**
 * A stream within one process. The caller pulls directly from the handler's iterator, which provides the backpressure.
 * A plain reply becomes a stream of one item. Items are copied, as they would be over the network.
 */

import { whenSettled } from '../../base/catching.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import type { StreamOptions } from './call-options.ts';
import type { Dispatcher } from './dispatcher.ts';
import { asCall, Invocation } from './invocation.ts';
import { handlerFailed, noAnswer } from './outcome.ts';
import { linkCancellation, type Outgoing } from './outgoing.ts';

/** The handler's side. `opened` resolves with an iterator once the handler has returned. */
class LocalStreamRun extends Invocation {
  readonly opened = Promise.withResolvers<AsyncIterator<unknown>>();
  ended: () => void = () => {};
  readonly #input: AsyncIterable<Value> | undefined;
  readonly #onFailure: (error: QuorateError) => void;

  constructor(
    dispatcher: Dispatcher,
    outgoing: Outgoing,
    input: AsyncIterable<Value> | undefined,
    onFailure: (error: QuorateError) => void,
  ) {
    super(dispatcher, outgoing.agent, copyPayload(outgoing.message), outgoing.deadlineAt, outgoing);
    this.nested = outgoing.scope !== undefined;
    this.#input = input && copied(input);
    this.#onFailure = onFailure;
  }

  override get takesStream(): boolean {
    return true;
  }

  override get input(): AsyncIterable<Value> {
    return this.#input ?? super.input;
  }

  protected override sendReply(value: unknown): void {
    this.opened.resolve(oneItem(value));
  }

  protected override sendFailure(error: QuorateError): void {
    this.#onFailure(error);
  }

  override sendStream(items: AsyncIterable<unknown>, ended: () => void): void {
    this.ended = ended;
    this.opened.resolve(items[Symbol.asyncIterator]());
  }
}

/** Turns a handler's plain reply into a stream. */
export async function* oneItem(value: unknown): AsyncGenerator<unknown> {
  yield value;
}

async function* copied(items: AsyncIterable<Value>): AsyncGenerator<Value> {
  for await (const item of items) yield copyPayload(item) as Value;
}

/** The caller's side. The timeout applies to each item. */
export class LocalStream<Item> implements AsyncIterator<Item> {
  readonly #dispatcher: Dispatcher;
  readonly #outgoing: Outgoing;
  readonly #timeoutMs: number;
  readonly #run: LocalStreamRun;
  #items: AsyncIterator<unknown> | undefined;
  #unlink: (() => void) | undefined;
  #waiting: Omit<PromiseWithResolvers<IteratorResult<Item>>, 'promise'> | undefined;
  #timer: Timer | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #failure: QuorateError | undefined;
  #over = false;

  constructor(dispatcher: Dispatcher, outgoing: Outgoing, options: StreamOptions, timeoutMs: number) {
    this.#dispatcher = dispatcher;
    this.#outgoing = outgoing;
    this.#timeoutMs = timeoutMs;
    this.#run = new LocalStreamRun(dispatcher, outgoing, options.input, (error) => this.#fail(error));
    this.#unlink = linkCancellation(outgoing.signal, outgoing.scope, () => this.#run.giveUp('cancelled'));
    dispatcher.submit(this.#run, false);
  }

  next(): Promise<IteratorResult<Item>> {
    const step = this.#last.then(() => this.#step());
    this.#last = whenSettled(step);
    return step;
  }

  async return(): Promise<IteratorResult<Item>> {
    if (!this.#over) {
      this.#end();
      this.#run.giveUp('cancelled');
      this.#waiting?.resolve({ done: true, value: undefined });
    }
    return { done: true, value: undefined };
  }

  #step(): Promise<IteratorResult<Item>> {
    if (this.#failure !== undefined) {
      const failure = this.#failure;
      this.#failure = undefined;
      return Promise.reject(failure);
    }
    if (this.#over) return Promise.resolve({ done: true, value: undefined });
    return new Promise<IteratorResult<Item>>((resolve, reject) => {
      this.#waiting = { resolve, reject };
      const { clock } = this.#dispatcher;
      const ms = Math.min(this.#timeoutMs, this.#outgoing.deadlineAt - clock.now());
      this.#timer = clock.after(ms, () => this.#fail(noAnswer(this.#outgoing.agent, true, this.#timeoutMs)));
      this.#dispatcher.context.run(this.#pull, this).then(
        (result) => this.#took(result),
        (thrown: unknown) => this.#fail(handlerFailed(this.#outgoing.agent, this.#outgoing.method, thrown)),
      );
    });
  }

  async #pull(): Promise<IteratorResult<unknown>> {
    this.#items ??= await this.#run.opened.promise;
    const items = this.#items;
    try {
      const { done = false, value } = await asCall(this.#run, () => items.next());
      return { done, value: copyPayload(value) };
    } catch (error) {
      this.#dispatcher.threw(this.#run, error);
      throw error;
    }
  }

  #took(result: IteratorResult<unknown>): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    this.#timer?.cancel();
    if (result.done === true) this.#end();
    waiting?.resolve(result as IteratorResult<Item>);
  }

  #fail(error: QuorateError): void {
    if (this.#over) return;
    this.#end();
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting === undefined) this.#failure = error;
    else waiting.reject(error);
    if (this.#run.phase === 'waiting') this.#dispatcher.withdraw(this.#run);
    this.#run.abort(error);
    this.#run.answered = true;
  }

  /** Releases all resources. The mailbox slot is freed once the handler's iterator has closed. */
  #end(): void {
    if (this.#over) return;
    this.#over = true;
    this.#timer?.cancel();
    this.#unlink?.();
    this.#unlink = undefined;
    const { ended } = this.#run;
    // Not awaited: a generator closes only after its pending await, and the caller need not wait for that. The call is
    // wrapped in a promise, because a synchronous throw inside a deadline timer would end the process.
    new Promise((resolve) => resolve(this.#items?.return?.())).then(ended, (error: unknown) => {
      this.#dispatcher.report(error, this.#outgoing.agent);
      ended();
    });
  }
}
