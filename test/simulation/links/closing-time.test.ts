/** A shop of three tills is switched off in the evening, and one of them never starts again. */
import { describe, expect, test } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import type { SimulatedNodeOptions } from '../../../src/testing.ts';
import { half } from '../seeds.ts';
import { agent, fleet, photoOf, shopNamed } from './mail.ts';

const keeping = { coordination: { keepAtLeast: 3 } };
const shrinking = { coordination: { keepAtLeast: 1 } };
const cluster = { mode: 'cluster', home: 'shop' } as const;
const orders = ['012', '021', '102', '120', '201', '210'];
const seatsOf = (till: Mesh) => till.coordination.status().zone ?? till.coordination.status();
const findingOf = (node: Mesh, check: string) => node.health().findings.find((one) => one.check === check);
const sell = (till: Mesh, ...items: unknown[]) => agent(till, 'till/shop').tell({ to: 'ledger/shop', items });

/** Resolves with a shop whose tills all have a seat. They are listed in `order`. */
async function opened(order: string, options: (index: number) => SimulatedNodeOptions = () => ({})) {
  const world = await fleet([0, 1, 2].map((at) => ({ ...shopNamed('shop'), name: `till-${at}`, ...options(at) })));
  const { sim, office, deploy } = world;
  async function until(isDone: () => boolean | Promise<boolean>): Promise<void> {
    for (const end = sim.now + 120_000; !(await isDone()); await sim.advance(500)) expect(sim.now).toBeLessThan(end);
  }
  const all = sim.nodes.slice(1);
  await until(() => all.every((till) => seatsOf(till).present.length === 3));
  const booked = () => agent(office, 'ledger/shop').notes();
  return {
    ...world,
    until,
    tills: [...order].map((at) => all[Number(at)]) as [Mesh, Mesh, Mesh],
    start: async (till: Mesh) => deploy(await sim.restart(till)),
    recover: async (till: Mesh) => deploy(await sim.recover(till)),
    link: async () => (await office.links.list())[0]!,
    /** The last sale arrives after all others, so nothing is missing or repeated later. */
    async expectBooked(...sales: unknown[]) {
      await until(async () => (await booked()).includes(sales.at(-1)));
      expect(await booked()).toEqual(sales);
    },
  };
}

describe('by default', () => {
  const cases = orders.flatMap((order, at) =>
    ['stop', 'crash', 'both'].map((how, shift) => ({ order, how, dead: (at + shift) % 3 })),
  );

  test.each(half(cases))('two tills go on: order $order, $how, number $dead dies', async ({ order, how, dead }) => {
    await using shop = await opened(order);
    const { sim, office, tills } = shop;
    sim.partition([office]);
    for (const [at, till] of tills.entries()) {
      if (at < 2) await sell(till, at);
      if (how === 'crash' || (how === 'both' && at === 0)) sim.crash(till);
      else await till.stop();
      await sim.advance(15_000);
    }
    sim.heal();
    const [first] = await Promise.all(tills.filter((_, at) => at !== dead).map(shop.start));
    await shop.until(() => first!.health().ready);
    await sell(first!, 'morning');
    await shop.expectBooked(0, 1, 'morning');
  });

  test('the only till that is left revives the site', async () => {
    await using shop = await opened('012');
    const [first, second, last] = shop.tills;
    await sell(first, 'early');
    await first.stop();
    await sell(second, 'late');
    await shop.expectBooked('early', 'late');
    for (const till of [second, last]) shop.sim.crash(till);
    await shop.sim.advance(120_000);
    await sell(await shop.recover(first), 'morning');
    await shop.expectBooked('early', 'late', 'morning');
  });

  test('a linked cluster keeps the seats of both its groups', async () => {
    await using shop = await opened('012', () => cluster);
    const [first, second, last] = shop.tills;
    await first.stop();
    await second.stop();
    expect([last.coordination.status(), seatsOf(last)].map(({ validators }) => validators.length)).toEqual([3, 3]);
  });

  test('a linked cluster is revived as a whole', async () => {
    await using shop = await opened('012', () => cluster);
    const [first, ...others] = shop.tills;
    await sell(first, 'evening');
    for (const till of others) shop.sim.crash(till);
    await shop.sim.advance(20_000);
    const recovered = await shop.recover(first);
    await recovered.coordination.map('of the root').set('key', 1);
    await sell(recovered, 'morning');
    await shop.expectBooked('evening', 'morning');
  });

  test('the hub finds nothing wrong with a shop that is closed', async () => {
    await using shop = await opened('210');
    for (const till of shop.tills) {
      await till.stop();
      await shop.sim.advance(40_000);
    }
    const { state, report, troubles } = await shop.link();
    expect(report?.findings.map(({ check }) => check)).toContain('agreement');
    expect({ state, troubles }).toEqual({ state: 'offline', troubles: [] });
    expect(shop.office.health().findings).toEqual([]);
  });

  test.each([1, 2])(
    'one till that keeps three seats prevails, and health names the others (number %i)',
    async (which) => {
      await using shop = await opened('012', (at) => (at === which ? {} : shrinking));
      const [first, second, last] = shop.tills;
      await shop.until(() => findingOf(first, 'seats') !== undefined);
      expect(findingOf(first, 'seats')?.found).toContain(`these do not: till-0, till-${3 - which}`);
      await first.stop();
      await second.stop();
      expect(seatsOf(last).validators).toHaveLength(3);
    },
  );

  test('a site with fewer devices than it asks for says that one disk holds everything', async () => {
    await using world = await fleet([{ ...shopNamed('shop'), ...keeping }]);
    expect(findingOf(world.shop, 'seats')?.found).toContain('asks for 3 validators, but one disk holds everything');
    expect(findingOf(world.office, 'site copies')?.found).toBe('one disk holds everything at 1 site: shop');
  });
});

