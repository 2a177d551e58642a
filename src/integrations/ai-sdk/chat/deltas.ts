/** The chunks that add text to a block: an answer, reasoning, or the input of a tool. Pages import it. */
import type { UIMessageChunk } from 'ai';

/** Returns '' for any other chunk. */
export const deltaOf = (chunk: UIMessageChunk): string =>
  chunk.type === 'tool-input-delta' ? chunk.inputTextDelta : 'delta' in chunk ? chunk.delta : '';

export const withDelta = (chunk: UIMessageChunk, delta: string): UIMessageChunk => ({
  ...chunk,
  [chunk.type === 'tool-input-delta' ? 'inputTextDelta' : 'delta']: delta,
});

export const blockOf = (chunk: UIMessageChunk): string | undefined =>
  'toolCallId' in chunk ? chunk.toolCallId : 'id' in chunk ? chunk.id : undefined;
