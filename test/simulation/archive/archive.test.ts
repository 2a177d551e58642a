/** Whatever happens to the validators and the store, the archive restores a prefix of what was acknowledged. */

import { expect, test } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { type AgentContext, defineAgent, type Mesh } from '../../../src/index.ts';
import { dateOf } from '../../../src/protocols/pbft/replicated.ts';
import { decodeEntry, nameIn, type SignedEntry, signEntry } from '../../../src/protocols/store/archive/format.ts';
import type { MemoryObjectStore } from '../../storage/objects/memory-store.ts';
import { seeds } from '../seeds.ts';
import { archivedMesh, frozen, restored } from './archived-mesh.ts';

type World = Awaited<ReturnType<typeof archivedMesh>>;

const stranger = createIdentity(seededRng(9).bytes(32));
const keys = 3;
const small = seededRng(1).bytes(33_000);
/** It has several blocks, which become garbage and are then needed again. */
const large = seededRng(2).bytes(600_000);

/** Writes numbered large values, one after the other, from the last node. */
function writing(world: World) {
  const map = (world.nodes.at(-1) as Mesh).coordination.map('values');
  const writes: { began: number; acknowledged: number }[] = [];
  return {
    async write(count: number, restMs = 400) {
      for (let left = count; left > 0; left--) {
        const [number, began] = [writes.length, world.wallNow()];
        await map.set(`key ${number % keys}`, [number, number % 40 === 0 ? large : small], { timeoutMs: 120_000 });
        writes.push({ began, acknowledged: world.wallNow() });
        await world.advance(restMs);
      }
    },
    /** Checks that a restore has all writes up to one, which is not before `least` or after `at`. */
    async check(store: MemoryObjectStore, least: number, at = Number.POSITIVE_INFINITY) {
      const { values, gapUntil } = await restored(store, at);
      const numbers = values.map((value) => (value as [number])[0]).sort((a, b) => a - b);
      const count = (numbers.at(-1) ?? -1) + 1;
      expect(numbers).toEqual(Array.from({ length: count }, (_, number) => number).slice(-keys));
      expect(gapUntil).toBeUndefined();
      expect(count).toBeGreaterThanOrEqual(writes.filter(({ acknowledged }) => acknowledged < least).length);
      expect(count).toBeLessThanOrEqual(writes.filter(({ began }) => began < at + 50).length);
    },
  };
}

const named = (store: MemoryObjectStore, part: string) =>
  [...store.objects.keys()].filter((key) => key.includes(part)).sort();
const entryAt = (store: MemoryObjectStore, key: string) =>
  decodeEntry(store.objects.get(key)?.content as Uint8Array, key.slice(0, 64), Number(nameIn(key))) as SignedEntry;
const writerOf = ({ store, nodes }: World) =>
  nodes.find(({ id }) => id === entryAt(store, named(store, '/log/').at(-1) as string).author) as Mesh;
const statuses = ({ archivers }: World) => [...archivers.values()].map((archiver) => archiver.status());
const holds = (store: MemoryObjectStore, text: string) =>
  store.objects.values().some(({ content }) => Buffer.from(content).includes(text));

