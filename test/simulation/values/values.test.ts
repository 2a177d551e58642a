import { expect, test, vi } from 'vitest';
import { encodeLarge } from '../../../src/base/encoding/codec.ts';
import { encodeReference } from '../../../src/base/encoding/value-reference.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { GroupValidators } from '../../../src/protocols/store/group/group-validators.ts';
import { statusOf } from '../../../src/protocols/store/group/status.ts';
import { clientOf } from '../../protocols/store/group/group-world.ts';
import { cutNow, joined, noise } from '../../protocols/store/values/samples.ts';
import { seeds, size } from '../seeds.ts';
import { mapAt, Scene } from './scene.ts';

type Three = [NodeId, NodeId, NodeId];
const [a, b] = [noise(200_000, 1), noise(200_000, 2)];

test.each(seeds(10))(
  'values survive crashes, loss, damage and a peer that serves wrong chunks, seed %i',
  async (seed) => {
    const hasLiar = seed % 2 === 1;
    using scene = new Scene({ seed, validators: hasLiar ? 4 : 3, f: hasLiar ? 1 : 0, loss: 0.01 });
    const { rng } = scene;
    const ids = await scene.start();
    // One validator is faulty, in one way or the other. Any may crash.
    const faulty = ids[rng.below(ids.length)] as NodeId;
    if (hasLiar) scene.liars.set(faulty, 0);
    // The gaps are drawn, so that every seed crashes, however few writes it makes.
    let [crashes, writesLeft] = [0, rng.below(20)];
    scene.crashesAt = (id) => {
      if (!ids.includes(id) || writesLeft-- > 0) return false;
      [crashes, writesLeft] = [crashes + 1, rng.below(80)];
      return true;
    };
    const work = async (key: string) => {
      for (let round = 0; round < size(8, 25); round++) {
        const before = scene.model.get(key) ?? noise(40_000, rng.below(3));
        const kind = rng.below(8);
        if (kind === 0) await scene.delete(key);
        else
          await scene.write(
            key,
            kind < 4 ? noise(40_000 + 30_000 * kind, rng.below(3)) : joined(before, rng.bytes(1_000)),
          );
        await scene.read(key);
        if (!hasLiar && rng.below(15) === 0) scene.damage(faulty);
      }
    };
    await scene.restarting(Promise.all(['x', 'y', 'z'].map(work)));
    expect(crashes).toBeGreaterThan(0);
    await scene.finish();
  },
);

test('saving 2 MB again with 1 KB more sends and stores under 100,000 bytes in all', async () => {
  using scene = new Scene({ seed: 1, validators: 3 });
  const ids = await scene.start();
  const value = noise(2_000_000);
  await scene.world.settled(scene.write('k', value));
  await scene.world.run(1_000);
  const sent = () => scene.world.networks.reduce((sum, { counters }) => sum + counters.bytesSent, 0);
  const stored = () => ids.reduce((sum, id) => sum + scene.diskOf(id).files.values.bytes, 0);
  const before = { sent: sent(), stored: stored() };
  await scene.world.settled(scene.write('k', joined(value, noise(1_000, 2))));
  await scene.world.run(1_000);
  expect(before.stored).toBeGreaterThan(6_000_000);
  expect(sent() - before.sent).toBeLessThan(100_000);
  expect(stored() - before.stored).toBeLessThan(100_000);
});

test('a frozen validator delays no upload, and a liar no load; the one that was away catches up', async () => {
  using scene = new Scene({ seed: 2, validators: 4, f: 1 });
  const { world } = scene;
  const ids = await scene.start();
  const away = ids[3] as NodeId;
  await world.settled(scene.write('first', a));
  world.pause(scene.node(away).network);
  const began = world.now;
  await world.settled(scene.write('k', b));
  expect(world.now - began).toBeLessThan(300);
  world.crash(scene.node(away).network);
  for (let round = 0; round < 10; round++) await world.settled(scene.write(`k${round}`, noise(40_000, round)));
  for (const liar of ids.slice(1, 3)) scene.liars.set(liar, 0);
  await world.settled(scene.read('k'));
  await scene.finish();
  expect(Math.max(...scene.liars.values())).toBeGreaterThan(0);
});

