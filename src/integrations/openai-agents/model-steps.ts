/** Makes each call of a model a step. Requests are not stored: each repeats the whole conversation. */
import {
  type Model,
  type ModelRequest,
  type ModelResponse,
  type ModelRetryAdvice,
  type ModelRetryAdviceRequest,
  type StreamEvent,
  Usage,
} from '@openai/agents';
import { fieldOf } from '../../base/thrown-fields.ts';
import type { StepContext } from '../../index.ts';
import { Live, signalOf } from '../flow-steps.ts';
import { type Steps, stored } from './steps.ts';

/** What the SDK's decision to retry depends on. It is stored with the error, so that a replay decides the same. */
interface Failure {
  readonly advice: ModelRetryAdvice | undefined;
  readonly hasStreamed: boolean;
}

const failureOf = (error: unknown): Failure | undefined => fieldOf(error, 'modelCall') as Failure | undefined;

export class ModelSteps implements Model {
  readonly supportsPromptModelSelection: boolean;
  readonly #steps: Steps;
  readonly #model: Model;
  #failures = 0;

  constructor(steps: Steps, model: Model) {
    this.supportsPromptModelSelection = model.supportsPromptModelSelection === true;
    this.#steps = steps;
    this.#model = model;
  }

  async getResponse(request: ModelRequest): Promise<ModelResponse> {
    if (this.#steps.isInStep) return this.#model.getResponse(request);
    const response = await this.#steps.run('model', (step) =>
      this.#attempt(step, request, undefined, (asked) => this.#model.getResponse(asked)),
    );
    return { ...response, usage: new Usage(response.usage as ConstructorParameters<typeof Usage>[0]) };
  }

  async *getStreamedResponse(request: ModelRequest): AsyncGenerator<StreamEvent> {
    if (this.#steps.isInStep) return yield* this.#model.getStreamedResponse(request);
    const live = new Live<StreamEvent>();
    const progress = { hasStreamed: false };
    const record = async (asked: ModelRequest): Promise<Recording> => {
      const recording: Recording = { shown: [], held: [] };
      for await (const event of this.#model.getStreamedResponse(asked)) {
        asked.signal?.throwIfAborted();
        // The SDK acts on the response, so that waits until the step is stored.
        if (event.type === 'response_done') recording.held.push(event);
        else {
          progress.hasStreamed = true;
          live.push(event);
          append(recording.shown, event);
        }
      }
      return recording;
    };
    const ended = this.#steps.run('model', (step) => this.#attempt(step, request, progress, record));
    try {
      yield* live.until(ended);
    } catch (error) {
      // The SDK retries only a stream that has had no event.
      if (failureOf(error)?.hasStreamed === true && !progress.hasStreamed) yield { type: 'response_started' };
      throw error;
    }
    const { shown, held } = await ended;
    yield* progress.hasStreamed ? held : [...shown, ...held];
  }

  getRetryAdvice(asked: ModelRetryAdviceRequest): ReturnType<NonNullable<Model['getRetryAdvice']>> {
    return this.#steps.isInStep ? this.#model.getRetryAdvice?.(asked) : failureOf(asked.error)?.advice;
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
      // The SDK discards an answer that comes after its timeout, and an aborted stream may end as if it were whole.
      request.signal?.throwIfAborted();
      if (progress !== undefined && (result as Recording).held.length === 0) signal.throwIfAborted();
      this.#failures = 0;
      return result;
    } catch (error) {
      const asked = { request, error, stream: progress !== undefined, attempt: ++this.#failures };
      const advice = await this.#model.getRetryAdvice?.(asked);
      const modelCall: Failure = { advice, hasStreamed: progress?.hasStreamed === true };
      const isLate = fieldOf(request.signal?.reason, 'name') === 'ModelTimeoutError';
      throw Object.assign(stored.storable(isLate ? request.signal?.reason : error), { modelCall });
    }
  }
}

interface Recording {
  /** What a replay shows in the place of the live events. */
  readonly shown: StreamEvent[];
  readonly held: StreamEvent[];
}

/** Joins the text, and drops the provider's own events, which take a hundred times its bytes. */
function append(events: StreamEvent[], event: StreamEvent): void {
  if (event.type === 'response_started') events.push({ type: event.type });
  if (event.type !== 'output_text_delta') return;
  const { providerData: _provider, ...text } = event;
  const last = events.at(-1);
  if (last?.type === text.type && fieldOf(last, 'itemId') === fieldOf(text, 'itemId')) last.delta += text.delta;
  else events.push(text);
}
