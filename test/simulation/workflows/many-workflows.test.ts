/** Processes with more workflows than one command holds. */
import { expect, it, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../src/testing.ts';

const quiet = { logLevel: 'silent' } as const;
const defineAll = (mesh: Mesh, count: number, says = 'here') =>
  Array.from({ length: count }, (_, number) => mesh.workflows.define(`flow-${number}`, () => says));
const run = async (mesh: Mesh, name: string) => (await mesh.workflows.start(name)).result();

/** Resolves with the number of workflows that commands have announced during the work. */
async function announcedIn(work: () => Promise<unknown>): Promise<number> {
  using submit = vi.spyOn(CommandClient.prototype, 'submit');
  await work();
  const commands = submit.mock.calls.flatMap(([command]) => [command, ...((command['carry'] ?? []) as [])]);
  return commands.flatMap((command) => command['serves'] ?? []).length;
}

it('announces each workflow once, none while idle, and all again after a lost lease', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, quiet], validators: 1 });
  const [caller, host] = sim.nodes;
  const flows = defineAll(host, 500);
  expect(await announcedIn(() => sim.advance(5_000))).toBeLessThanOrEqual(600);
  expect(await caller.workflows.defined()).toHaveLength(500);
  expect(await caller.workflows.defined({ limit: 2 })).toEqual(['flow-0', 'flow-1']);
  expect(await announcedIn(() => sim.advance(20_000))).toBe(0);
  expect(await announcedIn(() => run(caller, 'flow-499').then(() => sim.advance(10_000)))).toBe(1);

  host.workflows.define('flow-400', () => 'new', { version: 2 });
  expect(await run(host, 'flow-400')).toBe('new');
  await flows[300]?.dispose();
  expect(await caller.workflows.defined()).not.toContain('flow-300');

  sim.partition([host]);
  await sim.advance(15_000);
  expect(await caller.workflows.defined()).toEqual([]);
  sim.heal();
  expect(await run(caller, 'flow-498')).toBe('here');
  await host.stop();
  await sim.advance(2_000);
  expect(await caller.workflows.defined()).toEqual([]);
});

it('shares the runs of a crowded workflow with a node that comes later', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, quiet], validators: 1 });
  const [first, second] = sim.nodes;
  const shared = Promise.withResolvers<void>();
  for (const node of sim.nodes) defineAll(node, 110);
  first.workflows.define('slow', (flow) => flow.step('work', () => shared.promise), { concurrency: 1 });
  const runs = await Promise.all([1, 2, 3].map(() => first.workflows.start('slow')));
  await sim.advance(3_000);
  second.workflows.define('slow', (flow) => flow.step('work', () => shared.resolve()));
  await sim.advance(5_000);
  for (const one of runs) expect((await one.status()).state).toBe('done');
});

it('works in a shard only for the workflows that it lacks, however many it has', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1 });
  const [office, eu] = sim.nodes;
  const kind = defineAgent({
    name: 'asker',
    home: 'spread',
    actions: { ask: ({ flow }, name: string) => flow.child(name) },
  });
  const agent = eu.agents.host(kind).get('ada');
  defineAll(eu, 2_010, 'eu');
  for (let number = 2_000; number < 2_120; number++) office.workflows.define(`flow-${number}`, () => 'office');
  await sim.advance(8_000);
  expect([await agent.ask('flow-2009'), await agent.ask('flow-2119')]).toEqual(['eu', 'office']);
});
