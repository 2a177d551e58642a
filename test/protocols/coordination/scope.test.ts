/** A list of a zone is filtered before it is cut to its limit, however much lies outside the zone. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';

const inZone = { scope: 'zone' } as const;
/** Names of the whole mesh and of other zones, which sort before and after those of the zone. */
const elsewhere = (count: number) =>
  Array.from({ length: count }, (_, n) => `${['a', 'zone/shop', 'zone/shop-2/', 'zone/shops/'][n % 4]}${n}`);
const own = (count: number) => Array.from({ length: count }, (_, n) => `zone/shop/${1_000 + n}`);

let mesh: Mesh;
beforeEach(async () => {
  mesh = await createMesh({ zone: 'shop' });
});
afterEach(() => mesh.stop());

async function ask(queue: string, key: string) {
  const tasks = mesh.coordination.tasks(queue);
  await tasks.add({ key, input: 1 });
  const task = await tasks.take();
  task?.askHuman(`${key}?`).catch(() => undefined); // Rejects when the mesh stops.
  await expect.poll(async () => (await tasks.get(key))?.state, { interval: 1 }).toBe('asking');
}

it('openQuestions finds the oldest 64 of the zone behind 64 older ones', async () => {
  await ask('zone/shop/b', 'first');
  const [first] = await mesh.coordination.openQuestions(inZone);
  for (const queue of elsewhere(64)) await ask(queue, 'other');
  const keys = Array.from({ length: 70 }, (_, n) => `k${n}`);
  for (const [n, key] of keys.entries()) await ask(`zone/shop/${n % 2 === 0 ? 'b' : 'a'}`, key);
  const found = await mesh.coordination.openQuestions(inZone);
  expect(found.map(({ key }) => key)).toEqual(['first', ...keys.slice(0, 63)]);
  expect(found[0]).toStrictEqual(first);
  expect((await mesh.coordination.openQuestions()).map(({ key }) => key)).toEqual([
    'first',
    ...Array(63).fill('other'),
  ]);
});

it('held counts only the names of the zone against its limit', async () => {
  const names = ['zone/shop/', ...own(150)];
  for (const name of [...elsewhere(200), ...names]) await mesh.coordination.lock(name);
  const held = async (limit?: number) => (await mesh.coordination.held({ ...inZone, limit })).map(({ name }) => name);
  expect(await held()).toEqual(names.slice(0, 100));
  expect(await held(1_000)).toEqual(names);
});

it('openProposals counts only the proposals of the zone against its limit', async () => {
  await mesh.registry.register('voter', () => undefined);
  for (const id of [...elsewhere(8), ...own(3)]) {
    // Rejects when the mesh stops.
    mesh.coordination.propose({ id, proposal: 1, participants: ['voter'], deadlineMs: 600_000 }).catch(() => undefined);
  }
  await expect.poll(() => mesh.coordination.openProposals()).toHaveLength(11);
  expect((await mesh.coordination.openProposals({ ...inZone, limit: 2 })).map(({ id }) => id)).toEqual(own(2));
});

it('queues lists all queues of the zone, over several pages', async () => {
  for (const queue of [...elsewhere(200), ...own(150)]) await mesh.coordination.tasks(queue).add({ input: 1 });
  expect((await mesh.coordination.queues(inZone)).map(({ queue }) => queue)).toEqual(own(150));
});

it('openAuctions lists only the auctions of the zone', async () => {
  for (const id of [...elsewhere(8), ...own(3)]) {
    await mesh.coordination.auction({ id, resource: 1, mechanism: 'english', bidMs: 600_000 });
  }
  expect((await mesh.coordination.openAuctions(inZone)).map(({ id }) => id)).toEqual(own(3));
});
