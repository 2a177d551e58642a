/** Successors, copies and paused writers beside a mesh, in one archive. */
import { expect, it } from 'vitest';
import { pause, seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent } from '../../../src/index.ts';
import { chooseGroup, groupsIn } from '../../../src/node/backup/archived-groups.ts';
import { promote } from '../../../src/node/backup/claims.ts';
import { headKey } from '../../../src/protocols/store/archive/head.ts';
import { costly, seeds } from '../seeds.ts';
import { type Container, Containers } from './containers.ts';

const at = Number.POSITIVE_INFINITY;
const large = Buffer.from(seededRng(1).bytes(40_000)).toString('base64');
const groupsOf = async (all: Containers) => (await groupsIn(all.stores)).map(({ group }) => group);

/** Writes until the node stops. Returns when each key was confirmed. */
function load({ world }: Containers, { mesh, map, group, clock }: Container): Map<string, number> {
  const confirmed = new Map<string, number>();
  void (async () => {
    for (let n = 0, code = ''; code !== 'STOPPED' && mesh.status().state !== 'stopped'; n++) {
      await pause(clock, 700);
      const key = `${group.slice(0, 6)}-${n}`;
      await map.set(key, '').then(
        () => confirmed.set(key, world.now),
        (error) => (code = error.code),
      );
    }
  })();
  return confirmed;
}

it.each(seeds(costly(12)))('a mesh has one writer, and its successor has what it confirmed (seed %i)', (seed) => {
  const all = new Containers(seed, 60_000);
  const rng = seededRng(seed);
  return all.run(async () => {
    let current = await all.start('take-over');
    await current.map.set('large', large);
    const kept = ['large'];
    const blocks = `${current.group}/blocks/`;
    for (let round = 0; round < 6; round++) {
      const old = current;
      const confirmed = load(all, old);
      await all.wait(round === 0 ? 3_000 : rng.below(4_000));
      const copy = rng.below(3) === 0 ? await all.start('restore') : undefined;
      await copy?.map.set('from a copy', '');
      if (rng.below(4) === 0) {
        await old.keys();
        await all.store.put(headKey(all.head.mesh), rng.bytes(rng.below(50)));
        await all.wait(3_000);
      }
      all.store.fault = (operation) => (operation === 'replace' && rng.below(5) === 0 ? 'repeated' : undefined);
      const end = (['overlap', 'stop', 'pause', 'cut'] as const)[(seed + round) % 4];
      const safeUntil = end === 'pause' || end === 'cut' ? all.world.now - 2_500 : at;
      if (end === 'stop') await old.mesh.stop();
      if (end === 'pause') old.pause();
      old.link.isCut = end === 'cut';
      current = await all.start('take-over');
      old.resume();
      const keys = await current.keys();
      await all.wait(1_500);
      old.link.isCut = false;
      await all.wait(1_500);
      expect(
        [...confirmed].filter(([, time]) => time >= current.restoredAt),
        end,
      ).toEqual([]);
      for (const [key, time] of confirmed) if (time < safeUntil) kept.push(key);
      expect(
        kept.filter((key) => !keys.includes(key)),
        end,
      ).toEqual([]);
      expect(keys).not.toContain('from a copy');
      expect(old.mesh.health()).toMatchObject({ ready: false, alive: end !== 'stop' });
      expect(copy?.role() ?? 'copy').toBe('copy');
      const [{ status }] = await Promise.allSettled([old.mesh.stop(), copy?.mesh.stop()]);
      expect(status, end).toBe(safeUntil === at ? 'fulfilled' : 'rejected');
    }
    await all.wait(100_000);
    expect(await groupsOf(all)).toEqual([current.group]);
    const strays = [...all.store.objects.keys()].filter(
      (key) => !key.includes(current.group) && !key.startsWith(blocks),
    );
    expect(strays).toEqual([headKey(all.head.mesh)]);
    expect((await (await all.start('take-over')).map.get('large'))?.value).toBe(large);
  });
});

function scenario(
  name: string,
  how: 'empty' | 'take-over',
  body: (all: Containers, first: Container) => Promise<void>,
) {
  it(name, () => {
    const all = new Containers(1, 60_000);
    return all.run(async () => {
      const first = await all.start(how);
      await first.map.set('large', large);
      await all.wait(5_000);
      await body(all, first);
    });
  });
}

