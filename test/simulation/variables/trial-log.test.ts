/** How trials travel and are stored, on whole nodes in virtual time: through restarts, partitions and departures. */
import { describe, expect, it, vi } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh, Variable } from '../../../src/index.ts';
import { writeTrials } from '../../../src/migrate/trial-lists/trials.ts';
import { FeedEntries } from '../../../src/protocols/sharing/feed-entries.ts';
import { hashOf } from '../../../src/protocols/variables/learning/sums/events.ts';
import { Ledger } from '../../../src/protocols/variables/learning/sums/ledger.ts';
import { simulateMesh } from '../../../src/testing.ts';

const terms = { choices: ['small', 'large'], default: 'small', learn: true } as const;
const define = (mesh: Mesh, name = 'model'): Variable<string> => mesh.variables.choice(name, terms);
const quiet = { logLevel: 'silent' } as const;
const site = (zone: string) => ({ ...quiet, mode: 'hybrid', zone }) as const;
const simulate = <const Nodes extends readonly (typeof quiet)[]>(nodes: Nodes, validators = 1) =>
  simulateMesh({ nodes, validators });
const sumsOf = (mesh: Mesh) => mesh.coordination.map<Uint8Array>('quorate/sums');

/** Reports `count` trials, which show that the large model is better. */
function teach(mesh: Mesh, count: number, name?: string): void {
  const model = define(mesh, name);
  for (let at = 0; at < count; at++) model.report(at % 2, { value: at % 2 ? 'large' : 'small', by: `user-${at % 7}` });
}

/** Resolves with the value and the number of trials. */
async function learnt(mesh: Mesh, name?: string): Promise<[string, number]> {
  const model = define(mesh, name);
  return [await model.get(), model.explain().learnt?.trials ?? 0];
}

describe('an offline site', () => {
  it.each([
    ['is a hybrid member', site('shop')],
    ['is a home', { ...quiet, home: 'eu' }],
  ])('that %s keeps all trials across two kills, and its 2,000 count after it rejoins', async (_, options) => {
    await using sim = await simulate([quiet, options]);
    let [office, shop] = sim.nodes;
    define(shop);
    teach(office, 600);
    await sim.advance(40_000);
    sim.partition([shop]);
    for (const total of [1_600, 2_600]) {
      teach(shop, 1_000);
      await sim.advance(1_000);
      sim.crash(shop);
      shop = await sim.restart(shop);
      expect(await learnt(shop)).toEqual(['large', total]);
      // The feeds of the last start are gone from the disk by then.
      await sim.advance(90_000);
    }
    teach(office, 600);
    expect(await learnt(office)).toEqual(['large', 1_200]);
    sim.heal();
    await sim.advance(30_000);
    for (const node of sim.nodes) expect(await learnt(node)).toEqual(['large', 3_200]);
  });

  it('corrects a rating that the other side has stored, and the other way round', async () => {
    await using sim = await simulate([quiet, site('shop')]);
    const [office, shop] = sim.nodes;
    define(shop);
    const small = await define(office).trial({ among: ['small'] });
    const large = await define(office).trial({ among: ['large'] });
    await sim.advance(10_000);
    sim.partition([shop]);
    await office.variables.rate(small.id, 1);
    await shop.variables.rate(large.id, 'failed');
    await sim.advance(10_000);
    await shop.variables.rate(small.id, 'failed');
    await office.variables.rate(large.id, 1);
    await sim.advance(10_000);
    sim.heal();
    await sim.advance(30_000);
    for (const node of [office, shop, await sim.add(quiet)]) {
      await define(node).get();
      const choices = define(node).explain().learnt?.choices ?? [];
      expect(Object.fromEntries(choices.map((choice) => [choice.value, choice]))).toMatchObject({
        small: { failed: 1, pending: 0 },
        large: { trials: 1, failed: 0, pending: 0 },
      });
    }
  });

  it('has less regret with nine others than alone, though each is offline half the time', {
    tags: ['large'],
  }, async () => {
    await using sim = await simulate([quiet, ...Array.from({ length: 10 }, (_, at) => site(`site-${at}`))]);
    const sites = sim.nodes.slice(1);
    const rng = seededRng(1);
    const rates = { choices: ['0.4', '0.5', '0.55', '0.6', '0.7'], default: '0.4', learn: true } as const;
    const regret = { together: 0, alone: 0 };
    async function regretOf(mesh: Mesh, name: string): Promise<number> {
      const variable = mesh.variables.choice(name, rates);
      const value = await variable.suggest();
      variable.report(Number(rng.float() < Number(value)), { value });
      return 0.7 - Number(value);
    }
    for (let shift = 0; shift < 4; shift++) {
      sim.heal();
      for (const offline of sites.filter((_, at) => at % 2 === shift % 2)) sim.partition([offline]);
      for (let round = 0; round < 40; round++) {
        for (const [at, mesh] of sites.entries()) {
          regret.together += await regretOf(mesh, 'together');
          regret.alone += await regretOf(mesh, `alone-${at}`);
        }
        await sim.advance(400);
      }
    }
    expect(regret.together).toBeLessThan(0.6 * regret.alone);
  });
});

