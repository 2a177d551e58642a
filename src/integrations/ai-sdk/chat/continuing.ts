/**
 * Has the SDK's loop take a turn's record as it is. Today's tools, schemas, approvals and stop conditions decide only
 * about what has not happened yet. The record passes through the loop, and not around it, so that `stopWhen`, `onEnd`
 * and the total usage are those of the whole turn.
 */

import { isDeepStrictEqual } from 'node:util';
import { asSchema, jsonSchema, NoSuchToolError, type Tool, type ToolSet } from 'ai';
import { nextSlice } from '../../../base/run-scope.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { boundCopy } from '../../wrappers.ts';
import type { Decide } from '../approvals.ts';
import { Turns, toolSteps } from '../tool-steps.ts';
import type { Round, ToolCall } from './record.ts';
import type { TurnSteps } from './turn-steps.ts';
import type { ChatSettings } from './types.ts';

type Settings = Pick<ChatSettings, 'prepareStep' | 'toolApproval' | 'stopWhen' | 'activeTools'>;

/** About the processor time in which the SDK passes through a recorded round. Milliseconds. */
const roundCostMs = 1;

/** `settings` are those of `durableTurn`, whose `tools` may be changed. */
export function continuing<Given extends Settings & { tools: ToolSet }>(steps: TurnSteps, settings: Given): Given {
  if (!steps.isBehind && steps.round.calls.every(({ step }) => step === undefined)) return settings;
  const tools = settings.tools as Record<string, Tool>;
  const replaced = new Map<string, Tool | undefined>();
  function admit(round: Round | undefined): void {
    const ended = round?.calls.filter(({ outcome }) => outcome !== undefined) ?? [];
    for (const [name, calls] of Map.groupBy(ended, ({ toolName }) => toolName)) {
      replaced.set(name, tools[name]);
      tools[name] = accepting(calls, tools[name]?.execute ? tools[name] : placeholder(steps, name));
    }
  }
  function restore(): void {
    for (const [name, tool] of replaced) {
      if (tool === undefined) delete tools[name];
      else tools[name] = tool;
    }
    replaced.clear();
  }
  admit(steps.round);
  let shouldStop = false;
  const toolApproval: Decide = async (asked) => {
    const status = await (settings.toolApproval as Decide)(asked);
    const type = fieldOf(status, 'type');
    const call = steps.round.calls.find(({ toolCallId }) => toolCallId === asked.toolCall.toolCallId);
    const isTooLate =
      type === 'denied' ? call?.outcome !== undefined : type === 'user-approval' && (steps.isBehind || call?.step);
    return isTooLate ? 'not-applicable' : status;
  };
  const changed: Settings = {
    toolApproval,
    async prepareStep(step) {
      restore();
      const prepared = await settings.prepareStep?.(step);
      if (!steps.isBehind) return prepared;
      // Recorded rounds wait for no I/O, so a long turn would hold up its node's votes and leases.
      await nextSlice(roundCostMs);
      admit(steps.nextRound);
      const active = prepared?.activeTools ?? settings.activeTools;
      return { ...prepared, toolChoice: 'auto', ...(active && { activeTools: [...active, ...replaced.keys()] }) };
    },
    async stopWhen(sofar) {
      const verdicts = await Promise.all([settings.stopWhen ?? []].flat().map((condition) => condition(sofar)));
      // A count of steps that the record has passed would never be met again.
      shouldStop ||= verdicts.some(Boolean);
      return shouldStop && !steps.isBehind;
    },
  };
  return { ...settings, ...changed };
}

/** Returns the tool with a schema that also takes the inputs of these calls. */
function accepting(calls: readonly ToolCall[], tool: Tool): Tool {
  const schema = asSchema(tool.inputSchema);
  const inputSchema = jsonSchema(() => schema.jsonSchema, {
    async validate(value) {
      const call = calls.find(({ written }) => isDeepStrictEqual(written, value));
      if (call !== undefined) return { success: true, value: call.input ?? value };
      return (await schema.validate?.(value)) ?? { success: true, value };
    },
  });
  return boundCopy(tool, { inputSchema, execute: tool.execute });
}

/** Replaces a tool that is gone. Its steps return what was recorded, and fail otherwise. */
const placeholder = (steps: TurnSteps, toolName: string): Tool =>
  toolSteps(steps, new Turns(), toolName, {
    inputSchema: jsonSchema({}),
    execute: () => Promise.reject(new NoSuchToolError({ toolName })),
  });
