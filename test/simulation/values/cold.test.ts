/** Validators leave unused values to an archive, which may fail. */
import { expect, onTestFinished, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { GroupValidators } from '../../../src/protocols/store/group/group-validators.ts';
import { statusOf } from '../../../src/protocols/store/group/status.ts';
import { FakeArchive } from '../../protocols/store/values/fake-archive.ts';
import { joined, noise } from '../../protocols/store/values/samples.ts';
import { mapAt, Scene } from './scene.ts';

const value = noise(100_000, 1);
const [none, each] = [
  [0, 0, 0],
  [1, 1, 1],
];

async function start(coldAfterMs = 5_000) {
  const archive = Object.assign(new FakeArchive(), { coldAfterMs });
  const scene = new Scene({ seed: 1, validators: 3 });
  onTestFinished(() => {
    archive[Symbol.dispose]();
    scene[Symbol.dispose]();
  });
  const { world } = scene;
  const ids = (await scene.start()) as [NodeId, NodeId, NodeId];
  await world.settled(scene.write('k', value));
  await world.run(7_000);
  const copies = async (of = value) => (await Promise.all(ids.map((id) => scene.has(id, of)))).filter(Boolean).length;
  const all = (what: 'missing' | 'lost' | 'coldBytes') =>
    ids.map((id) => scene.node(id).ordering.validator?.values[what]);
  const restartAll = async () => {
    for (const id of ids) {
      world.crash(scene.node(id).network);
      await scene.restarting(Promise.resolve());
    }
    await world.run(10_000);
  };
  return { archive, scene, world, ids, copies, all, restartAll };
}

test('an unused value leaves the disks, is fetched once, stays while it is read, and leaves no trace', async () => {
  const { archive, scene, world, ids, copies, all } = await start();
  expect(ids.map((id) => scene.diskOf(id).files.values.names('', 9).length)).toEqual([2, 2, 2]);
  expect(all('missing')).toEqual(none);
  for (const bytes of all('coldBytes')) expect(bytes).toBeCloseTo(value.length, -2);
  for (let turn = 0; turn < 4; turn++) {
    await world.settled(Promise.all([scene.read('k'), scene.read('k')]), 200);
    await world.run(3_000);
  }
  expect([archive.fetches, await copies()]).toEqual([1, 1]);
  await world.run(4_000);
  expect(await copies()).toBe(0);
  await world.settled(scene.read('k', scene.node(ids[0])), 200);
  await world.settled(scene.delete('k'));
  await scene.finish();
});

test('a cold value wakes beside a warm one with which it shares lists', async () => {
  const { scene, world } = await start();
  await world.settled(scene.write('old', noise(900_000)));
  await world.run(7_000);
  await world.settled(scene.write('new', joined(noise(800_000), noise(100_000, 3))));
  await world.settled(scene.read('old'), 1_000);
});

test.each([0, 1, 2] as const)('validator %i hangs, and a cold value is still read', async (index) => {
  const { scene, world, ids } = await start();
  world.pause(scene.node(ids[index]).network);
  await world.settled(mapAt(scene.client).set('small', Uint8Array.of(1)));
  await world.settled(scene.read('k'), 3_000);
});

test.each([
  ['down', 200],
  ['hanging', 10_000],
] as const)('with a store that is %s, a read fails and a write works', async (state, ms) => {
  const { archive, scene, world, all } = await start();
  archive.state = state;
  await expect(world.settled(mapAt(scene.client).get('k'), ms)).rejects.toMatchObject({ code: 'ARCHIVE_UNAVAILABLE' });
  expect(all('missing')).toEqual(none);
  await world.settled(scene.write('again', value), 500);
  await world.run(20_000);
  await world.settled(scene.read('k'), 200);
});

test.each(['up', 'down'] as const)(
  'restarts and a new validator copy and miss nothing cold: store %s',
  async (state) => {
    const { archive, scene, world, ids, copies, all, restartAll } = await start();
    Object.assign(archive, { state, isLogRead: state === 'up' });
    await restartAll();
    expect(all('missing')).toEqual(none);
    world.crash(scene.node(ids[2]).network);
    const validators = new GroupValidators(scene.node(ids[0]).ordering, String);
    await world.settled(validators.replace(ids[2], scene.client.id), 60_000);
    await world.until(() => scene.client.ordering.validator !== undefined, 60_000);
    await world.run(2_000);
    expect([scene.missingAt(scene.client.id), archive.fetches, await copies()]).toEqual([0, 0, 0]);
    Object.assign(archive, { state: 'up', isLogRead: true });
    await world.settled(scene.read('k'));
  },
);

test('empty disks find their values in the archive', async () => {
  const { archive, scene, world, ids, all, restartAll } = await start();
  for (const { values } of ids.map((id) => scene.diskOf(id).files))
    for (const name of values.names('', 9)) values.delete(name);
  await restartAll();
  expect([all('missing'), archive.fetches]).toEqual([none, 0]);
  await world.settled(scene.read('k'));
});

test('coldAfterMs of Infinity brings everything back, as soon as the store works', async () => {
  const { archive, scene, all, restartAll } = await start();
  Object.assign(archive, { state: 'down', coldAfterMs: Number.POSITIVE_INFINITY });
  await restartAll();
  expect([all('missing'), all('lost')]).toEqual([each, none]);
  archive.state = 'up';
  await scene.finish();
});

test.each(['data', 'list'] as const)('damage on all disks is repaired from the archive: %s', async (harm) => {
  const { scene, ids } = await start(3_600_000);
  for (const id of ids) scene.damageOne(id, value, harm);
  await scene.finish();
});

test.each(['deleted', 'changed', 'no option'])('a cold value counts as lost: %s', async (how) => {
  const { archive, scene, world, ids, all, restartAll } = await start();
  if (how === 'deleted') archive.chunks.clear();
  else if (how === 'changed') {
    for (const [hash, chunk] of archive.chunks)
      if (chunk[0] === 0) archive.chunks.set(hash, chunk.with(1, chunk[1]! ^ 1));
    await expect(world.settled(mapAt(scene.client).get('k'), 60_000)).rejects.toMatchObject({
      data: { reason: 'value-unavailable' },
    });
  } else {
    archive[Symbol.dispose]();
    await restartAll();
    for (const node of [scene.client, scene.node(ids[0])]) {
      const failure = { code: 'ARCHIVE_UNAVAILABLE', message: expect.stringContaining('--archive') };
      await expect(world.settled(mapAt(node).get('k'), 200)).rejects.toMatchObject(failure);
    }
    expect(statusOf(scene.node(ids[2]).ordering, false).strandedValues).toBe(1);
  }
  await world.run(70_000);
  expect([all('lost'), all('coldBytes')]).toEqual([each, none]);
  await world.settled(scene.write('k', value));
  await world.run(40_000);
  expect(all('missing')).toEqual(none);
});

test('a value that the store does not vouch for stays', async () => {
  const { archive, world, copies } = await start(10_000);
  archive.chunks.clear();
  await world.run(30_000);
  expect(await copies()).toBe(3);
});

test('a released value waits for the archive for eight minutes, and others do not', async () => {
  const { archive, scene, world, copies } = await start(3_600_000);
  const other = noise(50_000, 2);
  archive.awaits = ({ bytes }) => bytes > value.length;
  await world.settled(scene.write('k', other));
  await world.settled(scene.delete('k'));
  await world.run(470_000);
  expect([await copies(), await copies(other)]).toEqual([3, 0]);
  await world.run(15_000);
  expect(await copies()).toBe(0);
});
