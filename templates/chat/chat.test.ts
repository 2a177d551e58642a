// These tests run three nodes in one process, on a simulated network and in virtual time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isTextUIPart, isToolUIPart } from 'ai';
import { simulateMesh } from 'quorate/testing';
import { hostChats, tokenFor } from './chat.ts';
import { agency } from './planner.ts';
import { scriptedModel, story } from './scripted-model.ts';

test('another node finishes the answer of one that crashes', async (t) => {
  const sim = await simulateMesh({ nodes: 3, replay: true });
  t.after(() => sim.stop());
  const [first, second] = sim.nodes;
  const model = scriptedModel((ms) => sim.advance(ms));

  const turn = await hostChats(first, model).send('ada/1', 'Tell me a story');
  await sim.advance(1_000); // The story takes more than four seconds.
  sim.crash(first);

  const chats = hostChats(second, model);
  await second.workflows.get(turn.id).result();
  const parts = (await chats.messages('ada/1')).flatMap((message) => message.parts);
  const texts = parts.filter(isTextUIPart).map((part) => part.text);
  assert.deepEqual(texts, ['Tell me a story', story]);
});

test('a booking waits for its approval', async (t) => {
  const sim = await simulateMesh({ nodes: 3, replay: true });
  t.after(() => sim.stop());
  const [mesh] = sim.nodes;
  const model = scriptedModel((ms) => sim.advance(ms));
  const chats = hostChats(mesh, model);

  const turn = await chats.send('ada/1', 'Book a room in Rome');
  await turn.result();
  const [, answer] = await chats.messages('ada/1');
  assert.equal(answer?.parts.find(isToolUIPart)?.state, 'approval-requested');
});

test('the planner asks before it reserves, and the answer heeds a message that came meanwhile', async (t) => {
  const sim = await simulateMesh({ nodes: 3, replay: true });
  t.after(() => sim.stop());
  t.mock.method(agency, 'ask', () => sim.advance(2_500));
  const model = scriptedModel((ms) => sim.advance(ms));
  const chats = hostChats(sim.nodes[0], model);

  await chats.send('ada/1', 'Plan a trip to Rome');
  await sim.advance(10_000);
  const wish = await chats.send('ada/1', 'No museums');
  const [planning] = await chats.subAgents('ada/1');
  assert.ok(await chats.approve('ada/1', planning!.approvals[0]!.id, true));
  await wish.result();
  const answer = (await chats.messages('ada/1')).at(-1);
  assert.match(answer!.parts.find(isTextUIPart)!.text, /is reserved.*No museums/);
});

test("a token opens only its user's chats", async (t) => {
  const sim = await simulateMesh({ nodes: 3 });
  t.after(() => sim.stop());
  const [first, second] = sim.nodes;

  const ada = await second.access.verify(await tokenFor(first, 'ada'));
  assert.ok(ada.may({ verb: 'read', resource: 'agents', name: 'chat/ada/1' }));
  assert.ok(!ada.may({ verb: 'read', resource: 'agents', name: 'chat/adam/1' }));
});