describe('the stored sums', () => {
  it('hold the trials of departed nodes, and grow by a few bytes for each', { tags: ['large'] }, async () => {
    await using sim = await simulate([quiet]);
    const [office] = sim.nodes;
    define(office);
    async function bytesAfter(departures: number): Promise<number> {
      for (let at = 0; at < departures; at++) {
        const node = await sim.add(quiet);
        teach(node, 10);
        await node.stop();
      }
      await sim.advance(10_000);
      return (await sumsOf(office).get('model/base'))!.value.length;
    }
    const early = await bytesAfter(30);
    const late = await bytesAfter(30);
    expect(await learnt(office)).toEqual(['large', 600]);
    expect(late - early).toBeLessThan(30 * 50);
    // The receipts of all writers share pages, so no node leaves an entry of its own.
    const keys = await Array.fromAsync(sumsOf(office).entries(), ({ key }) => key);
    expect(keys).toEqual(['model/0', 'model/1', 'model/base']);
  });

  it('stay bounded after thousands of writers, and a site that starts offline still has them all', async () => {
    await using sim = await simulate([quiet, site('shop')]);
    const [office, shop] = sim.nodes;
    const rng = seededRng(1);
    const all = new Ledger(0);
    for (let at = 1; at <= 3_000; at++) {
      const writer = new Ledger(2 ** 47 + at);
      const trial = { point: { '': at % 2 ? 'large' : 'small' }, context: `${rng.below(60)}`.repeat(200), at };
      writer.rate({ ...trial, ratedAt: at, id: 0, by: at, score: (at % 2) / 2 + rng.float() / 2 });
      for (const { bytes } of writer.segments()) all.take(bytes);
      if (at % 250 === 0) all.takeBase(all.nextBase());
    }
    const base = all.nextBase();
    // It is too large for one entry of a feed.
    expect(base.length).toBeGreaterThan(32_768);
    expect(base.length).toBeLessThan(65_536);
    await sumsOf(office).set('model/base', base);
    teach(office, 2);
    await sim.advance(40_000);
    sim.partition([shop]);
    sim.crash(shop);
    expect(await learnt(await sim.restart(shop))).toEqual(['large', 3_002]);
  });

  it('cost little traffic while busy, and none afterwards', async () => {
    await using sim = await simulate([quiet, quiet, quiet]);
    for (const node of sim.nodes) define(node);
    using writes = vi.spyOn(FeedEntries.prototype, 'set');
    const segments = () => writes.mock.calls.filter(([key]) => key.startsWith('s/'));
    for (let tick = 0; tick < 100; tick++) {
      for (const node of sim.nodes) teach(node, 2);
      await sim.advance(100);
    }
    await sim.advance(45_000);
    expect(segments().length).toBeLessThan(150);
    expect(segments().reduce((sum, [, bytes]) => sum + (bytes as Uint8Array).length, 0)).toBeLessThan(300_000);
    for (const feed of new Set(writes.mock.contexts as FeedEntries[]))
      expect([...feed.keys()].filter((key) => key.startsWith('s/'))).toEqual([]);

    const stored = await Array.fromAsync(sumsOf(sim.nodes[0]).entries());
    writes.mockClear();
    await sim.advance(60_000);
    expect(writes.mock.calls.filter(([key]) => /^[sbt]\//.test(key))).toEqual([]);
    expect(await Array.fromAsync(sumsOf(sim.nodes[0]).entries())).toEqual(stored);
    expect(await learnt(sim.nodes[2])).toEqual(['large', 600]);
  });

  it('are kept apart for names that are long or begin alike', async () => {
    await using sim = await simulate([quiet]);
    const names = ['a', 'a/base', 'a/0', 'x'.repeat(256)];
    for (const [at, name] of names.entries()) teach(sim.nodes[0], 40 + at, name);
    await sim.advance(10_000);
    const fresh = await sim.add(quiet);
    for (const [at, name] of names.entries()) expect(await learnt(fresh, name)).toEqual(['large', 40 + at]);
  });

  it('are not replaced by a node whose clock is an hour behind', async () => {
    await using sim = await simulate([quiet, quiet]);
    const [office, slow] = sim.nodes;
    teach(office, 40);
    await sim.advance(10_000);
    sim.stepClock(slow, -3_600_000);
    teach(slow, 2);
    await sim.advance(20_000);
    expect(await learnt(office)).toEqual(['large', 42]);
  });
});

it('the list of release 9a22271f counts once beside the sums, until an agreement deletes it', async () => {
  await using sim = await simulate([quiet, quiet]);
  const [first, second] = sim.nodes;
  const list = Array.from({ length: 40 }, (_, at) => ({
    at: at + 1,
    by: hashOf(`user-${at % 7}`),
    id: hashOf(`key-${at}`),
    value: hashOf(at % 2 ? 'large' : 'small'),
    score: at % 2,
  }));
  const released = first.coordination.map('quorate/trials');
  await released.set('model', { s: 0, t: writeTrials(list) });
  for (const node of sim.nodes) expect(await learnt(node)).toEqual(['large', 40]);
  expect(await learnt(first, 'mode')).toEqual(['small', 0]);
  // A step that began before the upgrade is repeated.
  define(second).report(1, { value: 'large', by: 'user-1', key: 'key-1' });
  teach(second, 20);
  await second.stop();
  expect(await learnt(await sim.restart(second))).toEqual(['large', 60]);

  await define(first).coordinate({ value: 'small' });
  await sim.advance(10_000);
  for (const node of sim.nodes) expect(await learnt(node)).toEqual(['small', 0]);
  expect(await released.get('model')).toMatchObject({ value: { t: { length: 0 } } });
});
