/**
 * Middleware that makes each call of a model a step. Requests are not stored: each repeats the whole conversation.
 *
 * A stream is live, and its readers cannot give back what they have read. So if an attempt fails after output, the run
 * is replayed. The code then sees only what the journal has: no output of failed attempts.
 */

import { type LanguageModelMiddleware, NoOutputGeneratedError, RetryError } from 'ai';
import { isError } from '../../base/errors.ts';
import type { StepContext } from '../../index.ts';
import { checkedRetries, isRetryable, withRetries } from './model-retries.ts';
import {
  earlyBreakIn,
  generate,
  type Head,
  hasBrokenOff,
  type Listener,
  type Model,
  type Params,
  type Part,
  type Recording,
  record,
  type Streamed,
} from './recording.ts';
import { Live, type Steps } from './steps.ts';

interface ModelStepOptions {
  /** How often a call is retried after an error that the provider calls retryable, or a stream that broke off. Default 2. */
  readonly maxRetries?: number | undefined;
}

/** With `sdkRetriesStreams`, a call whose last stream broke off ends in an error part, on which `streamRetries` acts. */
export function modelSteps(
  steps: Steps,
  options: ModelStepOptions,
  sdkRetriesStreams = false,
): LanguageModelMiddleware {
  const maxRetries = checkedRetries(options.maxRetries);
  return {
    specificationVersion: 'v4',
    wrapGenerate: ({ model, params }) =>
      withRetries(steps, maxRetries, params.abortSignal, () => inStep(steps, model, params, generate)),
    async wrapStream({ model, params }) {
      try {
        return await stream(steps, maxRetries, model, params);
      } catch (error) {
        if (isAbort(error) && !params.abortSignal?.aborted) throw replayedAbort(error);
        if (!sdkRetriesStreams || !hasBrokenOff(RetryError.isInstance(error) ? error.lastError : error)) throw error;
        return { stream: ReadableStream.from<Part>([{ type: 'error', error }]) };
      }
    },
  };
}

const isAbort = (error: unknown): error is Error =>
  isError(error) && ['AbortError', 'TimeoutError'].includes(error.name);

/** An abort rejects the promises of `streamText`. After any error but this one, they would have the previous answer. */
export const replayedAbort = ({ name, message, cause }: Error): Error =>
  Object.assign(new NoOutputGeneratedError({ message, cause: cause as Error }), { name });

function inStep<T>(
  steps: Steps,
  model: Model,
  params: Params,
  call: (model: Model, params: Params) => Promise<T>,
): Promise<T> {
  const { provider, modelId } = model;
  const attempt = ({ signal }: StepContext): Promise<T> => {
    signal.throwIfAborted();
    steps.onRequest(params);
    return call(model, { ...params, abortSignal: signal });
  };
  steps.signal = params.abortSignal;
  return steps.run('model', attempt, { input: { provider, modelId }, signal: params.abortSignal });
}

async function stream(steps: Steps, maxRetries: number, model: Model, params: Params): Promise<Streamed> {
  const { flow } = steps;
  const live = new Live<Part>();
  const opened = Promise.withResolvers<Head>();
  /** `live` if an attempt in this process has opened the stream. A replay would not, if all attempts fail. */
  let openedBy: 'live' | 'journal' | undefined;
  const open = (head: Head, by: typeof openedBy): void => {
    openedBy ??= by;
    opened.resolve(head);
  };
  /** After an abort the code has gone on, and reads no more. */
  const takeBack = (): Promise<never> | undefined => (params.abortSignal?.aborted ? undefined : flow.replay?.());
  /** A flow without `replay` cannot take text back, so another attempt would double it. */
  const mayRetry = (error: unknown): boolean =>
    isRetryable(error) && (flow.replay !== undefined || !hasBrokenOff(error));
  let breaking: Recording['broken'];
  const attempt = async (): Promise<void> => {
    const listener: Listener = {
      sent: 0,
      isStale: false,
      open: (head) => open(head, 'live'),
      onPart: (part) => steps.onPart(part),
      live,
    };
    const recording = inStep(steps, model, params, (...call) => record(...call, listener));
    const [{ status }] = await Promise.allSettled([recording]);
    if (listener.isStale || (status === 'rejected' && listener.sent > 0)) await takeBack();
    const { head, parts, broken } = await recording;
    if (listener.isStale && flow.replay === undefined)
      throw new Error("The model's answer began again, and this flow cannot take back its start. Give it 'replay'.");
    open(head, 'journal');
    const early = earlyBreakIn(parts, broken);
    if (early !== undefined && maxRetries > 0 && isRetryable(early.error)) throw early.error;
    for (const part of parts.slice(listener.sent)) live.push(part);
    breaking = broken;
  };
  const ended = withRetries(steps, maxRetries, params.abortSignal, attempt, mayRetry).catch(async (error: unknown) => {
    if (openedBy === 'live') await takeBack();
    if (openedBy === undefined) opened.reject(error);
    else live.push({ type: 'error', error });
  });
  async function* parts(): AsyncGenerator<Part> {
    yield* live.until(ended);
    if (breaking !== undefined) throw breaking.error;
  }
  return { ...(await opened.promise), stream: ReadableStream.from(parts()) };
}