test.each(seeds(3))('seed %i: faults of validators and of the store', async (seed) => {
  const rng = seededRng(seed);
  const keepMs = 60_000;
  const validators = seed % 3 === 0 ? 4 : 3;
  const skewMs = (rng.below(3) - 1) * 600_000;
  await using world = await archivedMesh(
    { nodes: validators + 1, validators, seed },
    { keepMs, coldAfterMs: 2_000, skewMs },
  );
  const { store, link } = world;
  const { write, check } = writing(world);
  const checks: Parameters<typeof check>[] = [];
  await write(10);
  const began = world.wallNow();
  const writeAndLook = async (lagMs: number) => {
    for (let looks = 0; looks < 3; looks++) {
      await write(2 + rng.below(5), 900);
      checks.push([frozen(store), world.wallNow() - lagMs]);
    }
  };
  const ofWriter = (begin: (node: Mesh) => void, end: (node: Mesh) => unknown) => async () => {
    const node = writerOf(world);
    begin(node);
    await writeAndLook(5_000);
    await end(node);
  };
  const ofStore = (begin: () => void) => async () => {
    begin();
    await writeAndLook(Number.POSITIVE_INFINITY);
    // What a validator reports as archived is there.
    checks.push([frozen(store), world.wallNow() - Math.min(...statuses(world).map(({ lagMs }) => lagMs)) - 100]);
    Object.assign(store, { down: false, fault: undefined });
    link.delayMs = 30;
  };
  const faults = [
    ofWriter(
      (node) => world.crash(node),
      (node) => world.restart(node),
    ),
    ofWriter(
      (node) => world.pause(node),
      (node) => world.resume(node),
    ),
    ofWriter(
      (node) => world.partition([node]),
      () => world.heal(),
    ),
    ofStore(() => (store.down = true)),
    ofStore(() => (link.delayMs = 2_000)),
    ofStore(() => (store.fault = (operation) => (['put', 'create'].includes(operation) ? 'refused' : undefined))),
    ofStore(() => (store.fault = () => (['refused', 'answer-lost', 'repeated'] as const)[rng.below(12)])),
  ];
  while (faults.length > 0) {
    await faults.splice(rng.below(faults.length), 1)[0]?.();
    await write(5, 3_000);
    for (const ageMs of [keepMs, 5_000 + rng.below(keepMs - 5_000)]) {
      const at = Math.max(began, world.wallNow() - ageMs);
      checks.push([frozen(store), at - 50, at]);
    }
  }
  await world.advance(10_000);
  expect(statuses(world).filter(({ failure, lagMs }) => failure !== undefined || lagMs > 5_000)).toEqual([]);
  expect(world.reports.join()).not.toMatch(/ha[sd] lost/);
  expect(store.calls.delete).toBeGreaterThan(20);
  await world[Symbol.asyncDispose]();
  for (const one of checks) await check(...one);
});

test('three validators upload each byte once, and an edited value only in part', async () => {
  await using world = await archivedMesh({ nodes: 3 }, { keepMs: 60_000 });
  const map = (world.nodes[0] as Mesh).coordination.map('values');
  const bytes = seededRng(3).bytes(3_000_000);
  await map.set('key', [bytes, 1]);
  await world.advance(30_000);
  expect(named(world.store, '/snapshots/').length).toBeGreaterThan(1);
  expect(world.store.bytesWritten).toBeGreaterThan(bytes.length);
  expect(world.store.bytesWritten).toBeLessThan(bytes.length * 1.05);
  await map.set('key', [bytes, 2]);
  await world.advance(3_000);
  expect(world.store.bytesWritten).toBeLessThan(bytes.length * 1.2);
  expect((await restored(frozen(world.store))).values.map((value) => (value as number[])[1])).toEqual([2]);
});

test.each([3, 4])(
  'a new value is one pack, which is repaired and woken; edits are not: %i validators',
  async (nodes) => {
    await using world = await archivedMesh({ nodes, validators: nodes }, { coldAfterMs: 5_000 });
    const { store } = world;
    const mesh = world.nodes[0] as Mesh;
    const map = mesh.coordination.map<[Uint8Array, number]>('values');
    const bytes = seededRng(3).bytes(1_000_000);
    const costOf = async (edit: number) => {
      const [before, { bytesWritten }] = [new Set(store.objects.keys()), store];
      await map.set('key', [bytes, edit]);
      await world.advance(3_000);
      const blocks = [...store.objects.keys()].filter((key) => key.includes('/blocks/') && !before.has(key));
      return { blocks, bytes: store.bytesWritten - bytesWritten };
    };
    await map.get('key');
    await world.advance(5_000);
    const { blocks } = await costOf(1);
    expect(blocks).toHaveLength(2);
    for (const key of blocks) store.objects.delete(key);
    await world.advance(5_000);
    expect(mesh.status().coordination.coldBytes).toBeGreaterThan(bytes.length);
    expect((await map.get('key'))?.value[1]).toBe(1);
    await costOf(2);
    expect((await costOf(3)).bytes).toBeLessThan(bytes.length / 3);
    expect((await restored(frozen(store))).values.map((value) => (value as number[])[1])).toEqual([3]);
  },
);

test('a store that stays slow still gets everything', async () => {
  await using world = await archivedMesh({ nodes: 3 });
  const { write, check } = writing(world);
  await write(5);
  world.link.delayMs = 4_000;
  await write(20, 6_000);
  await check(frozen(world.store), world.wallNow() - 70_000);
});

