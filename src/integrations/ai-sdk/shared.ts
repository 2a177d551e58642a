/** A model middleware that applies the rate limits, the budget and the breaker of a mesh. */
import type { LanguageModelMiddleware } from 'ai';
import { duration } from '../../base/reporting/figures.ts';
import {
  type BreakerCall,
  type CircuitBreaker,
  isQuorateError,
  type Mesh,
  QuorateError,
  type RateLimiter,
  type Reservation,
} from '../../index.ts';
import { waitOpenly } from './limit-waits.ts';
import { isProviderFault, pauseMsOf, statusOf } from './provider-errors.ts';
import { type SharedConfig, type SharedOptions, sharedConfig } from './shared-options.ts';
import {
  type CallParams,
  guessInput,
  guessPart,
  guessTokens,
  type ModelPart,
  type Usage,
  usedTokens,
} from './token-count.ts';

/** The rate without `perMinute`. The limit exists even then, because it carries the pauses. */
const unlimitedPerSecond = 1e6;
const usualOutputTokens = 1_000;
/** The most of a limit that is reserved for output. Otherwise a small budget would look spent after its first call. */
const outputShare = 0.05;

interface Guards {
  readonly config: SharedConfig;
  readonly calls: RateLimiter;
  readonly tokens: RateLimiter | undefined;
  readonly breaker: CircuitBreaker | undefined;
}

/**
 * Returns a middleware for `wrapLanguageModel`. All models with the same `name`, on all nodes, share the limits
 * `<name>/calls` and `<name>/tokens` and the breaker `<name>/model`, and pause when the provider answers 429.
 *
 * A refused call fails with `RATE_LIMITED`, or with `REJECTED` (reason `circuit-open`). The SDK retries neither.
 *
 * @remarks
 * When the budget is spent, `data.why` is `total-spent`. In a durable loop a refused call waits instead, even for the
 * next period, and uses no retry. A replay counts nothing.
 *
 * The real usage replaces the estimate. A call that is aborted or breaks off counts one token for every four bytes sent
 * and received. A request that the provider refuses counts no tokens.
 *
 * A 429 pauses all nodes for its `retry-after-ms` or `Retry-After`, or else for a second. So does a 503 that names a
 * time.
 *
 * @example
 * const model = wrapLanguageModel({ model: provider, middleware: shared(mesh, 'openai', { perMinute: 500 }) });
 */
export function shared(mesh: Mesh, name: string, options: SharedOptions = {}): LanguageModelMiddleware {
  const guards = guardsOf(mesh, sharedConfig(name, options));
  return {
    specificationVersion: 'v4',
    async wrapGenerate({ doGenerate, params }) {
      const call = await admit(guards, params);
      const result = await call.send(doGenerate);
      call.output = guessTokens(result.content);
      call.finish(result.usage, result.finishReason?.unified);
      return result;
    },
    async wrapStream({ doStream, params }) {
      const call = await admit(guards, params);
      const result = await call.send(doStream);
      return { ...result, stream: metered(result.stream, call) };
    },
  };
}

function guardsOf({ infrastructure }: Mesh, config: SharedConfig): Guards {
  const { name, perMinute, tokensPerMinute, tokens: total, per, timeZone } = config;
  const rate = perMinute === undefined ? unlimitedPerSecond : perMinute / 60;
  const tokenRate = tokensPerMinute !== undefined && {
    requestsPerSecond: tokensPerMinute / 60,
    burst: tokensPerMinute,
  };
  return {
    config,
    calls: infrastructure.rateLimiter({ id: `${name}/calls`, requestsPerSecond: rate, burst: Math.max(1, rate) }),
    tokens:
      (total ?? tokensPerMinute) === undefined
        ? undefined
        : infrastructure.rateLimiter({ id: `${name}/tokens`, total, per, timeZone, ...tokenRate }),
    // Model calls are slow and few, so five failures seldom fit into the usual window.
    breaker:
      config.breaker === false
        ? undefined
        : infrastructure.circuitBreaker({ windowMs: 60_000, ...config.breaker, agent: `${name}/model` }),
  };
}

/** The breaker comes first, so that its refusal costs nothing. The calls come last, so that no wait outlasts a pause. */
async function admit(guards: Guards, params: CallParams): Promise<ModelCall> {
  const { config, calls, tokens } = guards;
  const { abortSignal: signal } = params;
  const input = tokens === undefined ? 0 : guessInput(params);
  const passage = pass(guards);
  let reserved: Reservation | undefined;
  try {
    if (tokens !== undefined) {
      const wanted = { tokens: estimateOf(config, params, input), signal };
      reserved = await waitOpenly(signal, config.timeoutMs, (timeoutMs) => tokens.reserve({ ...wanted, timeoutMs }));
    }
    await waitOpenly(signal, config.timeoutMs, (timeoutMs) => calls.acquire({ signal, timeoutMs }));
  } catch (error) {
    reserved?.settle(0);
    passage?.end('ignore');
    throw error;
  }
  return new ModelCall({ guards, passage, reserved, input, signal: params.abortSignal });
}