describe('with keepAtLeast: 1', () => {
  test.each(half(orders))('the hub hears of the only copy, however fast the tills stop: %s', async (order) => {
    await using shop = await opened(order, () => shrinking);
    const { sim, office, tills } = shop;
    for (const till of tills) {
      await till.stop();
      await sim.advance(till === tills[0] ? 5_000 : 0);
    }
    await sim.advance(60_000);
    expect(await shop.link()).toMatchObject({ state: 'offline', troubles: ['copies'] });
    expect(findingOf(office, 'site copies')).toMatchObject({
      found: 'one disk holds everything at 1 site: shop (offline)',
      advice: expect.stringContaining('keepAtLeast: 1'),
    });

    const last = await shop.start(tills[2]);
    await sell(last, 'alone');
    await shop.expectBooked('alone');
    expect(findingOf(last, 'margin')?.found).toContain('so one disk holds everything');
    await Promise.all(tills.slice(0, 2).map(shop.start));
    await shop.until(async () => (await shop.link()).troubles?.length === 0);
  });

  const cases = orders.flatMap((order) => ['up', 'down'].map((line) => ({ order, line })));

  test.each(half(cases))('the till that health names revives the site: $order, line $line', async ({ order, line }) => {
    await using shop = await opened(order, () => shrinking);
    const { sim, office, tills } = shop;
    if (line === 'down') sim.partition([office]);
    await sell(tills[0], 1);
    if (order < '12') await tills[0].stop();
    else sim.crash(tills[0]);
    await sim.advance(15_000);
    await sell(tills[1], 2, photoOf(100_000));
    await tills[1].stop();
    await sim.advance(15_000);
    await tills[2].stop();
    sim.heal();

    const morning = await Promise.all(tills.slice(0, 2).map(shop.start));
    await sim.advance(20_000);
    for (const till of morning)
      expect(findingOf(till, 'agreement')?.advice).toContain(`'quorate recover' on till-${order[1]} only`);
    const [other, chosen] = morning;
    await shop.recover(chosen!);
    await shop.until(() => other!.health().ready);
    await sell(other!, 3);
    await shop.expectBooked(1, 2, 100_000, 3);
  });

  /** Resolves after the last till has sold alone, once while it had the link and once without. */
  async function afterLoneSales() {
    const shop = await opened('012', () => shrinking);
    const { sim, office, tills } = shop;
    await tills[0].stop();
    sim.partition([office]);
    await sell(tills[1], 'shared');
    await tills[1].stop();
    sim.heal();
    await sell(tills[2], 'sent alone');
    await shop.expectBooked('shared', 'sent alone');
    sim.partition([office]);
    await sell(tills[2], 'kept alone');
    await tills[2].stop();
    await sim.advance(120_000);
    sim.heal();
    return shop;
  }

  test('what the dead till has delivered is not sent again, also after a second recovery', async () => {
    await using shop = await afterLoneSales();
    const once = await shop.recover(shop.tills[1]);
    await sell(once, 'first');
    await shop.expectBooked('shared', 'sent alone', 'first');
    await sell(await shop.recover(once), 'second');
    await shop.expectBooked('shared', 'sent alone', 'first', 'second');
  });

  test('a dead till that returns gets no link, and joins when the operator has chosen', async () => {
    await using shop = await afterLoneSales();
    const recovered = await shop.recover(shop.tills[1]);
    await sell(recovered, 'revived');
    await shop.sim.advance(180_000);
    const { group = '' } = seatsOf(recovered);
    const returned = await shop.start(shop.tills[2]);
    await shop.until(() => findingOf(shop.office, 'clones') !== undefined);
    expect(findingOf(recovered, 'agreement')?.advice).toContain(`quorate validators follow ${group.slice(0, 8)}`);
    await returned.coordination.validators.follow(group);
    await shop.until(() => recovered.health().ready && returned.health().ready);
    await sell(returned, 'together');
    await shop.expectBooked('shared', 'sent alone', 'revived', 'together');
    expect(shop.errors.splice(0).filter((text) => !text.includes('two groups'))).toEqual([]);
  });

  test('a till with later data does not follow the recovery of an older one by itself', async () => {
    await using shop = await afterLoneSales();
    const older = await shop.recover(shop.tills[0]);
    const newer = await shop.start(shop.tills[1]);
    await shop.sim.advance(30_000);
    expect(seatsOf(newer).rival?.group).toBe(seatsOf(older).group);
    expect(newer.health().ready).toBe(false);
    expect(shop.errors.splice(0)).toEqual([expect.stringContaining('two groups')]);

    // The later recovery takes the link from the earlier one.
    await older.stop();
    await sell(await shop.recover(newer), 'mended');
    await shop.expectBooked('shared', 'sent alone', 'mended');
  });
});
