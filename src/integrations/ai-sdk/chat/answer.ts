/** Runs the tool loop of one turn. However that ends, the result is a message that the history can keep. */
import {
  isStepCount,
  type PrepareStepFunction,
  RetryError,
  streamText,
  type ToolSet,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import { messageOf, rootCause } from '../../../base/errors.ts';
import { isPublic } from '../../../base/thrown.ts';
import { isQuorateError, QuorateError } from '../../../index.ts';
import { durableTurn } from '../durable.ts';
import { isRefusal, statusOf } from '../provider-errors.ts';
import { append, asJson, blockEnds, callEnds, messageAfter } from './chunks.ts';
import { continuing } from './continuing.ts';
import { type Ending, isEnding } from './following.ts';
import type { Prompt } from './prompt.ts';
import { missingChunks } from './recorded-chunks.ts';
import { isStop, stoppedText } from './stopping.ts';
import { isLongWait, type TurnSteps } from './turn-steps.ts';
import type { ChatSettings } from './types.ts';
import { uiChunksOf } from './ui-chunks.ts';

const defaultSteps = 20;
/** About 4,000 tokens, the context of the smallest models. */
const longTextLength = 16_000;

/** The application has refused the turn. The message is meant for the user. */
export class Declined extends Error {}

type Prepare = PrepareStepFunction<ToolSet>;

export interface AnswerParts {
  readonly steps: TurnSteps;
  /** The id of the turn. */
  readonly id: string;
  readonly settings: () => Promise<ChatSettings>;
  readonly prompt: Prompt;
  /** Returns the loop's `prepareStep`, which ends with that of the settings. */
  readonly prepareStep: (tools: ToolSet, given: Prepare | undefined) => Prepare;
  /** Whether a call that needs approval ends the turn. Otherwise the turn waits for that. */
  readonly endsToAsk: boolean;
  /** The answer so far. It is empty, unless it goes on after a reply of the page. */
  readonly before: UIMessage;
  readonly show: (chunk: UIMessageChunk) => void;
  readonly report: (error: unknown) => void;
}

export interface Answer {
  readonly message: UIMessage;
  readonly chunks: readonly UIMessageChunk[];
  readonly ending: Ending;
  /** What this turn has added to the prompt would make later turns fail too. */
  readonly isRefused: boolean;
}

export async function answer(parts: AnswerParts): Promise<Answer> {
  const { steps, before, report } = parts;
  const chunks: UIMessageChunk[] = [];
  const add = (given: UIMessageChunk): void => {
    const chunk = asJson(given);
    append(chunks, chunk);
    parts.show(chunk);
  };
  let settings: ChatSettings | undefined;
  let ending: Ending | undefined;
  let lastError: unknown;
  const explain = (error: unknown): string => {
    lastError = error;
    return textFor(error, settings, report);
  };
  try {
    settings = await parts.settings();
    const steady = steadyApprovals(parts.id);
    for await (const chunk of await loop(parts, settings, explain)) {
      if (chunk.type === 'abort')
        ending ??= { type: 'error', errorText: explain(new DOMException(chunk.reason, 'TimeoutError')) };
      else if (isEnding(chunk)) ending ??= chunk;
      else if (chunk.type !== 'start') add(steady(chunk));
      if ((chunk.type === 'start' || chunk.type === 'finish') && chunk.messageMetadata !== undefined) {
        add({ type: 'message-metadata', messageMetadata: chunk.messageMetadata });
      }
    }
    if (ending === undefined) throw new Error('The stream of the answer ended before its finish.');
  } catch (error) {
    ending ??= { type: 'error', errorText: explain(error) };
  }
  await steps.close();
  const isRefused =
    ending.type === 'finish'
      ? ending.finishReason === 'content-filter'
      : lastError instanceof Declined
        ? isUnread(parts)
        : settings !== undefined && isDueToPrompt(lastErrorOf(lastError), parts);
  blockEnds(chunks).forEach(add);
  if (ending.type === 'error' || steps.isBehind) {
    // A transform may be there to keep some of the model's words from the page.
    missingChunks(steps.record.rounds, chunks, settings?.experimental_transform === undefined, explain).forEach(add);
  }
  let message = await messageAfter(before, chunks);
  const ends = callEnds(message, settings?.tools, ending.type === 'finish');
  ends.forEach(add);
  if (ends.length > 0) message = await messageAfter(message, ends);
  if (ending.type === 'finish') ending = { type: 'finish', finishReason: ending.finishReason ?? 'other' };
  else if (ending.errorText === stoppedText) ending = { type: 'finish', finishReason: 'interrupted' };
  return { message, chunks, ending, isRefused };
}

async function loop(
  { steps, prompt, before, prepareStep, endsToAsk }: AnswerParts,
  settings: ChatSettings,
  onError: (error: unknown) => string,
): Promise<AsyncIterable<UIMessageChunk>> {
  if (settings?.model === undefined) {
    const text = 'The settings of a chat must have a model, as in () => ({ model, tools }).';
    throw new QuorateError('INVALID_ARGUMENT', text, { name: 'settings' });
  }
  const { ui, errorText: _errorText, toolSteps = {}, stopWhen = isStepCount(defaultSteps), ...given } = settings;
  const tools: ToolSet = given.tools ?? {};
  const messages = await prompt.messages(prompt.windowAfter(steps.record, []), before, tools);
  // The SDK would print each error, which `onError` reports already.
  const call = {
    onError() {},
    ...given,
    tools,
    stopWhen,
    messages,
    prepareStep: prepareStep(tools, given.prepareStep),
  };
  // The history is the server's own, so its approvals need no signature.
  Reflect.deleteProperty(call, 'experimental_toolApprovalSecret');
  const { stream } = streamText(continuing(steps, durableTurn(steps, call, { tools: toolSteps }, endsToAsk)));
  return uiChunksOf(stream, { ...ui, tools, onError });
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

const lastErrorOf = (error: unknown): unknown => (RetryError.isInstance(error) ? error.lastError : error);

/**
 * Providers and budgets have no common error for a file that cannot be read, or a text above their limits. So such a
 * question is blamed for any failure before the first answer, but for a wrong key and an outage.
 */
function isDueToPrompt(error: unknown, parts: AnswerParts): boolean {
  if (isRefusal(error)) return true;
  const status = statusOf(error) ?? 0;
  if (isStop(error) || status === 401 || status > 500) return false;
  const { question } = parts.prompt;
  return isUnread(parts) && question.parts.some((part) => part.type !== 'text' || part.text.length > longTextLength);
}

/** Whether the model has not answered the question at all. */
const isUnread = ({ before, steps }: AnswerParts): boolean =>
  before.parts.length === 0 && steps.record.rounds.length === 1;

function textFor(error: unknown, settings: ChatSettings | undefined, report: AnswerParts['report']): string {
  if (isStop(error)) return stoppedText;
  if (error instanceof Declined) return error.message;
  if (isPublic(rootCause(error))) return messageOf(rootCause(error));
  report(error);
  try {
    return settings?.errorText?.(error) ?? reasonFor(error);
  } catch (mistake) {
    report(mistake);
    return reasonFor(error);
  }
}

/** Never quotes the error, whose message may hold a key, an address or a query. */
function reasonFor(given: unknown): string {
  const error = lastErrorOf(given);
  if (isLongWait(error)) return error.message;
  const status = statusOf(error) ?? 0;
  if (status === 429 || isQuorateError(error, 'RATE_LIMITED'))
    return 'The provider has too many requests. Please try again later.';
  if (status === 401 || status === 403) return `The provider refused this server's credentials (status ${status}).`;
  if (status >= 400 && status < 500) return `The provider refused the request (status ${status}).`;
  if (isRefusal(error)) return 'The model cannot read this message, or one of its files.';
  if (status >= 500 || error !== given || isQuorateError(error, 'REJECTED'))
    return 'The provider is not available. Please try again later.';
  if (error instanceof Error && error.name === 'TimeoutError') return 'It took too long. Please try again.';
  return "It failed on the server. The server's log has the cause.";
}
