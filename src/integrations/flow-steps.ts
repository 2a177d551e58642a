/** The calls that one tool loop of an agent framework makes in a workflow. */
import { whenSettled } from '../base/catching.ts';
import { type Flow, isQuorateError, QuorateError, type StepContext, type StepOptions } from '../index.ts';
import type { Packing } from './packing.ts';

/** How many loops each execution of a run has begun. */
const begun = new WeakMap<Flow, number>();

export class FlowSteps {
  readonly flow: Flow;
  readonly #packing: Packing;
  /** Tells the loops of a run apart. If a replay mixes up two of them, it stops instead of swapping their results. */
  readonly #suffix: string;

  constructor(flow: Flow, packing: Packing) {
    if (typeof flow?.step !== 'function') {
      const text = 'The first argument must be the `flow` of a workflow. Make the call inside mesh.workflows.define.';
      throw new QuorateError('INVALID_ARGUMENT', text, { name: 'flow' });
    }
    const number = (begun.get(flow) ?? 0) + 1;
    begun.set(flow, number);
    this.flow = flow;
    this.#packing = packing;
    this.#suffix = number === 1 ? '' : ` #${number}`;
  }

  /** Like `flow.step`, but takes any value of the SDK, and rejects with the error that `work` has thrown. */
  async run<T>(
    name: string,
    work: (step: StepContext) => T | PromiseLike<T>,
    { input, undo, ...options }: StepOptions<T> = {},
  ): Promise<T> {
    const { pack, unpack, storable, restore } = this.#packing;
    const attempt = async (step: StepContext): Promise<unknown> => {
      try {
        return pack(await work(step));
      } catch (error) {
        throw storable(error);
      }
    };
    try {
      const stored = await this.flow.step<unknown>(name + this.#suffix, attempt, {
        ...options,
        input: pack(input),
        ...(undo && { undo: (result, step) => undo(unpack(result) as T, step) }),
      });
      return unpack(stored) as T;
    } catch (error) {
      throw isQuorateError(error, 'HANDLER_FAILED') ? restore(error.cause as Error) : error;
    }
  }
}

/** Returns a signal that aborts with the step, or with the signal of the SDK's caller. */
export const signalOf = ({ signal }: StepContext, given: AbortSignal | undefined): AbortSignal =>
  given === undefined ? signal : AbortSignal.any([signal, given]);

/** Hands items from a step to the code of its workflow, which goes on in its own asynchronous context. */
export class Live<Item> {
  #items: Item[] = [];
  #news = Promise.withResolvers<void>();

  push(item: Item): void {
    this.#items.push(item);
    this.#news.resolve();
  }

  /** Yields the items until `end` has settled, and throws if it rejects. */
  async *until(end: Promise<unknown>): AsyncGenerator<Item> {
    let hasEnded = false;
    const onEnd = (): void => {
      hasEnded = true;
      this.#news.resolve();
    };
    void whenSettled(end).then(onEnd);
    while (!hasEnded || this.#items.length > 0) {
      await this.#news.promise;
      const items = this.#items;
      this.#items = [];
      this.#news = Promise.withResolvers();
      yield* items;
    }
    await end;
  }
}