test('one slow request holds up no entry, so nobody repeats the uploads', async () => {
  await using world = await archivedMesh({ nodes: 3 });
  await world.advance(5_000);
  let blocks = 0;
  world.link.putMs = () => (++blocks === 1 ? 6_000 : 0);
  const map = (world.nodes[0] as Mesh).coordination.map('values');
  const before = writerOf(world).id;
  for (let number = 0; number < 8; number++) {
    await map.set(`key ${number}`, [number, small]);
    await world.advance(1_000);
  }
  await world.advance(3_000);
  expect([writerOf(world).id, blocks]).toEqual([before, 8]);
  expect((await restored(frozen(world.store))).values).toHaveLength(8);
});

test('values that come faster than the store takes them are slowed, unless it is down', async () => {
  await using world = await archivedMesh({ nodes: 2, validators: 1 });
  await world.advance(5_000);
  let freeAt = 0;
  // 2 MB a second, which is half of what is offered.
  world.link.putMs = (bytes) => {
    freeAt = Math.max(freeAt, world.wallNow()) + bytes / 2_000;
    return freeAt - world.wallNow();
  };
  const map = (world.nodes[1] as Mesh).coordination.map('values');
  const rng = seededRng(4);
  const lags: number[] = [];
  const write = async (count: number) => {
    for (let number = 0; number < count; number++) {
      await map.set(`key ${number}`, rng.bytes(1_000_000), { timeoutMs: 1_000 });
      await world.advance(200);
      lags.push(...statuses(world).map(({ lagMs }) => lagMs));
    }
  };
  await write(36);
  for (let looks = 0; looks < 20; looks++) {
    await world.advance(500);
    lags.push(...statuses(world).map(({ lagMs }) => lagMs));
  }
  expect(Math.max(...lags)).toBeLessThan(5_000);
  world.store.down = true;
  await write(5);
  await world.advance(3_000);
  const began = world.wallNow();
  await write(1);
  expect(world.wallNow() - began).toBeLessThan(700);
});

test('a node that stops archives its last change', async () => {
  await using world = await archivedMesh({ nodes: 1 });
  const { write, check } = writing(world);
  await write(5, 0);
  await world.nodes[0]?.stop();
  await check(frozen(world.store), Number.POSITIVE_INFINITY);
});

test('an outage shows in the status, and a restart during it leaves a gap that a restore names', async () => {
  await using world = await archivedMesh({ nodes: 2, validators: 1 });
  const [validator, client] = world.nodes as [Mesh, Mesh];
  const { write, check } = writing(world);
  await write(5);
  world.store.down = true;
  await write(4, 5_000);
  const during = world.wallNow();
  expect(statuses(world)[0]?.lagMs).toBeGreaterThanOrEqual(20_000);
  expect(statuses(world)[0]?.failure).toContain('refused');
  for (let count = 0; count < 140; count++) await client.coordination.counter('n').add(1);
  await world.restart(validator);
  world.store.down = false;
  await write(5, 1_000);
  await check(frozen(world.store), world.wallNow() - 2_000);
  expect((await restored(frozen(world.store), during)).gapUntil).toBeGreaterThan(during);
});

test('a restore finds its point by the right date, after the clock was a day ahead', async () => {
  await using world = await archivedMesh({ nodes: 1 });
  const { write, check } = writing(world);
  const clock = world.lastClock();
  const { wallNow } = clock;
  await write(3, 1_000);
  clock.wallNow = () => wallNow() + 86_400_000;
  await world.advance(30_000);
  clock.wallNow = wallNow;
  await world.advance(60_000);
  await write(10, 2_000);
  const at = world.wallNow() - 7_000;
  expect(at - dateOf((await restored(frozen(world.store), at)).state)).toBeLessThan(3_000);
  await check(frozen(world.store), at);
});

test('an emptied store is filled again', async () => {
  await using world = await archivedMesh({ nodes: 3 });
  const { write, check } = writing(world);
  await write(5);
  world.store.objects.clear();
  await write(10, 6_000);
  await check(frozen(world.store), world.wallNow() - 5_000);
});

test.each([
  { nodes: 1, restarts: false },
  { nodes: 1, restarts: true },
  { nodes: 3, restarts: false },
])('what the store loses for a while is made up for: %o', async ({ nodes, restarts }) => {
  await using world = await archivedMesh({ nodes: nodes + 1, validators: nodes });
  const { objects } = world.store;
  const { write, check } = writing(world);
  await write(3, 2_000);
  const before = new Set(objects.keys());
  await write(2, 2_000);
  for (const key of objects.keys()) if (!before.has(key)) objects.delete(key);
  await write(1, 2_000);
  await expect(restored(frozen(world.store))).rejects.toThrow('is missing');
  if (restarts) await world.restart(world.nodes[0] as Mesh);
  await world.advance(restarts ? 5_000 : 40_000);
  expect(world.reports.join()).toContain('has lost objects');
  await check(frozen(world.store), Number.POSITIVE_INFINITY);
});

