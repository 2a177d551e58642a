/** Validators notice what their store has lost before a restore does. */
import { expect, test } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { groupKey, snapshotKey } from '../../../src/protocols/store/archive/format.ts';
import { defineGroup, encodeDefinition, idOf } from '../../../src/protocols/store/group/definition.ts';
import { archivedMesh, frozen, restored } from './archived-mesh.ts';

const large = (seed: number) => seededRng(seed).bytes(40_000);

/** Its last snapshot has rows and a value, and the next is minutes away. */
async function filled(coldAfterMs = 3_600_000) {
  const world = await archivedMesh({ nodes: 1 }, { keepMs: 48 * 200_000, coldAfterMs });
  const node = world.nodes[0] as Mesh;
  const map = node.coordination.map('values');
  await map.set('key', large(1));
  await world.advance(240_000);
  const named = (part: string) => [...world.store.objects.keys()].filter((key) => key.includes(part)).sort();
  return Object.assign(world, {
    map,
    named,
    lose(part: string) {
      for (const key of named(part)) world.store.objects.delete(key);
    },
    failure: () => node.status().coordination.archive?.failure,
  });
}

test.each([
  ['/blocks/', 'written again'],
  ['/snapshots/', 'last snapshot'],
  ['groups/', '(groups/'],
])('the loss of %s is reported and repaired', async (part, report) => {
  await using world = await filled();
  world.lose(part);
  await expect(restored(frozen(world.store))).rejects.toThrow();
  await world.advance(45_000);
  expect(world.reports.join()).toContain(report);
  expect(world.failure()).toBeUndefined();
  expect((await restored(frozen(world.store))).values).toHaveLength(1);
});

test('lost rows that the disk no longer has lead to a new snapshot', async () => {
  await using world = await filled();
  for (let count = 0; count < 400; count++) await world.map.set('count', count);
  await world.advance(65_000);
  world.lose('/blocks/');
  await world.advance(60_000);
  expect(world.reports.join()).toContain('of its blocks), so earlier points');
  expect(world.failure()).toBeUndefined();
  expect((await restored(frozen(world.store))).values).toHaveLength(1);
});

test('a lost cold value is a failure until it is put back, and costs one snapshot', async () => {
  await using world = await filled(2_000);
  const [before, snapshots] = [frozen(world.store), world.named('/snapshots/').length];
  world.lose('/blocks/');
  await world.advance(120_000);
  expect(world.failure()).toContain('has lost blocks');
  expect(world.named('/snapshots/')).toHaveLength(snapshots + 1);
  for (const [key, object] of before.objects) world.store.objects.set(key, object);
  await world.advance(60_000);
  expect(world.failure()).toBeUndefined();
});

test('a damaged snapshot and a damaged entry are reported', async () => {
  await using world = await filled();
  await world.store.put(world.named('/snapshots/')[0] as string, Uint8Array.of(1));
  await world.advance(45_000);
  expect(world.reports.join()).toContain('(its last snapshot)');
  await world.map.set('other', large(2));
  await world.advance(2_000);
  await world.store.put(world.named('/log/').at(-1) as string, Uint8Array.of(1));
  await world.restart(world.nodes[0] as Mesh);
  await world.advance(5_000);
  expect(world.reports.join()).toMatch(/log\/\d+\/\d+ is damaged/);
  expect((await restored(frozen(world.store))).values).toHaveLength(2);
});

test('an entry whose request hangs is sent again', async () => {
  await using world = await archivedMesh({ nodes: 1 });
  await world.advance(5_000);
  let creates = 0;
  world.store.fault = (operation) => (operation === 'create' && ++creates === 1 ? new Promise(() => {}) : undefined);
  await world.nodes[0]?.coordination.map('values').set('key', large(1));
  await world.advance(3_000);
  expect((await restored(frozen(world.store))).values).toHaveLength(1);
});

test('an empty mesh warns of an earlier one with its name, and of no other', async () => {
  const reportsBeside = async (objects: Iterable<readonly [string, Uint8Array]>) => {
    await using world = await archivedMesh({ nodes: 1 }, { objects });
    await world.advance(5_000);
    return { reports: world.reports, name: (world.nodes[0] as Mesh).status().mesh };
  };
  const groupOf = (name: string) => {
    const definition = defineGroup(name, [createIdentity(seededRng(9).bytes(32)).id], 0);
    const snapshot = snapshotKey({ number: 1, writtenAt: 0, seq: 0, keepMs: 0, hash: idOf(definition) });
    return [groupKey(idOf(definition)), `${idOf(definition)}/${snapshot}`].map(
      (key) => [key, encodeDefinition(definition)] as const,
    );
  };
  const { reports, name } = await reportsBeside(groupOf('another'));
  expect(reports).toEqual([]);
  expect((await reportsBeside(groupOf(name))).reports).toEqual([
    expect.stringContaining('quorate restore --from memory: --list'),
  ]);
});
