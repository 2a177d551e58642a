/** A schedule is in the root, and the queue of a zone in that zone's home. */
import { expect, it } from 'vitest';
import { type ScheduleDefinition, tickOf } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

async function shopWithSchedule(terms: Partial<ScheduleDefinition> = {}) {
  const sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  await sim.advance(5_000);
  const definition = { everyMs: 60_000, queue: 'zone/shop/count', input: 'tea', ...terms };
  await sim.nodes[0].schedules.set('stock', definition as ScheduleDefinition);
  const queue = sim.nodes[1].coordination.tasks('count', { scope: 'zone' });
  return {
    sim,
    queue,
    states: async () => (await Array.fromAsync(queue.list())).map(({ state }) => state).sort(),
    tick: async (id: string) => (await sim.nodes[0].schedules.get('stock'))?.recent.find((tick) => tick.id === id),
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

it('starts its task in the home at once, with its terms, and shows the outcome', async () => {
  await using shop = await shopWithSchedule({ attempts: 1, priority: 3, group: 'shelf' });
  const id = await shop.sim.nodes[1].schedules.trigger('stock');
  const task = await shop.queue.take({ timeoutMs: 500 });
  expect(await shop.queue.get(id)).toMatchObject({ input: 'tea', priority: 3, group: 'shelf' });
  await task?.fail(new Error('no scanner'));
  await shop.sim.advance(500);
  expect(await shop.tick(id)).toMatchObject({ state: 'failed', error: expect.stringContaining('no scanner') });
});

it('keeps one tick through a cut and restarts of the office, and skips the others until it is done', async () => {
  await using shop = await shopWithSchedule({ attempts: 1 });
  const { sim, queue } = shop;
  sim.partition([sim.nodes[1]]);
  await sim.advance(200_000);
  sim.heal();
  const task = await queue.take({ timeoutMs: 60_000 });
  expect(tickOf(task?.key)?.schedule).toBe('stock');
  await sim.restart(sim.nodes[0]);
  await sim.advance(30_000);
  sim.crash(sim.nodes[0]);
  await sim.restart(sim.nodes[0]);
  await sim.advance(120_000);
  expect(await shop.states()).toEqual(['running']);
  await task?.finish();
  await sim.advance(70_000);
  expect(await shop.states()).toEqual(['done', 'ready']);
});

it("cancels the task in the home with overlap: 'cancel'", async () => {
  await using shop = await shopWithSchedule({ overlap: 'cancel' });
  const task = await shop.queue.take({ timeoutMs: 70_000 });
  await shop.sim.advance(80_000);
  expect([task?.signal.aborted, await shop.states()]).toEqual([true, ['cancelled', 'ready']]);
});