for (const how of ['restore', 'recover', 'copy'] as const) {
  scenario(`a ${how} beside a quiet mesh neither replaces nor deletes it`, 'empty', async (all, first) => {
    const copy = await all.start(how);
    await copy.map.set('from a copy', '');
    await all.wait(10_000);
    expect(copy.finding()).toMatchObject({ level: 'warn', found: expect.stringContaining('is a copy') });
    await first.mesh.stop();
    await all.wait(150_000);
    expect((await chooseGroup(all.stores, { at })).group).toBe(first.group);
    all.store.objects.delete(headKey(all.head.mesh));
    await all.wait(10_000);
    expect(await (await all.start('restore')).keys()).toEqual(['large']);
  });
}

for (const how of ['restore', 'recover'] as const) {
  scenario(`a paused writer confirms nothing after a ${how}, until it is promoted`, 'empty', async (all, first) => {
    first.pause();
    const second = await all.start(how);
    await all.wait(20_000);
    expect(second.role()).toBe('current');
    first.resume();
    await expect(first.map.set('late', '')).rejects.toThrow();
    await expect(first.map.set('later', '')).rejects.toMatchObject({ code: 'NO_QUORUM', data: { reason: 'replaced' } });
    expect(first.finding()).toMatchObject({ unready: true });
    const back = async () =>
      promote(all.stores, await chooseGroup(all.stores, { at, group: first.group }), all.world.clock);
    await expect(back()).rejects.toMatchObject({ code: 'NOT_PERMITTED', data: { writer: second.mesh.id } });
    await second.mesh.stop();
    await back();
    await all.wait(3_000);
    await first.map.set('again', '');
    expect((await chooseGroup(all.stores, { at })).group).toBe(first.group);
  });
}

scenario('a restore is a copy if the mesh has run again before it starts', 'empty', async (all, first) => {
  first.pause();
  const second = await all.start('restore', async () => {
    first.resume();
    await first.map.set('unseen', '');
    await first.mesh.stop();
  });
  await second.keys();
  expect(second.role()).toBe('copy');
});

