// These tests run their nodes in one process, on a simulated network and in virtual time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateMesh } from 'quorate/testing';
import { scriptedModel } from './scripted-model.ts';
import { hostTeam } from './team.ts';

const document = 'The ferry is late. There is fog.';

test('the review goes on when the node of a voter crashes', async (t) => {
  const sim = await simulateMesh({ nodes: 3 });
  t.after(() => sim.stop());
  const [first, second] = sim.nodes;
  const voting = Promise.withResolvers<void>();
  const stalls = scriptedModel(async () => {
    if (stalls.doGenerateCalls.length === 1) return; // It writes the summary, and then never answers again.
    voting.resolve();
    await new Promise(() => {});
  });

  const { id } = await (await hostTeam(first, stalls)).start(document);
  await voting.promise;
  sim.crash(first);

  const model = scriptedModel((ms) => sim.advance(ms));
  await hostTeam(second, model);
  const { price, votes } = await second.workflows.get<{ price: number; votes: unknown[] }>(id).result();
  assert.deepEqual([price, votes.length >= 2], [50, true]);
  assert.doesNotMatch(JSON.stringify(model.doGenerateCalls), /Summarize/); // Nobody paid for the summary twice.
});

test('ten documents are reviewed at once, however slow the model is', async (t) => {
  const sim = await simulateMesh({ nodes: 1 });
  t.after(() => sim.stop());
  const model = scriptedModel(() => sim.advance(20_000));
  const review = await hostTeam(sim.nodes[0], model);

  const runs = await Promise.all(Array.from({ length: 10 }, () => review.start(document)));
  await Promise.all(runs.map((run) => run.result()));

  assert.equal(JSON.stringify(model.doGenerateCalls).match(/Summarize/g)?.length, 10);
});

test('the work goes round, and the team learns to avoid a temperature at which it rambles', async (t) => {
  const sim = await simulateMesh({ nodes: 1 });
  t.after(() => sim.stop());
  const review = await hostTeam(
    sim.nodes[0],
    scriptedModel((ms) => sim.advance(ms)),
  );
  const temperature = sim.nodes[0].variables.get('temperature');
  await temperature?.coordinate({ value: 1.8 });

  const authors = new Set<string>();
  for (let round = 0; round < 30; round++) authors.add((await (await review.start(document)).result()).author);

  assert.equal(authors.size, 3);
  assert.ok(Number(temperature?.value) <= 0.8, `The temperature is still ${temperature?.value}.`);
});