function pass({ breaker, config }: Guards): BreakerCall | undefined {
  try {
    return breaker?.begin();
  } catch (error) {
    if (!isQuorateError(error, 'REJECTED')) throw error;
    const { because, retryAfterMs } = error.data;
    const text = `The model '${config.name}' was not called, because its circuit breaker is open: ${because}. Try again in ${duration(Number(retryAfterMs))}.`;
    throw new QuorateError('REJECTED', text, error.data);
  }
}

function estimateOf(config: SharedConfig, params: CallParams, input: number): number {
  const { tokens = Infinity, tokensPerMinute = Infinity } = config;
  const output = Math.min(params.maxOutputTokens ?? usualOutputTokens, outputShare * Math.min(tokens, tokensPerMinute));
  // Whether a call fits into one minute is for the provider to say: it has the true count.
  return Math.min(tokensPerMinute, Math.max(1, Math.ceil(config.estimate?.(params) ?? input + output)));
}

interface CallParts {
  readonly guards: Guards;
  readonly passage: BreakerCall | undefined;
  readonly reserved: Reservation | undefined;
  /** The guess at the tokens of the prompt. */
  readonly input: number;
  readonly signal: AbortSignal | undefined;
}

/** A call that was admitted. Of its verdicts and of its costs, the first counts. */
class ModelCall {
  /** The guess at the tokens that have arrived. */
  output = 0;
  readonly #parts: CallParts;

  constructor(parts: CallParts) {
    this.#parts = parts;
    parts.signal?.addEventListener('abort', this.leave, { once: true });
  }

  async send<T>(request: () => PromiseLike<T>): Promise<T> {
    try {
      return await request();
    } catch (error) {
      // Providers do not charge for a request that they refuse, but they do for an answer that cannot be read.
      if ((statusOf(error) ?? 400) >= 400) this.#parts.reserved?.settle(0);
      this.noteError(error, false);
      this.leave();
      throw error;
    }
  }

  /** Leaves the cost open: a stream may report its usage after an error. */
  noteError(error: unknown, hasAnswered: boolean): void {
    const { guards, passage } = this.#parts;
    passage?.end(isProviderFault(error, hasAnswered) ? 'failure' : 'ignore');
    try {
      guards.calls.pause(Math.min(pauseMsOf(error, Date.now()), guards.config.maxPauseMs));
    } catch (refusal) {
      // The caller needs the provider's error, even if the mesh has stopped meanwhile.
      if (!isQuorateError(refusal, 'STOPPED')) throw refusal;
    }
  }

  finish(usage: Usage | undefined, reason: string | undefined): void {
    const { passage, reserved, input } = this.#parts;
    reserved?.settle(usedTokens(usage, input, this.output));
    passage?.end(reason === 'error' ? 'failure' : 'success');
    this.leave();
  }

  /** Ends the call without a report of its usage, which providers send last. */
  readonly leave = (): void => {
    const { passage, reserved, input, signal } = this.#parts;
    signal?.removeEventListener('abort', this.leave);
    reserved?.settle(usedTokens(undefined, input, this.output));
    passage?.end('ignore');
  };
}

/** Reads ahead without a limit, so that a stream which nobody reads to its end is settled, too. */
function metered(source: ReadableStream<ModelPart>, call: ModelCall): ReadableStream<ModelPart> {
  const reader = source.getReader();
  let isCancelled = false;
  /** Thrown when the parts before it are read: an error would discard them. */
  let failure: { readonly error: unknown } | undefined;
  const copy = async (controller: ReadableStreamDefaultController<ModelPart>): Promise<void> => {
    try {
      for (let read = await reader.read(); !read.done && !isCancelled; read = await reader.read()) {
        const part = read.value;
        call.output += guessPart(part);
        if (part.type === 'error') call.noteError(part.error, true);
        if (part.type === 'finish') call.finish(part.usage, part.finishReason?.unified);
        controller.enqueue(part);
      }
      if (isCancelled) return;
      call.finish(undefined, 'error'); // Counts only if the stream broke off before its `finish`.
      controller.close();
    } catch (error) {
      call.noteError(error, true);
      call.leave();
      failure = { error };
      if (controller.desiredSize === 1) controller.error(error);
    }
  };
  return new ReadableStream({
    start: (controller) => void copy(controller),
    pull(controller) {
      if (failure !== undefined) controller.error(failure.error);
    },
    cancel(reason) {
      isCancelled = true;
      call.leave();
      return failure === undefined ? reader.cancel(reason) : undefined;
    },
  });
}