scenario('an empty start is named, and neither mesh deletes the other', 'empty', async (all, first) => {
  const second = await all.start('empty');
  await second.map.set('own', '');
  expect(second.finding()).toMatchObject({ level: 'fail', found: expect.stringContaining('without its data') });
  expect(first.finding()).toBeUndefined();
  await second.mesh.stop();
  await all.wait(150_000);
  expect((await groupsOf(all)).sort()).toEqual([first.group, second.group].sort());
  await expect(chooseGroup(all.stores, { at })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

scenario('a writer without takeOver keeps its mesh', 'empty', async (all, first) => {
  await expect(all.start('take-over')).rejects.toMatchObject({ data: { reason: 'in-use', writer: first.mesh.id } });
  expect(await first.keys()).toEqual(['large']);
});

scenario('a replaced node stays alive until its successor is gone', 'take-over', async (all, first) => {
  const stopped = new Promise((resolve) => first.mesh.on('stopped', resolve));
  const second = await all.start('take-over');
  await all.wait(60_000);
  expect(first.mesh.health()).toMatchObject({ alive: true, ready: false });
  second.pause();
  expect(await stopped).toMatchObject({ error: { data: { reason: 'replaced' } } });
});

scenario('of nodes that start together, one ends up with the mesh', 'take-over', async (all, first) => {
  const others = await Promise.all([1, 2, 3].map(() => all.start('take-over')));
  await all.wait(3_000);
  const ready = [first, ...others].filter(({ mesh }) => mesh.health().ready);
  expect(await Promise.all(ready.map((one) => one.keys()))).toEqual([['large']]);
});

scenario('work that never ends does not hold up the last write', 'take-over', async (all, first) => {
  const definition = defineAgent({
    name: 'stuck',
    queries: { hang: () => new Promise(() => {}) },
    retryQueries: false,
  });
  const stuck = first.mesh.agents.host(definition);
  const call = Promise.allSettled([stuck.get('one').hang()]);
  const confirmed = load(all, first);
  await all.wait(2_000);
  void first.mesh.stop();
  await all.wait(9_000);
  first.pause();
  expect((await all.head.read()).head?.isReleased).toBe(true);
  expect(await (await all.start('take-over')).keys()).toEqual(expect.arrayContaining([...confirmed.keys()]));
  first.resume();
  await call;
});

scenario('a crash loop that never copies the large values keeps them', 'take-over', async (all) => {
  // A group that is not an heir stops borrowing with its second snapshot.
  all.parentFormat = 9;
  const snapshots = new Set<string>();
  all.store.fault = (operation, key) => {
    if (operation !== 'put') return undefined;
    if (snapshots.has(key.slice(0, 64))) return 'refused';
    if (key.includes('/snapshots/')) snapshots.add(key.slice(0, 64));
    return undefined;
  };
  for (let round = 0; round < 35; round++) {
    const one = await all.start('take-over');
    while (one.mesh.status().coordination.archive?.earliest === undefined) await all.wait(500);
    one.pause();
  }
  all.store.fault = undefined;
  expect((await (await all.start('take-over')).map.get('large'))?.value).toBe(large);
});

scenario('a successor that dies within its first snapshot is passed over', 'take-over', async (all) => {
  const second = await all.start('take-over');
  const hasSnapshot = () => all.store.objects.keys().some((key) => key.includes(`${second.group}/snapshots/`));
  all.store.fault = (operation, key) =>
    operation === 'create' && key.includes(`${second.group}/log/`) && hasSnapshot() ? 'refused' : undefined;
  await all.wait(5_000);
  second.pause();
  expect(hasSnapshot()).toBe(true);
  for (const how of ['copy', 'take-over'] as const) expect(await (await all.start(how)).keys()).toEqual(['large']);
});

scenario('with takeOver, an outage stops confirmations, and they go on after it', 'take-over', async (all, first) => {
  const kind = first.mesh.agents.define('eventual', ({ save }) => ({ put: () => save(1) }), {
    consistency: 'eventual',
  });
  const agent = await kind.start({ id: 'one' });
  first.link.isCut = true;
  await all.wait(15_000);
  expect(first.finding()).toMatchObject({ unready: true, found: expect.stringContaining('lease') });
  const writing = [first.map.set('waiting', ''), agent.put()].map((write) => write.then(() => first.link.isCut));
  await all.wait(3_000);
  first.link.isCut = false;
  expect(await Promise.all(writing)).toEqual([false, false]);
});

for (const how of ['empty', 'take-over'] as const) {
  scenario(`stop reports what it could not archive (${how})`, how, async (_, first) => {
    const stopped = new Promise((resolve) => first.mesh.on('stopped', resolve));
    first.link.isCut = true;
    await first.map.set('last', '');
    const [{ status }] = await Promise.allSettled([first.mesh.stop()]);
    expect(status).toBe(how === 'empty' ? 'fulfilled' : 'rejected');
    expect(await stopped).toMatchObject({ error: undefined, unarchived: { code: 'ARCHIVE_UNAVAILABLE' } });
  });
}

scenario('a writer that can renew its lease but not write its log waits', 'take-over', async (all, first) => {
  const [confirmed, began] = [load(all, first), all.world.now];
  all.store.fault = (operation) => (operation === 'create' ? 'refused' : undefined);
  await all.wait(25_000);
  expect(Math.max(...confirmed.values()) - began).toBeLessThan(12_000);
  expect(first.finding()).toMatchObject({ unready: true });
  all.store.fault = undefined;
  await first.map.set('again', '');
});

scenario('a node that stops writes its log again if the store has lost it', 'take-over', async (all, first) => {
  for (const key of all.store.objects.keys()) if (key.startsWith(first.group)) all.store.objects.delete(key);
  await first.mesh.stop();
  expect((await (await all.start('take-over')).map.get('large'))?.value).toBe(large);
});

scenario('a log that has lost its end is not taken for whole', 'take-over', async (all, first) => {
  await first.map.set('last', '');
  await first.mesh.stop();
  all.store.objects.delete([...all.store.objects.keys()].findLast((key) => key.includes('/log/')) as string);
  for (const how of ['take-over', 'restore'] as const) await expect(all.start(how)).rejects.toThrow('last entries');
});
