/** Makes one call of a model, and returns what its step stores. Only a whole answer is a result. */

import { generateId, StreamProviderError, type wrapLanguageModel } from 'ai';
import { isError, messageOf } from '../../base/errors.ts';
import { nextSlice } from '../../base/run-scope.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import { isQuorateError } from '../../index.ts';
import { isRetryable } from './model-retries.ts';
import { statusOf } from './provider-errors.ts';
import { type Live, storable } from './steps.ts';

export type Model = ReturnType<typeof wrapLanguageModel>;
export type Params = Parameters<Model['doGenerate']>[0];
type Generated = Awaited<ReturnType<Model['doGenerate']>>;
export type Streamed = Awaited<ReturnType<Model['doStream']>>;
export type Part = Streamed['stream'] extends ReadableStream<infer One> ? One : never;
export type Head = Omit<Streamed, 'stream' | 'request'>;

/** Every member of the mesh can read a journal. */
function withoutCookies({ 'set-cookie': _cookies, ...headers }: Record<string, string> = {}): Record<string, string> {
  return headers;
}

export async function generate(model: Model, params: Params): Promise<Generated> {
  const { request: _request, response: given = {}, ...result } = await model.doGenerate(params);
  // The SDK would make up another id and time on each replay.
  const { body: _body, id = generateId(), timestamp = new Date(), headers, ...response } = given;
  return { ...result, response: { ...response, id, timestamp, headers: withoutCookies(headers) } };
}

export interface Recording {
  readonly head: Head;
  readonly parts: Part[];
  /** Only in journals of earlier releases: what reading the stream has thrown after these parts. */
  readonly broken?: { readonly error: unknown };
}

/** Earlier releases stored a stream that broke off before any content as a result. Their runs must replay as they went. */
export function earlyBreakIn(parts: readonly Part[], broken: Recording['broken']): Recording['broken'] {
  const first = parts.find((part) => !isPreamble(part));
  return first === undefined ? broken : first.type === 'error' ? first : undefined;
}

export interface Listener {
  /** How many of the recorded parts have been passed on. */
  sent: number;
  /** It has parts of an earlier attempt. A step tries again by itself after a rate limit, for example. */
  isStale: boolean;
  readonly open: (head: Head) => void;
  readonly onPart: (part: Part) => void;
  readonly live: Live<Part>;
}

/** These parts are held until an attempt has output, so that a retry does not repeat them. */
const isPreamble = ({ type }: Part): boolean => ['stream-start', 'response-metadata', 'raw'].includes(type);

/** The SDK acts on these parts, by making further calls. So they, and all that follow, wait until the step is stored. */
const leadsToCalls = (part: Part): boolean =>
  part.type === 'tool-call'
    ? part.providerExecuted !== true
    : ['finish', 'error', 'file', 'reasoning-file'].includes(part.type);

export async function record(model: Model, params: Params, listener: Listener): Promise<Recording> {
  listener.isStale ||= listener.sent > 0;
  const { stream, request: _request, response, ...rest } = await model.doStream(params);
  const head = { ...rest, response: { ...response, headers: withoutCookies(response?.headers) } };
  const parts: Part[] = [];
  listener.open(head);
  let [isHeld, isWhole] = [listener.isStale, false];
  let failure: { readonly error: unknown } | undefined;
  try {
    // It reads on after an error part, because the usage may follow.
    for await (const part of stream) {
      const slice = nextSlice();
      if (slice !== undefined) await slice;
      params.abortSignal?.throwIfAborted();
      listener.onPart(part);
      isHeld ||= leadsToCalls(part);
      if (part.type === 'ping') listener.live.push(part);
      else if (part.type === 'error') failure ??= part;
      else {
        const isLive = !isHeld && (listener.sent > 0 || !isPreamble(part));
        if (isLive) for (const one of [...parts.slice(listener.sent), part]) listener.live.push(one);
        if (part.type === 'finish') {
          isWhole = failure === undefined && !isMadeUp(part);
          parts.push(identityAfter(parts));
        }
        append(parts, part);
        if (isLive) listener.sent = parts.length;
      }
    }
  } catch (error) {
    // The process is stopping, and the next owner of the run makes the call again.
    if (isQuorateError(error, 'STOPPED')) throw error;
    failure ??= { error };
  }
  if (isWhole) return { head, parts };
  // A provider may end an aborted stream without an error.
  params.abortSignal?.throwIfAborted();
  throw brokenOff(failure?.error ?? new Error("The model's stream ended before the answer was finished."));
}

/** Providers add a `finish` of their own to a stream that just ends. It has neither a reason nor the usage. */
const isMadeUp = ({ finishReason, usage }: Part & { type: 'finish' }): boolean =>
  finishReason?.raw === undefined &&
  (finishReason?.unified === 'error' ||
    (finishReason?.unified === 'other' && usage?.outputTokens?.total === undefined));

/** The provider has accepted the request, so another attempt is worth it unless the error says otherwise. */
function brokenOff(error: unknown): Error {
  const status = statusOf(error);
  const mayRetry = status === undefined ? fieldOf(error, 'isRetryable') !== false : status < 400 || isRetryable(error);
  const sent = typeof error === 'object' ? error : undefined;
  const thrown = isError(error) ? error : new StreamProviderError({ message: messageOf(error), data: error, ...sent });
  return Object.assign(storable(thrown), { isRetryable: mayRetry, hasBrokenOff: true });
}

export const hasBrokenOff = (error: unknown): boolean => fieldOf(error, 'hasBrokenOff') === true;

/** The SDK would make up another id and time on each replay, if the provider gives none. */
function identityAfter(parts: readonly Part[]): Part {
  const given = parts.filter((part) => part.type === 'response-metadata');
  const id = given.findLast((part) => part.id !== undefined)?.id ?? generateId();
  const timestamp = given.findLast((part) => part.timestamp !== undefined)?.timestamp ?? new Date();
  return { type: 'response-metadata', id, timestamp };
}

/** Joins the deltas of one block, each of which would take ten times the bytes of its text. */
function append(parts: Part[], part: Part): void {
  const last = parts.at(-1);
  const goesOn = last?.type === part.type && 'delta' in last && 'delta' in part && last.id === part.id;
  if (goesOn && part.providerMetadata === undefined)
    parts[parts.length - 1] = { ...last, delta: last.delta + part.delta };
  else parts.push(part);
}
