/** Signals and approvals for a run's first id reach the rerun that has taken its place. */
import { expect, it, onTestFinished } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const ended = (state: string) => ({ code: 'NOT_PERMITTED', data: { id: 'order-17', reason: 'ended', state } });

async function failedOrder(options = {}) {
  const sim = await simulateMesh({ nodes: [{ logger: quiet }], skipIdle: true });
  onTestFinished(() => sim.stop());
  const { workflows } = sim.nodes[0];
  const warehouse = { isDown: true };
  const orders = workflows.define(
    'order',
    async (flow) => {
      await flow.step('reserve', () => {
        if (warehouse.isDown) throw new Error('503');
      });
      const paid = await flow.event('paid');
      await flow.approve('ship', 'Ship it?');
      return paid;
    },
    options,
  );
  const first = await orders.start(undefined, { id: 'order-17' });
  await expect(first.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
  return { sim, workflows, warehouse, first };
}

it('reaches the open rerun of a failed rerun, and nothing while none is open', async () => {
  const { sim, warehouse, first } = await failedOrder();
  await expect(first.signal('paid', 1)).rejects.toMatchObject(ended('failed'));
  const second = await first.rerun();
  await expect(second.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
  await expect(first.signal('paid', 2)).rejects.toMatchObject(ended('failed'));
  warehouse.isDown = false;
  const third = await second.rerun();
  await first.signal('paid', 3);
  await sim.advance(1_000);
  await expect(first.approve('other', true)).rejects.toMatchObject({ data: { id: third.id, open: ['ship'] } });
  await first.approve('ship', true);
  expect(await third.result()).toBe(3);
  await expect(first.signal('paid', 4)).rejects.toMatchObject(ended('failed'));
});

it('passes on no pause or cancellation', async () => {
  const { warehouse, first } = await failedOrder();
  warehouse.isDown = false;
  await first.rerun();
  await expect(first.pause()).rejects.toMatchObject(ended('failed'));
  await expect(first.cancel()).rejects.toMatchObject(ended('failed'));
});

it('leaves the place of a run that has succeeded empty', async () => {
  const { workflows } = await failedOrder();
  const twice = workflows.define('twice', async (flow) => flow.event('go'));
  const done = await twice.start();
  await done.signal('go', 1);
  await done.result();
  await done.rerun({ from: 1 });
  await expect(done.signal('go', 2)).rejects.toMatchObject({ data: { reason: 'ended', state: 'done' } });
});

it('reaches no stranger that has taken the id of a deleted rerun', async () => {
  const { workflows, first } = await failedOrder();
  const second = await first.rerun({ id: 'again' });
  await expect(second.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
  await second.delete();
  await workflows.start('nobody', null, { id: 'again' });
  await expect(first.signal('paid', 1)).rejects.toMatchObject(ended('failed'));
});

it('keeps the first id for as long as the rerun is open', async () => {
  const hour = 3_600_000;
  const { sim, warehouse, first } = await failedOrder({ keepMs: hour });
  warehouse.isDown = false;
  const second = await first.rerun();
  await sim.advance(5 * hour);
  await first.signal('paid', 80);
  await sim.advance(1_000);
  await first.approve('ship', true);
  expect(await second.result()).toBe(80);
  await sim.advance(2 * hour);
  await expect(first.status()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});
