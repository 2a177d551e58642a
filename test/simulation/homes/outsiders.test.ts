/** Which node runs the child of an agent in a home. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it("another node runs a shard's children only while the shard lacks their code, and never those of a zone", async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1 });
  const [office, eu] = sim.nodes;
  const host = (home: 'byKey' | 'spread') =>
    eu.agents.host(defineAgent({ name: `of-${home}`, home, actions: { where: ({ flow }) => flow.child('where') } }));
  const spread = host('spread').get('ada');
  const resident = host('byKey').get('eu/bo');
  office.workflows.define('where', () => 'office');
  await sim.advance(8_000);
  const waiting = await resident.where.start();
  expect([await spread.where(), await office.homes.of(spread.id)]).toEqual(['office', 'eu']);
  await sim.advance(10_000);
  expect((await waiting.status()).delay).toMatchObject({ needsRepair: true, message: expect.stringContaining("'eu'") });

  const own = eu.workflows.define('where', () => 'eu');
  expect(await waiting.result()).toBe('eu');
  await sim.advance(5_000);
  const places = Array.from({ length: 10 }, (_, key) => office.agents.get('of-spread', `${key}`)['where']?.());
  expect(new Set(await Promise.all(places))).toEqual(new Set(['eu']));

  await own.dispose();
  expect(await spread.where()).toBe('office');
});
