/** Counters in the documents of real nodes. `test/crdt/documents/counters` has the merge rule itself. */
import { expect, it } from 'vitest';
import { foldAfter } from '../../src/crdt/documents/counters/checkpoint.ts';
import { rootName } from '../../src/crdt/documents/counters/totals.ts';
import type { Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

async function sell(mesh: Mesh): Promise<void> {
  await using stock = await mesh.documents.open('stock');
  stock.getCounter('tea').add(-1);
  await stock.saved();
}

/** The value, and the number of sheets and checkpoints. */
async function look(mesh: Mesh): Promise<[number, number]> {
  await using stock = await mesh.documents.open('stock');
  await stock.synced();
  return [stock.getCounter('tea').value, stock.getArray(rootName).length];
}

it('needs a sheet for each document that is open at the same time, and none for each open', async () => {
  await using sim = await simulateMesh({ nodes: [{}] });
  const [till] = sim.nodes;
  for (let round = 0; round < 20; round++) await Promise.all([sell(till), sell(till)]);
  const [value, parts] = await look(till);
  expect(value).toBe(-40);
  expect(parts).toBeLessThanOrEqual(4);
});

it('keeps its size through crashes and restarts', async () => {
  await using sim = await simulateMesh({ nodes: [{}] });
  let [till] = sim.nodes;
  for (let start = 0; start < foldAfter + 5; start++) {
    await sell(till);
    if (start % 2 === 0) await sim.crash(till);
    till = await sim.restart(till);
  }
  expect(await look(till)).toEqual([-foldAfter - 5, foldAfter + 2]);
});

it('counts each add once when a node forgets its copy and goes on offline', async () => {
  await using sim = await simulateMesh({ nodes: [{}, {}] });
  const [office, till] = sim.nodes;
  await using stock = await office.documents.open('stock');
  stock.getCounter('tea').add(100);
  await sell(till);
  expect((await look(till))[0]).toBe(99);
  sim.partition([till]);
  await till.documents.forget('stock');
  for (let sale = 0; sale < 2 * foldAfter; sale++) await sell(till);
  sim.heal();
  await sim.advance(60_000);
  expect([(await look(till))[0], stock.getCounter('tea').value]).toEqual([99 - 2 * foldAfter, 99 - 2 * foldAfter]);
});
