/** The devices of one site found groups of their own before they meet. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import type { GroupMemory } from '../../../src/protocols/store/group/finder.ts';
import { resolveSimulation } from '../../../src/testing/options.ts';
import { startSimulation } from '../../../src/testing/simulation.ts';
import type { SimulatedMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { groupOf, lateTills } from './late-tills.ts';
import { photoOf, upTo } from './mail.ts';

const prices = { maps: [{ name: 'prices', can: ['read'] }] };

it.each(seeds(3))('devices that know each other found one group, however busy they are (seed %i)', async (seed) => {
  const switches: string[] = [];
  const note = (text: string): void => void (/two groups|another group/.test(text) && switches.push(text));
  const logger = { debug: note, info: note, warn: note, error: note };
  const device = { mode: 'hybrid', zone: 'shop', logger } as const;
  const stalledUntil = 10_000 + seededRng(seed).below(20_000);
  const options = resolveSimulation({ nodes: 1, validators: 'auto', seed });
  await using sim: SimulatedMesh = await startSimulation(options, ({ homeFiles }) => {
    const memory = homeFiles?.memory as GroupMemory;
    const { save } = memory;
    // A founder tells nobody of its group until that is stored, and the disk that all share has stalled.
    memory.save = (group) => sim.advance(Math.max(0, stalledUntil - sim.now)).then(() => save(group));
    return {};
  });
  const devices = await Promise.all(upTo(3).map(() => sim.add(device)));
  await sim.advance(60_000);
  expect(switches).toEqual([]);
  expect(new Set(devices.map(groupOf))).toEqual(new Set([expect.any(String)]));
});

describe.each([true, false])('with the hub in reach: %s', (isHubInReach) => {
  it.each([[[]], [[0]], [[2]]])('tills join by themselves if only %j have sold', async (sellers) => {
    await using shop = await lateTills(1, [20_000, 20_000, 20_000], { isHubInReach });
    for (const _ of upTo(3)) await shop.start(prices);
    await shop.sim.advance(5_000);
    for (const at of sellers) expect(await shop.sell(at, ['first'])).toBe(true);
    expect(shop.groups()).toHaveLength(3);
    await shop.sim.advance(60_000);
    for (const at of upTo(3)) expect(await shop.sell(at, [at])).toBe(true);
    shop.sim.heal();
    await shop.sim.advance(60_000);
    await shop.check();
    for (const till of shop.tills) expect(await till.coordination.map('prices').get('tea')).toMatchObject({ value: 3 });
  });

  it.each(seeds(8, [33]))(
    'each confirmed sale reaches the hub once, whichever group is kept (seed %i)',
    async (seed) => {
      const rng = seededRng(seed);
      const foundAtMs = upTo(3).map(() => rng.below(2) * rng.below(30_000));
      foundAtMs[rng.below(3)] = 10_000 + rng.below(20_000);
      await using shop = await lateTills(seed, foundAtMs, { isHubInReach });
      const { sim, tills, office } = shop;
      let number = 0;
      const sellSome = (at: number): Promise<boolean> => {
        const items = upTo(rng.below(4) === 0 ? 120 : 1).map(() => `sale ${number++}`);
        if (rng.below(8) === 0) return shop.sell(at, [photoOf(100_000 + number)]);
        return shop.sell(at, items, rng.below(6) === 0 ? { delayMs: 1 + rng.below(150_000) } : {});
      };
      for (const _ of upTo(3)) {
        await shop.start(rng.below(2) === 0 ? prices : {});
        await sim.advance(rng.below(300));
      }
      for (const _ of upTo(4)) {
        await Promise.all(upTo(3).map((at) => rng.below(4) > 0 && sellSome(at)));
        // The hub's answers get lost, so a till cannot know what has arrived.
        if (rng.below(5) === 0) sim.cut([office]);
        await sim.advance(rng.below(5_000));
      }

      await sim.advance(60_000);
      for (let commands = 0; shop.groups().length > 1; commands++) {
        expect(commands).toBeLessThan(4);
        expect(tills.some((till) => !till.health().ready)).toBe(true);
        const kept = shop.groups()[rng.below(shop.groups().length)] as string;
        const selling = sellSome(rng.below(3));
        await (tills[rng.below(3)] as Mesh).coordination.validators.follow(kept);
        await sim.advance(rng.below(600));
        await selling;
        if (rng.below(2) === 0) await shop.reboot(rng.below(3));
        // A group that gave way waits a minute for its rival, if the device that took the command has crashed.
        await sim.advance(70_000);
      }
      for (const at of upTo(3)) expect(await sellSome(at)).toBe(true);
      sim.heal();
      await sim.advance(240_000);
      await shop.check();
    },
  );
});

it('sends nothing again that the hub has run, also long after the hub has forgotten those runs', async () => {
  await using shop = await lateTills(1, [30_000, 30_000]);
  const { sim, office } = shop;
  const linked = await shop.start(prices);
  await sim.advance(3_000);
  const other = await shop.start(prices);
  await shop.sell(0, ['acknowledged']);
  await shop.sell(1, ['of the other till']);
  await sim.advance(3_000);
  sim.cut([office]);
  await shop.sell(0, ['arrived']);
  await sim.advance(1_000);
  sim.partition([office]);
  await shop.sell(0, ['unsent']);
  expect(await shop.notes()).toEqual(['acknowledged', 'arrived']);

  await sim.advance(60_000);
  await linked.coordination.validators.follow(groupOf(other) as string);
  await sim.advance(10_000);
  expect((await other.links.list())[0]?.backlog.outgoing).toBe(3);
  // The hub keeps the runs of the ledger for a minute.
  await sim.advance(120_000);
  sim.heal();
  await sim.advance(90_000);
  await shop.check();
  // The link and the mirror are those of the group that was kept.
  const sale = { items: [], sendOptions: {} };
  expect(await office.agents.get(shop.tillAt(office), 'shop/1').sell(sale)).toBe(groupOf(other));
  expect(await linked.coordination.map('prices').get('tea')).toMatchObject({ value: 3 });
});

it('tells the holder of a lock at once that it was given up with its group', async () => {
  await using shop = await lateTills(4, [10_000, 10_000], { isHubInReach: false });
  const [kept, left] = [await shop.start(), await shop.start()];
  const [ofKept, ofLeft] = await Promise.all(
    [kept, left].map((till) => till.coordination.lock('drawer', { scope: 'home' })),
  );
  await shop.sim.advance(40_000);
  await kept.coordination.validators.follow(groupOf(kept) as string);
  while (shop.groups().length > 1) await shop.sim.advance(10);
  await shop.sim.advance(100);
  expect([ofKept?.signal.aborted, ofLeft?.signal.aborted]).toEqual([false, true]);
});

it('keeps the link of a group that was left before it had heard of its admission', async () => {
  await using shop = await lateTills(2, [20_000, 20_000]);
  const { sim, office } = shop;
  const first = await shop.start();
  while ((await office.links.list())[0]?.state !== 'online') await sim.advance(0.1);
  sim.partition([office]);
  await shop.start();
  await shop.sell(1, ['sale']);
  await expect(first.links.key({ timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'TIMED_OUT' });
  await sim.advance(60_000);
  sim.heal();
  await sim.advance(90_000);
  await shop.check();
});

it('says in health that messages are only on the disk of a device, until its new group has them', async () => {
  await using shop = await lateTills(3, [10_000, 10_000], { isHubInReach: false });
  const { sim } = shop;
  const [kept, left] = [await shop.start(), await shop.start()];
  for (const at of upTo(2)) await shop.sell(at, [at]);
  await sim.advance(40_000);
  await left.coordination.validators.follow(groupOf(kept) as string);
  sim.partition([left]);
  await sim.advance(100);
  await shop.reboot(1);
  await sim.advance(20_000);
  const said = (): string => JSON.stringify(shop.tills[1]?.health());
  expect(said()).toContain('still only on its disk');
  sim.heal();
  await sim.advance(90_000);
  expect(said()).not.toContain('still only on its disk');
  await shop.check();
});
