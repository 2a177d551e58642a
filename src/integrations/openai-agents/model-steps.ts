/**
 * Makes each call of a model a step. Requests are not stored: each repeats the whole conversation.
 *
 * The SDK retries no stream that has had an event, because its readers cannot give back what they have read. So one
 * that breaks off is retried here, in a replay of the run: the code then sees nothing of the failed attempt.
 */

import {
  type Model,
  type ModelRequest,
  type ModelResponse,
  type ModelRetryAdvice,
  type ModelRetryAdviceRequest,
  type StreamEvent,
  Usage,
} from '@openai/agents';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import type { StepContext } from '../../index.ts';
import { Live, signalOf } from '../flow-steps.ts';
import { withMembers } from '../wrappers.ts';
import { isBreak, type Recording, record, responseOf } from './recording.ts';
import { type Steps, stored } from './steps.ts';

/** What the decision to retry depends on. It is stored with the error, so that a replay decides the same. */
interface Failure {
  readonly advice: ModelRetryAdvice | undefined;
  readonly hasStreamed: boolean;
  /** Missing in the journals of releases that did not retry such a stream. */
  readonly hasBrokenOff?: boolean;
  /** The server was not reached, or answered with 5xx. */
  readonly isDown?: boolean;
}

const failureOf = (error: unknown): Failure | undefined => fieldOf(error, 'modelCall') as Failure | undefined;

/** As many as OpenAI's client makes before a stream has begun. */
const defaultRetries = 2;
/** A guess at the time in which a server restarts. */
const defaultBackoff = { initialDelayMs: 1_000, multiplier: 2, maxDelayMs: 60_000 };

export function modelSteps(steps: Steps, model: Model): Model {
  const calls = new ModelCalls(steps, model);
  const own: Readonly<Record<string | symbol, unknown>> = {
    __proto__: null,
    getResponse: calls.getResponse.bind(calls),
    getStreamedResponse: calls.getStreamedResponse.bind(calls),
    getRetryAdvice: calls.getRetryAdvice.bind(calls),
  };
  return withMembers(model, (key) => own[key]);
}

class ModelCalls implements Model {
  readonly #steps: Steps;
  readonly #model: Model;
  #failures = 0;

  constructor(steps: Steps, model: Model) {
    this.#steps = steps;
    this.#model = model;
  }

  async getResponse(request: ModelRequest): Promise<ModelResponse> {
    if (this.#steps.isInStep) return this.#model.getResponse(request);
    const response = await this.#steps.answer(
      (step) =>
        this.#attempt(step, request, undefined, async (asked) => responseOf(await this.#model.getResponse(asked))),
      ({ output }) => output,
    );
    return { ...response, usage: new Usage(response.usage as ConstructorParameters<typeof Usage>[0]) };
  }

  async *getStreamedResponse(request: ModelRequest): AsyncGenerator<StreamEvent> {
    if (this.#steps.isInStep) return yield* this.#model.getStreamedResponse(request);
    for (let retries = 0; ; retries++) {
      const progress = { hasStreamed: false };
      try {
        return yield* this.#stream(request, progress);
      } catch (error) {
        const failure = failureOf(error);
        // A flow without `replay` cannot take events back, so another attempt would double them.
        const wouldDouble = failure?.hasStreamed === true && this.#steps.flow.replay === undefined;
        if (wouldDouble || !isRetried(request, failure, retries)) {
          // The SDK retries only a stream that has had no event.
          if (failure?.hasStreamed === true && !progress.hasStreamed) yield { type: 'response_started' };
          throw error;
        }
      }
      // After an abort the code has gone on. The pause then fails, also in a replay.
      if (progress.hasStreamed && !request.signal?.aborted) await this.#steps.flow.replay();
      await this.#pause(request, retries);
    }
  }

  getRetryAdvice(asked: ModelRetryAdviceRequest): ReturnType<NonNullable<Model['getRetryAdvice']>> {
    return this.#steps.isInStep ? this.#model.getRetryAdvice?.(asked) : failureOf(asked.error)?.advice;
  }

  async *#stream(request: ModelRequest, progress: { hasStreamed: boolean }): AsyncGenerator<StreamEvent> {
    const live = new Live<StreamEvent>();
    const show = (event: StreamEvent): void => {
      progress.hasStreamed = true;
      live.push(event);
    };
    const ended = this.#steps.answer<Recording>(
      (step) => this.#attempt(step, request, progress, (asked) => record(this.#model, asked, show)),
      ({ held }) => held.flatMap((event) => (event.type === 'response_done' ? event.response.output : [])),
    );
    yield* live.until(ended);
    const { shown, held } = await ended;
    yield* progress.hasStreamed ? held : [...shown, ...held];
  }

  async #pause({ modelSettings: { retry }, signal }: ModelRequest, retries: number): Promise<void> {
    const {
      initialDelayMs = defaultBackoff.initialDelayMs,
      multiplier = defaultBackoff.multiplier,
      maxDelayMs = defaultBackoff.maxDelayMs,
    } = retry?.backoff ?? {};
    try {
      await this.#steps.flow.sleep(backoffDelay(retries, initialDelayMs, maxDelayMs, multiplier), { signal });
    } catch (error) {
      const reason = fieldOf(error, 'cause');
      throw isTimeout(reason) ? stored.restore(reason as Error) : error;
    }
  }

  async #attempt<T>(
    step: StepContext,
    request: ModelRequest,
    progress: { readonly hasStreamed: boolean } | undefined,
    call: (request: ModelRequest) => Promise<T>,
  ): Promise<T> {
    const signal = signalOf(step, request.signal);
    try {
      signal.throwIfAborted();
      const result = await call({ ...request, signal });
      // The SDK discards an answer that comes after its timeout.
      request.signal?.throwIfAborted();
      this.#failures = 0;
      return result;
    } catch (error) {
      const asked = { request, error, stream: progress !== undefined, attempt: ++this.#failures };
      const advice = await this.#model.getRetryAdvice?.(asked);
      const hasStreamed = progress?.hasStreamed === true;
      const modelCall: Failure = {
        advice,
        hasStreamed,
        hasBrokenOff: !signal.aborted && isBreak(error, hasStreamed),
        isDown: !signal.aborted && !hasStreamed && Number(fieldOf(error, 'status') ?? 500) >= 500,
      };
      const reason: unknown = request.signal?.reason;
      throw Object.assign(stored.storable(isTimeout(reason) ? reason : error), { modelCall });
    }
  }
}

const isTimeout = (reason: unknown): boolean => fieldOf(reason, 'name') === 'ModelTimeoutError';

function isRetried(request: ModelRequest, failure: Failure | undefined, retries: number): boolean {
  // The provider may have added the input to its conversation already.
  if (request.conversationId !== undefined) return false;
  if (retries >= (request.modelSettings.retry?.maxRetries ?? defaultRetries)) return false;
  // A server that has died in mid-answer is often not back at the first retry.
  return failure?.hasBrokenOff === true || (retries > 0 && failure?.isDown === true);
}
