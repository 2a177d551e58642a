/** Turns the chunks of an answer into its message, and back. */
import {
  createUIMessageStream,
  type DynamicToolUIPart,
  getToolName,
  isToolUIPart,
  type ToolSet,
  type ToolUIPart,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import { blockOf, deltaOf, withDelta } from './deltas.ts';

/** A tool may return what JSON lacks. That must not fail later, when the turn is stored or sent. */
export function asJson(chunk: UIMessageChunk): UIMessageChunk {
  if ('delta' in chunk && chunk.providerMetadata === undefined) return chunk;
  return JSON.parse(jsonOf(chunk));
}

export const jsonOf = (given: unknown): string =>
  JSON.stringify(given, (_, value: unknown) => (typeof value === 'bigint' ? `${value}` : value));

/**
 * Joins the deltas of one block. Each would take ten times the bytes of its text, and the SDK parses a tool's whole
 * input again for each.
 */
export function append(chunks: UIMessageChunk[], chunk: UIMessageChunk): void {
  const last = chunks.at(-1);
  const goesOn = last?.type === chunk.type && blockOf(last) === blockOf(chunk);
  // An empty delta has a position of its own, which it would lose.
  if (goesOn && deltaOf(last) && deltaOf(chunk))
    chunks[chunks.length - 1] = withDelta({ ...last, ...chunk }, deltaOf(last) + deltaOf(chunk));
  else chunks.push(chunk);
}

/** Returns the message that a page has after these chunks. */
export async function messageAfter(before: UIMessage, chunks: readonly UIMessageChunk[]): Promise<UIMessage> {
  let after = before;
  await Array.fromAsync(
    createUIMessageStream({
      originalMessages: [before],
      execute({ writer }) {
        for (const chunk of chunks) writer.write(chunk);
      },
      onEnd({ responseMessage }) {
        after = JSON.parse(JSON.stringify(responseMessage));
      },
    }),
  );
  return after;
}

/** Returns the chunks that end the blocks of text that `chunks` leave open. */
export function blockEnds(chunks: readonly UIMessageChunk[]): UIMessageChunk[] {
  const open = new Map<string, UIMessageChunk>();
  for (const chunk of chunks) {
    if (chunk.type === 'text-end' || chunk.type === 'reasoning-end') open.delete(chunk.type + chunk.id);
    if (chunk.type !== 'text-start' && chunk.type !== 'reasoning-start') continue;
    const type = chunk.type === 'text-start' ? 'text-end' : 'reasoning-end';
    open.set(type + chunk.id, { type, id: chunk.id });
  }
  return [...open.values()];
}

/** Returns the chunks that end the calls which nobody will finish, so that no page supplies their outputs. */
export function callEnds({ parts }: UIMessage, tools: ToolSet | undefined, isWhole: boolean): UIMessageChunk[] {
  return parts.filter(isToolUIPart).flatMap((part): UIMessageChunk[] => {
    const { toolCallId, state } = part;
    const errorText = 'The call did not finish.';
    const isForOthers = state === 'input-available' && tools?.[getToolName(part)]?.execute === undefined;
    if (hasEnded(part) || state === 'approval-requested' || (isWhole && isForOthers)) return [];
    if (part.approval?.approved === false) return [{ type: 'tool-output-denied', toolCallId }];
    if (state !== 'input-streaming') return [{ type: 'tool-output-error', toolCallId, errorText }];
    // Providers refuse a history in which the input of a call is no object.
    return [{ type: 'tool-input-error', toolCallId, toolName: getToolName(part), input: part.input ?? {}, errorText }];
  });
}

type ToolPart = ToolUIPart | DynamicToolUIPart;

const hasEnded = (part: ToolPart): boolean =>
  part.state === 'output-available' ? part.preliminary !== true : part.state.startsWith('output-');

/** Returns the chunks that rebuild a message after its `start`. */
export function chunksOf({ parts, metadata }: UIMessage): UIMessageChunk[] {
  const chunks = parts.flatMap((part): object[] => {
    if (isToolUIPart(part)) return callChunks(part);
    if (part.type === 'step-start') return [{ type: 'start-step' }];
    if (part.type !== 'text' && part.type !== 'reasoning') return [part];
    const { type, text, state: _state, id, ...rest } = { id: 'kept', ...part };
    return [
      { type: `${type}-start`, id },
      { type: `${type}-delta`, id, delta: text },
      { ...rest, type: `${type}-end`, id },
    ];
  });
  if (metadata !== undefined) chunks.push({ type: 'message-metadata', messageMetadata: metadata });
  return chunks as UIMessageChunk[];
}

function callChunks(part: ToolPart): object[] {
  const { toolCallId, state, input, output, errorText, approval, providerExecuted, title, toolMetadata } = part;
  const call = {
    toolCallId,
    toolName: getToolName(part),
    dynamic: part.type === 'dynamic-tool',
    providerMetadata: part.callProviderMetadata,
    providerExecuted,
    title,
    toolMetadata,
  };
  // At `tool-input-available` a page would run its own tool again.
  const chunks: object[] =
    hasEnded(part) && state !== 'output-denied'
      ? [
          { type: 'tool-input-start', ...call },
          { type: 'tool-input-delta', toolCallId, inputTextDelta: JSON.stringify(input ?? null) },
        ]
      : [{ type: 'tool-input-available', ...call, input }];
  if (approval !== undefined) {
    const { id: approvalId, approved, reason, requestReason, isAutomatic } = approval;
    chunks.push({ type: 'tool-approval-request', toolCallId, approvalId, reason: requestReason, isAutomatic });
    if (approved !== undefined) chunks.push({ type: 'tool-approval-response', approvalId, approved, reason });
  }
  if (hasEnded(part)) chunks.push({ type: `tool-${state}`, toolCallId, output, errorText });
  return chunks;
}
