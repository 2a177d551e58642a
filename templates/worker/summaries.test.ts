// This test runs three nodes in one process, on a simulated network and in virtual time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateMesh } from 'quorate/testing';
import { scriptedModel } from './scripted-model.ts';
import { summaries, work } from './summaries.ts';

test('another worker finishes the task of one that crashes', async (t) => {
  const sim = await simulateMesh({ nodes: 3 });
  t.after(() => sim.stop());
  const [first, second, third] = sim.nodes;
  const model = scriptedModel((ms) => sim.advance(ms));
  const queue = summaries(third);

  void work(first, model);
  await queue.add({ key: 'ferry', input: 'The ferry is late. There is fog.' });
  await sim.advance(1_000);
  assert.equal((await queue.get('ferry'))?.state, 'running');
  sim.crash(first);

  void work(second, model);
  assert.equal(await queue.result('ferry'), 'The ferry is late.');
});
