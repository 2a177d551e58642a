/** Whichever objects are damaged, the archive soon restores all that was confirmed, or health says that it does not. */
import { expect, test } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { groupsIn } from '../../../src/node/backup/archived-groups.ts';
import { survey } from '../../../src/node/backup/survey.ts';
import { hashOf } from '../../../src/storage/chunk-store.ts';
import { EncryptionKeys } from '../../../src/storage/encryption/keys.ts';
import { archiveStoresOn } from '../../../src/storage/objects/open.ts';
import type { MemoryObjectStore } from '../../storage/objects/memory-store.ts';
import { seeds } from '../seeds.ts';
import { archivedMesh, frozen, restored } from './archived-mesh.ts';

type Rng = ReturnType<typeof seededRng>;
const harms = ['cut', 'flipped', 'swapped', 'removed'] as const;
const pick = <T>(rng: Rng, items: readonly T[]) => items[rng.below(items.length)] as T;
const named = ({ objects }: MemoryObjectStore, part: string) => [...objects.keys()].filter((key) => key.includes(part));

/** A silent harm leaves the listing as it was, as a rotting disk does. */
function harm(store: MemoryObjectStore, key: string, how: (typeof harms)[number], rng: Rng, isSilent = false) {
  const { objects } = store;
  const old = objects.get(key);
  if (old === undefined || how === 'removed') return void objects.delete(key);
  const at = rng.below(old.content.length);
  const content = {
    cut: () => old.content.slice(0, at),
    flipped: () => old.content.with(at, (old.content[at] as number) ^ (1 << rng.below(8))),
    swapped: () => objects.get(pick(rng, named(store, key.split('/')[1] as string)))?.content as Uint8Array,
  }[how]();
  const info = isSilent ? old.info : { ...old.info, bytes: content.length, version: hashOf(content) };
  objects.set(key, { content, info });
}

const digests = (values: Iterable<unknown>) => Array.from(values, (value) => hashOf(value as Uint8Array)).sort();
const restoredFrom = (store: MemoryObjectStore) =>
  restored(frozen(store)).then(({ values }) => digests(values), String);

async function isListedAsSound(store: MemoryObjectStore, keys?: EncryptionKeys): Promise<boolean> {
  const groups = await groupsIn(archiveStoresOn(frozen(store), keys)).catch((error: Error) => {
    expect(error).toMatchObject({ data: { reason: 'damaged' } });
    return [];
  });
  return groups[0] !== undefined && Object.keys(await survey(groups[0])).join() === 'earliest';
}

test.each(seeds(4))('seed %i: objects are cut, flipped, swapped and removed', async (seed) => {
  const rng = seededRng(seed);
  const isCold = seed % 4 === 0;
  const coldAfterMs = isCold ? 2_000 : 3_600_000;
  await using world = await archivedMesh({ nodes: seed % 3 === 0 ? 3 : 1, seed }, { coldAfterMs });
  const { store } = world;
  const node = world.nodes[0] as Mesh;
  const confirmed = new Map<string, Uint8Array>();
  const shared = rng.bytes(500_000);
  const write = async () => {
    // The larger values begin as a pack, and then share blocks.
    const value = rng.below(2) === 0 ? rng.bytes(40_000) : shared.with(rng.below(shared.length), 0);
    const key = `key ${rng.below(4)}`;
    await node.coordination.map('values').set(key, value);
    confirmed.set(key, value);
    await world.advance(3_000);
  };
  for (const part of ['/log/', '/blocks/', '/snapshots/', 'groups/', '/blocks/', '/']) {
    await write();
    await write();
    await world.advance(rng.below(30_000));
    const keys = named(store, part);
    for (const key of keys) if (key === keys.at(-1) || rng.below(3) === 0) harm(store, key, pick(rng, harms), rng);
    // No store can show that its newest entries were removed, so this restore may be an earlier one.
    if (await isListedAsSound(store)) expect(await restoredFrom(store), part).toBeInstanceOf(Array);
    if (rng.below(2) === 0) await write();
    await world.advance(70_000);
    const findings = JSON.stringify(node.health().findings);
    if (isCold && /has lost blocks|large value/.test(findings)) continue;
    expect(await restoredFrom(store), part).toEqual([...new Set(digests(confirmed.values()))]);
    expect(findings).not.toContain('archive');
    expect(await isListedAsSound(store), part).toBe(true);
  }
});

test.each([
  { when: 'before the disk lets go of a value', coldAfterMs: 40_000, waitMs: 10_000, isCold: true },
  { when: 'in its turn', coldAfterMs: 3_600_000, waitMs: 150_000, isCold: false },
])('damage that no listing shows is repaired $when', async ({ coldAfterMs, waitMs, isCold }) => {
  const rng = seededRng(1);
  await using world = await archivedMesh({ nodes: 1 }, { coldAfterMs });
  const [node, value] = [world.nodes[0] as Mesh, rng.bytes(600_000)];
  await node.coordination.map('values').set('key', value);
  await world.advance(36_000);
  for (const key of named(world.store, '/blocks/')) harm(world.store, key, 'cut', rng, true);
  expect(await restoredFrom(world.store)).toContain('incomplete');
  await world.advance(waitMs);
  expect((node.status().coordination.coldBytes ?? 0) > 0).toBe(isCold);
  expect(await restoredFrom(world.store)).toEqual(digests([value]));
});

test('blocks that the store lists but refuses to read are a failure', async () => {
  await using world = await archivedMesh({ nodes: 1 });
  const node = world.nodes[0] as Mesh;
  world.store.fault = (operation, key) => (operation === 'get' && key.includes('/blocks/') ? 'refused' : undefined);
  await node.coordination.map('values').set('key', seededRng(1).bytes(40_000));
  await world.advance(100_000);
  expect(node.status().coordination.archive?.failure).toContain('cannot be checked');
  world.store.fault = undefined;
  await world.advance(35_000);
  expect(node.status().coordination.archive?.failure).toBeUndefined();
});

test.each([
  ['/blocks/', 'flipped'],
  ['/log/', 'cut'],
  ['/key', 'removed'],
  ['/key', 'flipped'],
] as const)('in a quiet, encrypted archive, %s is %s, and then repaired', async (part, how) => {
  const rng = seededRng(1);
  const keys = new EncryptionKeys(rng.bytes(32));
  await using world = await archivedMesh({ nodes: 1 }, { keys });
  const node = world.nodes[0] as Mesh;
  await node.coordination.map('values').set('key', rng.bytes(40_000));
  await world.advance(40_000);
  for (const key of named(world.store, part)) harm(world.store, key, how, rng);
  expect(await isListedAsSound(world.store, keys)).toBe(false);
  await world.advance(45_000);
  expect(await isListedAsSound(world.store, keys)).toBe(true);
  expect(node.status().coordination.archive?.failure).toBeUndefined();
});
