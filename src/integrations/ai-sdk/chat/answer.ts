/** Runs the tool loop of one turn. However that ends, the result is a message that the history can keep. */
import {
  convertToModelMessages,
  isStepCount,
  RetryError,
  streamText,
  toUIMessageStream,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import { type Flow, isQuorateError, QuorateError } from '../../../index.ts';
import { durableTurn } from '../durable.ts';
import { statusOf } from '../provider-errors.ts';
import { append, blockEnds, callEnds, messageAfter } from './chunks.ts';
import { type Ending, isEnding } from './following.ts';
import { isStop, stoppedText } from './stopping.ts';
import type { ChatSettings } from './types.ts';

const defaultSteps = 20;

export interface AnswerParts {
  readonly flow: Flow;
  /** The id of the turn. */
  readonly id: string;
  readonly settings: () => ChatSettings | PromiseLike<ChatSettings>;
  /** The messages before the answer. */
  readonly earlier: readonly UIMessage[];
  /** The answer so far. It is empty, unless it goes on after a reply of the page. */
  readonly before: UIMessage;
  readonly show: (chunk: UIMessageChunk) => void;
  readonly report: (error: unknown) => void;
}

export async function answer(parts: AnswerParts): Promise<{ message: UIMessage; ending: Ending }> {
  const chunks: UIMessageChunk[] = [];
  const add = (chunk: UIMessageChunk): void => {
    append(chunks, chunk);
    parts.show(chunk);
  };
  let settings: ChatSettings | undefined;
  let ending: Ending | undefined;
  const explain = (error: unknown): string => {
    if (isStop(error)) return stoppedText;
    parts.report(error);
    return settings?.errorText?.(error) ?? reasonFor(error);
  };
  try {
    settings = await parts.settings();
    const steady = steadyApprovals(parts.id);
    for await (const chunk of await loop(parts, settings, explain)) {
      if (chunk.type === 'abort')
        ending ??= { type: 'error', errorText: explain(new DOMException(chunk.reason, 'TimeoutError')) };
      else if (isEnding(chunk)) ending ??= chunk;
      else if (chunk.type !== 'start') add(asJson(steady(chunk)));
      if ((chunk.type === 'start' || chunk.type === 'finish') && chunk.messageMetadata !== undefined) {
        add(asJson({ type: 'message-metadata', messageMetadata: chunk.messageMetadata }));
      }
    }
    if (ending === undefined) throw new Error('The stream of the answer ended before its finish.');
  } catch (error) {
    ending ??= { type: 'error', errorText: explain(error) };
  }
  blockEnds(chunks).forEach(add);
  let message = await messageAfter(parts.before, chunks);
  const ends = callEnds(message, settings?.tools, ending.type === 'finish');
  ends.forEach(parts.show);
  if (ends.length > 0) message = await messageAfter(message, ends);
  if (ending.type === 'finish') ending = { type: 'finish', finishReason: ending.finishReason ?? 'other' };
  else if (ending.errorText === stoppedText) ending = { type: 'finish', finishReason: 'interrupted' };
  return { message, ending };
}

/** A tool may return what JSON lacks. That must not fail later, when the turn is stored or sent. */
const asJson = (chunk: UIMessageChunk): UIMessageChunk =>
  JSON.parse(JSON.stringify(chunk, (_, value: unknown) => (typeof value === 'bigint' ? `${value}` : value)));

async function loop(
  { flow, earlier, before }: AnswerParts,
  settings: ChatSettings,
  onError: (error: unknown) => string,
): Promise<ReadableStream<UIMessageChunk>> {
  if (settings?.model === undefined) {
    const text = 'The function of chatAgent must return settings with a model, as in () => ({ model, tools }).';
    throw new QuorateError('INVALID_ARGUMENT', text, { name: 'settings' });
  }
  const { ui, errorText: _errorText, toolSteps = {}, ...given } = settings;
  const { tools = {} } = given;
  const messages = await convertToModelMessages([...earlier, before], { tools, ignoreIncompleteToolCalls: true });
  // The SDK would print each error, which `onError` reports already.
  const call = { stopWhen: isStepCount(defaultSteps), onError() {}, ...given, messages };
  // The history is the server's own, so its approvals need no signature.
  Reflect.deleteProperty(call, 'experimental_toolApprovalSecret');
  const { stream } = streamText(durableTurn(flow, call, { tools: toolSteps }));
  return toUIMessageStream({ ...ui, stream, tools, onError });
}

/** The SDK makes up other ids for approvals on each replay, when a page may have the first. A provider's ids stay. */
function steadyApprovals(turn: string): (chunk: UIMessageChunk) => UIMessageChunk {
  const ownCalls = new Set<string>();
  const ids = new Map<string, string>();
  return (chunk) => {
    if (chunk.type === 'tool-input-available' && chunk.providerExecuted !== true) ownCalls.add(chunk.toolCallId);
    if (!('approvalId' in chunk)) return chunk;
    if ('toolCallId' in chunk && ownCalls.has(chunk.toolCallId)) ids.set(chunk.approvalId, `${turn}-${ids.size}`);
    return { ...chunk, approvalId: ids.get(chunk.approvalId) ?? chunk.approvalId };
  };
}

/** Never quotes the error, whose message may hold a key, an address or a query. */
function reasonFor(given: unknown): string {
  const error = RetryError.isInstance(given) ? given.lastError : given;
  const status = statusOf(error) ?? 0;
  if (status === 429 || isQuorateError(error, 'RATE_LIMITED'))
    return 'The provider has too many requests. Please try again later.';
  if (status === 401 || status === 403) return `The provider refused this server's credentials (status ${status}).`;
  if (status >= 400 && status < 500) return `The provider refused the request (status ${status}).`;
  if (status >= 500 || error !== given || isQuorateError(error, 'REJECTED'))
    return 'The provider is not available. Please try again later.';
  if (error instanceof Error && error.name === 'TimeoutError') return 'It took too long. Please try again.';
  return "It failed on the server. The server's log has the cause.";
}