test('without a quorum of disks, the command is not sent', async () => {
  using scene = new Scene({ seed: 3, validators: 3 });
  const [, ...others] = await scene.start();
  for (const id of others) {
    const keeper = scene.node(id).ordering.validator?.values;
    if (keeper !== undefined) vi.spyOn(keeper, 'keep').mockReturnValue(new Promise(() => undefined));
  }
  const failed = { code: 'NO_QUORUM', data: { reason: 'value-not-stored' } };
  await expect(scene.world.settled(mapAt(scene.client).set('k', a), 11_000)).rejects.toMatchObject(failed);
  await scene.world.settled(scene.read('k'));
});

test('a transfer may take longer than the timeout, as long as it makes progress', async () => {
  using scene = new Scene({ seed: 4, validators: 1, delayMs: 100 });
  const { world } = scene;
  await scene.start();
  const [map, value, options] = [mapAt(scene.client), noise(4_000_000), { timeoutMs: 1_000 }];
  await world.settled(map.set('warm', a));
  for (const call of [() => map.set('k', value, options), () => map.get('k', options)]) {
    const began = world.now;
    await world.settled<unknown>(call());
    expect(world.now - began).toBeGreaterThan(1_500);
  }
});

test('a validator stores nothing that was not reserved', async () => {
  using scene = new Scene({ seed: 5, validators: 1 });
  const [id] = (await scene.start()) as Three;
  const [over, onUnknown] = [new AbortController(), vi.fn()];
  const upload = scene.client.ordering.values.upload(cutNow(a), {
    signal: over.signal,
    reserved: Promise.resolve(true),
    onProgress: vi.fn(),
    onUnknown,
  });
  await scene.world.run(3_000);
  over.abort(new Error('enough'));
  await expect(upload).rejects.toThrow('enough');
  expect([onUnknown.mock.calls.length > 0, scene.diskOf(id).files.values.bytes]).toEqual([true, 0]);
});

test('a validator that must copy its rows again deletes no value meanwhile', async () => {
  using scene = new Scene({ seed: 6, validators: 3 });
  const { world } = scene;
  const [, , id] = (await scene.start()) as Three;
  for (let round = 0; round < 5; round++) await world.settled(scene.write(`k${round}`, noise(40_000, round)));
  await world.run(1_000);
  const { files } = scene.diskOf(id);
  const deletions = vi.spyOn(files.values, 'delete');
  world.crash(scene.node(id).network);
  scene.diskOf(id).damage('lost file');
  // It can ask the group, but gets no pages.
  const others = scene.validators.filter((one) => one !== id);
  const pages = others.map((one) => vi.spyOn(scene.diskOf(one).files.rows, 'get').mockReturnValue(undefined));
  await scene.group.restart(scene.node(id));
  await world.run(30_000);
  expect(scene.node(id).ordering.validator?.replica.state.isDamaged).toBe(true);
  expect(deletions).not.toHaveBeenCalled();
  for (const spy of pages) spy.mockRestore();
  await scene.finish();
});

test('a new validator has all values before the last old one leaves, and one that was never uploaded holds up nothing', async () => {
  using scene = new Scene({ seed: 7, validators: 1 });
  const { world } = scene;
  const [founder] = (await scene.start()) as Three;
  await world.settled(Promise.all([scene.write('a', a), scene.write('b', b)]));
  const client = clientOf(scene.client);
  const { reference } = cutNow(encodeLarge('It', noise(50_000, 3)));
  await world.settled(client.submit({ kind: 'values.reserve', ...reference, need: 'new' }));
  await world.settled(client.submit({ kind: 'map.set', name: 'm', key: 'void', value: encodeReference(reference) }));
  await world.run(2_000);
  expect(statusOf(scene.node(founder).ordering, false).missingValues).toBe(1);
  const { id } = await scene.group.join(1);
  const validators = new GroupValidators(scene.node(founder).ordering, String);
  await world.settled(validators.add(id));
  await world.until(() => scene.node(founder).ordering.group?.epoch === 1, 10_000);
  await world.settled(validators.remove(founder));
  expect([await scene.has(id, a), await scene.has(id, b)]).toEqual([true, true]);
  await world.settled(scene.delete('void'));
  await world.run(2_000);
  world.crash(scene.node(founder).network);
  await world.settled(scene.read('a'));
  await scene.finish();
});
