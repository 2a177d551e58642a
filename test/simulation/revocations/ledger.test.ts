/** A tiny cache of a ledger, and a mirror of it, under reads that cross events, gaps, cuts and restores. */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { CachedLedger } from '../../../src/node/access/ledger/cached-ledger.ts';
import { isSameEntry } from '../../../src/node/access/ledger/entries.ts';
import { Reconciler } from '../../../src/node/access/ledger/reconciler.ts';
import { ManualClock, rethrow } from '../../protocols/store/local-store.ts';
import { seeds } from '../seeds.ts';
import { Group } from './group.ts';

const sizes = { listed: 4, released: 2 };
const until = Number.MAX_SAFE_INTEGER;
const subjects = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `subject/${createHash('sha256').update(`${at}`).digest('base64url')}`);
const keys = [...subjects(10), 'lead/a', 'rotation/a'];

function worldOf(seed: number) {
  const [clock, rng] = [new ManualClock(), seededRng(seed)];
  const [root, home] = [new Group(clock, rng), new Group(clock, rng)];
  const ledgerOf = (group: Group, prefix = '') =>
    new CachedLedger(group.home, { clock, rng, onError: rethrow }, prefix, sizes);
  const awaited = async <T>(work: Promise<T>): Promise<T> => (await Promise.all([work, clock.advance(20_000)]))[0];
  const startMirror = () => {
    const [source, copy] = [ledgerOf(root), ledgerOf(home, 'root/')];
    const reconciler: Reconciler = new Reconciler(source, copy, {
      name: 'mirror',
      clock,
      onError: rethrow,
      settle: async (key, inRoot, here) => (isSameEntry(inRoot, here) ? undefined : copy.copyFrom(source, key)),
      onWork: () => void reconciler.run(),
    });
    return {
      look: () => Promise.all([source.confirm(), copy.confirm()]).then(reconciler.run),
      stop() {
        for (const ledger of [source, copy]) ledger.rest();
      },
    };
  };
  const anyKey = (among = keys.length) => keys[rng.below(among)] as string;
  return { clock, rng, root, home, ledgerOf, awaited, startMirror, anyKey };
}

it.each(seeds(10))('a cache knows nothing older than its confirmation: seed %i', async (seed) => {
  const { clock, rng, root, ledgerOf, awaited, anyKey } = worldOf(seed);
  const ledger = ledgerOf(root);
  /** When each key last had each value. */
  const trueAt = new Map<string, number>();
  const held: [string, Disposable][] = [];
  const seen = new Set<string>();
  const caches = new Set<unknown>();
  for (let step = 1; step <= 2_000; step++) {
    // The ledger grows beyond the cache and shrinks again, with and without lost events.
    const deletedShare = step % 500 < 150 ? 0.8 : 0.15;
    root.lostShare = step % 200 < 100 ? 0 : 0.1;
    root.isCut = step % 300 > 280;
    if (step % 270 === 0) root.restore(1 + rng.below(6));
    else if (rng.below(2) === 0) root.write(anyKey(), rng.float() < deletedShare ? undefined : { until, at: step });
    if (rng.below(4) === 0) {
      const key = anyKey(10);
      if (held.push([key, ledger.hold([key])]) > 3) held.shift()?.[1][Symbol.dispose]();
      seen.add(ledger.cache.isWhole ? 'whole' : ledger.knows([key]) ? 'hit' : 'miss');
      void ledger.fetch();
    }
    if (rng.below(5) === 0) void ledger.confirm();
    await clock.advance(1 + rng.below(30));
    caches.add(ledger.cache);
    for (const key of keys) trueAt.set(`${key} ${root.read(key)?.at}`, clock.now());
    const known = keys.filter((key) => ledger.knows([key]));
    const stale = known.filter((key) => (trueAt.get(`${key} ${ledger.cache.get(key)?.at}`) ?? 0) < ledger.confirmedAt);
    expect(stale, `step ${step}`).toEqual([]);
    if (!ledger.cache.isWhole)
      expect(known.length).toBeLessThanOrEqual(sizes.listed + sizes.released + held.length + 2);
  }
  await awaited(ledger.confirm());
  for (const [key] of held) expect([ledger.knows([key]), ledger.cache.get(key)]).toEqual([true, root.read(key)]);
  expect([...seen].sort()).toEqual(['hit', 'miss', 'whole']);
  expect([caches.size > 10, 'ledger.get' in root.asked]).toEqual([true, true]);
});

it.each(seeds(10))('a mirror that reports being level has all of the root: seed %i', async (seed) => {
  const { clock, rng, root, home, awaited, startMirror, anyKey } = worldOf(seed);
  let mirror = startMirror();
  for (let round = 0; round < 20; round++) {
    for (const group of [root, home]) group.lostShare = rng.below(2) * 0.3;
    if (rng.below(3) === 0) {
      mirror.stop();
      mirror = startMirror();
    }
    for (let step = 0; step < 8; step++) {
      root.isCut = rng.below(6) === 0;
      const entry = { until, at: clock.now() };
      if (root.isCut) home.write(`root/${anyKey()}`, entry);
      else root.write(anyKey(), entry);
      await clock.advance(1 + rng.below(200));
    }
    if (round % 4 === 3) (rng.below(2) === 0 ? root : home).restore(1 + rng.below(12));
    root.isCut = false;
    await clock.advance(1_000);
    const copied = mirror.look().then((isLevel) => isLevel && keys.map((key) => home.read(`root/${key}`)));
    expect(await awaited(copied), `round ${round}`).toEqual(keys.map((key) => root.read(key)));
  }
  expect('ledger.changed' in root.asked).toBe(true);
});

it('a new node of a mirror reads only what has changed since the bookmark', async () => {
  const { root, home, awaited, startMirror } = worldOf(1);
  const [late, ...early] = subjects(500) as [string, ...string[]];
  for (const key of early) {
    root.write(key, { until });
    home.write(`root/${key}`, { until });
  }
  const first = startMirror();
  await awaited(first.look());
  first.stop();
  root.write(late, { until });
  const forAll = root.asked['ledger.get'] ?? 0;
  root.asked['ledger.get'] = 0;
  await awaited(startMirror().look());
  expect(home.read(`root/${late}`)).toEqual({ until });
  expect(root.asked['ledger.get']).toBeLessThan(forAll / 2);
});

it('a sweep samples a ledger whose entries last, and deletes them all when they have ended', async () => {
  const { clock, root, ledgerOf, awaited } = worldOf(1);
  const [ledger, all, dayMs] = [ledgerOf(root), subjects(1_000), 86_400_000];
  for (const key of all) root.write(key, { until: clock.wallNow() + 3_650 * dayMs });
  const leftAfter = async (days: number): Promise<number> => {
    clock.sleep(days * dayMs);
    await awaited(ledger.update('ban/a', () => ({ until })));
    return all.filter((key) => root.read(key) !== undefined).length;
  };
  expect(await leftAfter(3_650)).toBe(1_000);
  // Two pages for each sort of entry.
  expect(root.asked['map.page']).toBeLessThanOrEqual(14);
  expect([await leftAfter(2), root.read('ban/a')]).toEqual([0, { until }]);
});
