/** Completes an answer from its record, if the loop could not begin or has ended before it had shown all. Pure. */

import type { UIMessageChunk } from 'ai';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Part } from '../recording.ts';
import { errorIn, inputOf, outputIn, type Round, resultIn, type ToolCall } from './record.ts';

type Explain = (error: unknown) => string;

export function missingChunks(
  rounds: readonly Round[],
  shown: readonly UIMessageChunk[],
  withText: boolean,
  explain: Explain,
): UIMessageChunk[] {
  const steps: UIMessageChunk[][] = [[]];
  for (const chunk of shown) {
    if (chunk.type === 'start-step') steps.push([]);
    else if (!('preliminary' in chunk && chunk.preliminary)) steps.at(-1)?.push(chunk);
  }
  return rounds.flatMap(({ answer, calls }, at): UIMessageChunk[] => {
    const seen = new Set(steps[at]?.map(identityOf));
    const parts = answer?.parts ?? [];
    const delta = parts.map((part) => (part.type === 'text-delta' ? part.delta : '')).join('');
    const id = 'recorded';
    const text: UIMessageChunk[] = [
      { type: 'text-start', id },
      { type: 'text-delta', id, delta },
      { type: 'text-end', id },
    ];
    const unexplained = calls.filter(({ toolCallId }) => !seen.has(`tool-output-error ${toolCallId}`));
    const ofTools = [
      ...parts.flatMap(toolChunksOf),
      ...calls.flatMap(outputOf),
      ...unexplained.flatMap((call) => failureOf(call, explain)),
    ];
    return [
      ...(at < steps.length ? [] : [{ type: 'start-step' } as const]),
      ...(withText && delta !== '' && !seen.has('text-delta') ? text : []),
      ...ofTools.filter((chunk) => !seen.has(identityOf(chunk))),
    ];
  });
}

const identityOf = (chunk: UIMessageChunk): string =>
  'toolCallId' in chunk ? `${'input' in chunk ? 'call' : chunk.type} ${chunk.toolCallId}` : chunk.type;

function toolChunksOf(part: Part): UIMessageChunk[] {
  if (part.type === 'tool-result' && !part.isError && !part.preliminary)
    return [
      { type: 'tool-output-available', toolCallId: part.toolCallId, output: part.result, providerExecuted: true },
    ];
  if (part.type !== 'tool-call') return [];
  const { toolCallId, toolName, providerExecuted } = part;
  const written = inputOf(part.input);
  // Providers refuse a history in which the input of a call is not an object.
  const input = typeof written === 'object' ? written : {};
  return [{ type: 'tool-input-available', toolCallId, toolName, input, ...(providerExecuted && { providerExecuted }) }];
}

function outputOf(call: ToolCall): UIMessageChunk[] {
  const output = outputIn(call);
  return output === undefined ? [] : [{ type: 'tool-output-available', toolCallId: call.toolCallId, output }];
}

function failureOf(call: ToolCall, explain: Explain): UIMessageChunk[] {
  const error: unknown = errorIn({ outcome: call.reply ?? call.outcome }) ?? fieldOf(resultIn(call), 'thrown');
  return error === undefined
    ? []
    : [{ type: 'tool-output-error', toolCallId: call.toolCallId, errorText: explain(error) }];
}
