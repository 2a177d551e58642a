import { type AgentInputItem, type ModelRequest, setTracingDisabled, tool } from '@openai/agents';
import { assistantMessage, functionCall, modelResponder, ScriptedModel } from '@openai/agents/testing';
import * as z from 'zod';

// Or the SDK would send traces to OpenAI.
setTracingDisabled(true);

export const says = (text: string) => [assistantMessage(text)];
export const user = (content: string): AgentInputItem => ({ role: 'user', content });

let callIds = 0;
export const calls = (...called: [name: string, input?: Record<string, unknown> | string][]) =>
  called.map(([name, input = {}]) => functionCall(name, input, { callId: `call-${++callIds}` }));

/** What the tools have told the model so far. */
export const outputsIn = ({ input }: Pick<ModelRequest, 'input'>): unknown[] =>
  (input as AgentInputItem[]).flatMap((item) =>
    item.type === 'function_call_result' ? [(item.output as { text?: string }).text ?? item.output] : [],
  );

/** Answers with the outputs of the tools. */
export const sumsUp = modelResponder(({ request }) => says(outputsIn(request).join(', ')));

export const scripted = (...turns: Parameters<ScriptedModel['enqueue']>) => new ScriptedModel(turns);

export const toolOf = (name: string, execute: (...given: never[]) => unknown, options: object = {}) =>
  tool({ name, description: name, parameters: z.object({}), execute, ...options } as never);