test('deleted agents leave the store after the retention, and the others stay', async () => {
  await using world = await archivedMesh({ nodes: 1 }, { keepMs: 3_600_000 });
  const { agents } = world.nodes[0] as Mesh;
  const factory = ({ save }: AgentContext<unknown>) => ({ keep: (state: unknown) => save(state) });
  // A message would be stored too, as a second large value.
  const kept: Record<string, unknown> = { small: 'secret 1', large: ['secret 2', small], other: ['still here', large] };
  const user = defineAgent({
    name: 'user',
    idleMs: 1_000,
    actions: { keep: ({ state, key }) => void Object.assign(state, { kept: kept[key] }) },
  });
  const users = agents.host(user);
  agents.define('helper', factory, { consistency: 'eventual' });
  for (const key of Object.keys(kept)) await users.get(key).keep();
  await (await agents.start<ReturnType<typeof factory>>('helper', { id: 'helper' })).keep('secret 3');
  await world.advance(100_000);
  for (const id of ['user/small', 'user/large', 'helper']) await agents.delete(id);
  await world.advance(3_590_000);
  expect([1, 2, 3].map((number) => holds(world.store, `secret ${number}`))).toEqual([true, true, true]);
  await world.advance(900_000);
  expect(holds(world.store, 'secret')).toBe(false);
  expect((await restored(frozen(world.store))).values).toHaveLength(1);
});

test('a restore follows changes of validators, and refuses what they have not signed', async () => {
  await using world = await archivedMesh({ nodes: [{}, { roles: ['validator'] }], validators: 1 });
  const [first, second] = world.nodes as [Mesh, Mesh];
  const { write, check } = writing(world);
  await write(5);
  await first.coordination.validators.replace(first.id, second.id);
  await write(8, 1_000);
  expect(writerOf(world)).toBe(second);
  const sound = frozen(world.store);
  await check(sound, world.wallNow() - 5_000);
  await world[Symbol.asyncDispose]();

  const log = named(sound, '/log/');
  const [before, last] = log.slice(-2) as [string, string];
  const withObject = async (key: string, content: Uint8Array | undefined) => {
    const store = frozen(sound);
    if (content === undefined) store.objects.delete(key);
    else await store.put(key, content);
    return store;
  };
  const flipped = (key: string) => sound.objects.get(key)?.content.map((byte, at) => (at === 100 ? ~byte : byte));
  const [, forged] = signEntry({ ...entryAt(sound, last), author: stranger.id }, last.slice(0, 64), stranger);
  await expect(restored(await withObject(last, forged))).rejects.toThrow('no validator has signed');
  await expect(restored(await withObject(last, flipped(last)))).rejects.toThrow('is missing or was changed');
  const holed = await withObject(before, undefined);
  const advice = await restored(holed).then(String, (error: Error) => error.message);
  const at = Date.parse(/--at (\S+)\.$/.exec(advice)?.[1] ?? '');
  await check(holed, at - 1_000, at);
});

test('validators notice an entry with other batches, and a replay does at the next checkpoint', async () => {
  await using world = await archivedMesh({ nodes: 4 });
  const { store } = world;
  const { write, check } = writing(world);
  await write(5, 1_000);
  const create = store.create.bind(store);
  let lied: MemoryObjectStore | undefined;
  store.create = async (key, bytes) => {
    const entry = decodeEntry(bytes, key.slice(0, 64), Number(nameIn(key)));
    if (lied !== undefined || entry === undefined || entry.proofs.length === 0) return create(key, bytes);
    const batches = entry.batches.map(() => Uint8Array.of(0, 0));
    await create(
      key,
      signEntry({ ...entry, batches }, key.slice(0, 64), world.identities.get(entry.author) ?? stranger)[1],
    );
    lied = frozen(store);
    return true;
  };
  for (let count = 0; count < 130; count++) await world.nodes[0]?.coordination.counter('n').add(1);
  await write(10, 1_000);
  expect(world.reports.join()).toContain('differs from what the validators decided');
  await check(frozen(store), world.wallNow() - 5_000);
  await expect(restored(lied as MemoryObjectStore)).rejects.toThrow('does not lead to the checkpoint');
});
