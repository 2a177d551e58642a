/** A model that asks for two sums, one after the other, and the tool for them. Both print their calls. */
import { AIMessage, type BaseMessage } from '@langchain/core/messages';
import { fakeModel } from '@langchain/core/testing';
import { tool } from '@langchain/core/tools';
import { z } from 'zod';

function answer(messages: BaseMessage[]): AIMessage {
  const sums = messages.filter(({ type }) => type === 'tool').map(({ text }) => Number(text));
  console.log(`model ${sums.length + 1}`);
  if (sums.length === 2) return new AIMessage(`${sums[1]}, after ${messages.length} messages`);
  const args = { a: sums[0] ?? 3, b: 4 + sums.length };
  return new AIMessage({ content: '', tool_calls: [{ id: `call ${sums.length}`, name: 'add', args }] });
}

export const model = fakeModel().respond(answer).respond(answer).respond(answer);

export const add = tool(
  async ({ a, b }) => {
    console.log(`add ${a} ${b}`);
    // The test kills the process here.
    if (process.env['STALL'] === '1' && b === 5) await new Promise(() => setInterval(() => {}, 1000));
    return String(a + b);
  },
  { name: 'add', description: 'Adds two numbers', schema: z.object({ a: z.number(), b: z.number() }) },
);
