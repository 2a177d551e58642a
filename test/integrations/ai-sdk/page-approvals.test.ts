/** A durable loop that gets a page's answer to a tool's approval among its messages. */
import { generateText, isStepCount, jsonSchema, tool } from 'ai';
import { expect, it } from 'vitest';
import { durable } from '../../../src/ai-sdk.ts';
import type { Flow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { calls, says, scripted } from './scripted.ts';

const booking = () => ({
  model: scripted((turn) => (turn === 0 ? [...says('Found. '), ...calls(['book', {}])] : says('Booked.'))),
  tools: { book: tool({ inputSchema: jsonSchema({}), execute: () => 'done' }) },
  toolApproval: { book: 'user-approval' as const },
  stopWhen: isStepCount(5),
});

async function approvedInPage(how: string) {
  const settings = { ...booking(), ...(how === 'signed' && { experimental_toolApprovalSecret: 'x'.repeat(32) }) };
  const asked = await generateText({ ...settings, prompt: 'Go' });
  const { approvalId } = asked.content.find((part) => part.type === 'tool-approval-request')!;
  const reply = {
    role: 'tool' as const,
    content: [{ type: 'tool-approval-response' as const, approvalId, approved: true }],
  };
  const messages = [...asked.response.messages, reply];
  return { ...settings, messages };
}

it.each([
  ['signed', 'done'],
  ['unsigned', 'running'],
])('with a page’s %s approval, a durable loop is %s', async (how, state) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const settings = await approvedInPage(how);
  const trip = sim.nodes[0].workflows.define(
    'trip',
    async (flow) => (await generateText(durable(flow, settings))).text,
  );
  const run = await trip.start();
  for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
  expect((await run.status()).state).toBe(state);
});

it.each([
  ['approved', true, ['book', 'tool book', 'model']],
  ['denied', false, ['book', 'model']],
  ['open', undefined, ['book', 'tool book', 'model']],
])('finishes a run that asked again for a signed approval, with that question %s', async (_, decision, names) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const settings = await approvedInPage('signed');
  const define = (code: (flow: Flow) => Promise<unknown>) =>
    sim.nodes[0].workflows.define('trip', code, { replace: true });
  // Without the secret the loop always asks, and makes the calls that commit 40d65591 made with it.
  const { experimental_toolApprovalSecret: _secret, ...asking } = settings;
  const run = await define(async (flow) => {
    await generateText(durable(flow, asking));
    await flow.event('end');
  }).start();
  const waitsFor = async (kind: string) => {
    for await (const status of run.watch()) if (status.waitsFor[0]?.kind === kind) return;
  };
  await waitsFor('approval');
  if (decision !== undefined) await Promise.all([run.approve('book', decision), waitsFor('event')]);
  define(async (flow) => [(await generateText(durable(flow, settings))).text, await flow.event('end')]);
  await sim.advance(2_000);
  if (decision === undefined) await run.approve('book', true);
  await run.signal('end', 1);
  expect(await run.result()).toEqual(['Booked.', 1]);
  expect((await run.steps()).map(({ name }) => name)).toEqual([...names, 'end']);
});
