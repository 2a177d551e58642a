/** One validator's disk decays or fills up, and deleted rows give theirs back. Nobody reads what is damaged. */
import { expect, test, vi } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { ofStorage } from '../../../src/node/health/storage.ts';
import { GroupValidators } from '../../../src/protocols/store/group/group-validators.ts';
import { statusOf } from '../../../src/protocols/store/group/status.ts';
import { coordinationParameters } from '../../../src/protocols/store/machine/limits.ts';
import { hashOf } from '../../../src/storage/chunk-store.ts';
import { noise } from '../../protocols/store/values/samples.ts';
import { mapAt, Scene } from './scene.ts';

type Three = [NodeId, NodeId, NodeId];
const value = noise(100_000, 1);
const harms = ['data', 'list', 'lost chunk', 'lost count'] as const;

/** The first scrub is over, and the next is far off. */
async function withValue(scene: Scene): Promise<Three> {
  const ids = await scene.start();
  await scene.world.settled(scene.write('k', value));
  await scene.world.run(2_000);
  return ids as Three;
}

function findings(scene: Scene, id: NodeId): string[] {
  const { ordering, network } = scene.node(id);
  const all = ofStorage(statusOf(ordering, false), network.clock.wallNow(), String);
  return Array.from(all, ({ check, level }) => `${check} ${level}`);
}

async function remove(scene: Scene, stays: NodeId, ...leaving: NodeId[]): Promise<void> {
  for (const id of leaving) {
    await scene.world.settled(new GroupValidators(scene.node(stays).ordering, String).remove(id), 60_000);
    await scene.world.until(
      () => scene.node(stays).ordering.validator?.group.validators.includes(id) === false,
      60_000,
    );
  }
  for (const id of leaving) scene.world.crash(scene.node(id).network);
}

test.each(harms)('the scrub finds and repairs damage on all disks at once, and health tells: %s', async (harm) => {
  using scene = new Scene({ seed: 1, validators: 3 });
  const [a, b, c] = await withValue(scene);
  // Only the first disk has these two chunks, so it must not discard what is sound.
  for (const id of [b, c]) scene.damageOne(id, value, 'data', 1);
  for (const id of [b, c]) scene.damageOne(id, value, 'lost chunk', 2);
  scene.damageOne(a, value, harm, harm === 'lost count' ? 1 : 0);
  await scene.world.run(80_000);
  for (const id of [a, b, c])
    expect([await scene.has(id, value), findings(scene, id)]).toEqual([true, ['damage warn']]);
  await scene.finish();
  expect(scene.diskOf(a).files.values.names('', 3)).toEqual([]);
});

test('a value that no validator can repair fails health, until it is written again', async () => {
  using scene = new Scene({ seed: 2, validators: 3 });
  const ids = await withValue(scene);
  for (const id of ids) scene.damageOne(id, value, 'data');
  await scene.world.run(70_000);
  expect(ids.map((id) => findings(scene, id))).toEqual(ids.map(() => ['values fail', 'damage warn']));
  await scene.world.settled(scene.write('k', value));
  await scene.world.run(1_000);
  expect(ids.map((id) => findings(scene, id))).toEqual(ids.map(() => ['damage warn']));
});

test('a write that shares a damaged chunk is acknowledged only with a sound one', async () => {
  using scene = new Scene({ seed: 3, validators: 1 });
  const [id] = await withValue(scene);
  for (const again of [value, value.subarray(0, 90_000).slice()]) {
    scene.damageOne(id, value, 'data', 2);
    await scene.world.settled(scene.write('other', again));
    expect(await scene.has(id, again)).toBe(true);
  }
});

test.each(harms)('the sound validators leave only after the last one has repaired its value: %s', async (harm) => {
  using scene = new Scene({ seed: 4, validators: 3 });
  const [a, b, c] = await withValue(scene);
  scene.damageOne(a, value, harm);
  await remove(scene, a, c, b);
  expect(await scene.has(a, value)).toBe(true);
  await scene.world.settled(scene.read('k'));
});

test('they leave only after it has repaired its rows, too', async () => {
  using scene = new Scene({ seed: 5, validators: 3 });
  const [a, b, c] = (await scene.start()) as Three;
  const marked = noise(20_000, 7);
  await scene.world.settled(mapAt(scene.client).set('a', marked));
  for (let key = 0; key < 12; key++)
    await scene.world.settled(mapAt(scene.client).set(`k${key}`, noise(20_000, key + 8)));
  await scene.world.run(30_000);
  const { files } = scene.diskOf(a);
  const hasMark = (name: string) => Buffer.from(files.rows.get(name)!).includes(Buffer.from(marked.subarray(0, 32)));
  const pages = files.rows.names('', 1_000).filter(hasMark);
  for (const name of pages) files.rows.put(name, Uint8Array.of(0));
  await remove(scene, a, c, b);
  expect(pages.map((name) => hashOf(files.rows.get(name)!))).toEqual(pages);
  expect(pages).toHaveLength(1);
});

test('the scrub reads about 4 MiB a second', async () => {
  using scene = new Scene({ seed: 6, validators: 1 });
  const [id] = (await scene.start()) as Three;
  await scene.world.settled(mapAt(scene.client).set('k', noise(3_000_000)));
  await scene.world.run(1_000);
  const reads = vi.spyOn(scene.diskOf(id).files.values, 'get');
  await scene.world.until(() => reads.mock.calls.length > 0, 70_000);
  await scene.world.run(300);
  const bytes = () => reads.mock.results.reduce((sum, { value: read }) => sum + (read?.length ?? 0), 0);
  expect(bytes()).toBeLessThan(1_600_000);
  await scene.world.run(1_000);
  expect(bytes()).toBeGreaterThan(3_000_000);
});

test.each([1, 3])('deleted rows give their space back in an idle group of %i, which then orders nothing', async (n) => {
  using scene = new Scene({ seed: 7, validators: n });
  Object.assign(coordinationParameters, { checkpointInterval: 32, window: 64 });
  const { world } = scene;
  const ids = await scene.start();
  const [map, keys] = [mapAt(scene.client), Array.from({ length: 100 }, (_, key) => key)];
  const executed = () => scene.node(ids[0]!).ordering.validator!.replica.status().executed;
  await world.settled(Promise.all(keys.map((key) => map.set(`k${key}`, noise(25_000, key + 1)))));
  while (executed() % 32 !== 1) await world.settled(map.set('small', Uint8Array.of(1)));
  await world.settled(Promise.all(keys.map((key) => map.delete(`k${key}`))));
  const largest = () => Math.max(...ids.map((id) => scene.diskOf(id).files.rows.bytes));
  // A lone validator answers before the pages of its checkpoint have reached the disk.
  await world.until(() => largest() > 1_500_000, 100);
  expect(largest()).toBeGreaterThan(1_500_000);
  await world.run(12_000);
  expect(largest()).toBeLessThan(50_000);
  const before = executed();
  await world.run(60_000);
  expect(executed()).toBe(before);
});
