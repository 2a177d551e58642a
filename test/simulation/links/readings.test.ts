/** Messages that expire or replace each other, in whole nodes. `readings.property.test.ts` has the rules. */
import { expect, it } from 'vitest';
import type { DroppedMessages, Mesh, SendOptions } from '../../../src/index.ts';
import { agent, fleet, noise, shopNamed, upTo } from './mail.ts';

const [all, till] = ['ledger/all', 'till/shop'];
const day = 86_400_000;

const tell = (mesh: Mesh, items: readonly unknown[], options: SendOptions = {}, from = till) =>
  agent(mesh, from).tell({ to: all, items, options });

/** Returns the counts that a validator's health has, by the receiving home. */
const droppedAt = (mesh: Mesh): Record<string, DroppedMessages> =>
  Object.fromEntries(mesh.health().channels?.flatMap(({ to, dropped }) => (dropped ? [[to, dropped]] : [])) ?? []);

it('a site counts the time while it is off, and the hub the rest, by clocks that are a year apart', async () => {
  await using world = await fleet();
  const { sim, office, deploy } = world;
  sim.stepClock(world.shop, 365 * day);
  sim.partition([world.shop]);
  await sim.advance(120_000);
  await tell(world.shop, upTo(300), { expiresInMs: 5 * day });
  await tell(world.shop, ['at the hub'], { expiresInMs: 7 * day });
  await tell(world.shop, ['fresh'], { expiresInMs: 9 * day });
  await tell(world.shop, upTo(50), { replace: true });
  await tell(world.shop, ['sale']);
  await sim.advance(1_000);
  await office.agents.pause({ id: all });
  sim.crash(world.shop);
  sim.stepClock(world.shop, 6 * day);
  sim.heal();
  const shop = deploy(await sim.restart(world.shop));
  await sim.advance(60_000);
  expect(await office.workflows.list({ agent: all })).toHaveLength(4);
  sim.stepClock(office, 2 * day);
  await sim.advance(90_000);
  expect(droppedAt(shop)).toEqual({ '': { expired: 300, replaced: 49 } });
  expect(droppedAt(office)).toEqual({ '': { expired: 1, replaced: 0 } });
  await office.agents.unpause({ id: all });
  await sim.advance(5_000);
  expect(await agent(office, all).notes()).toEqual(['fresh', 49, 'sale']);
  expect(await office.workflows.list({ owed: true })).toEqual([]);
});

it('a site replaces only its own readings, also after a restore of the hub, and an erasure takes them along', async () => {
  await using world = await fleet([shopNamed('shop'), shopNamed('other')]);
  const { sim, shop, third, deploy } = world;
  await world.office.agents.pause({ id: all });
  const backup = sim.backUp(world.office);
  for (const count of upTo(3)) {
    await tell(shop, [`shop ${count}`], { replace: true });
    await tell(third, [`other ${count}`], { replace: true }, 'till/other');
    await sim.advance(2_000);
  }
  const office = deploy((await sim.restore(backup))[0]);
  await sim.advance(120_000);
  expect(droppedAt(office)).toEqual({ '': { expired: 0, replaced: 4 } });
  expect(await office.workflows.list({ agent: all })).toHaveLength(2);
  await office.access.erase('link:other');
  await office.agents.unpause({ id: all });
  await sim.advance(5_000);
  expect(await agent(office, all).notes()).toEqual(['shop 2']);
});

it('photos arrive from a camera that is faster than its line', async () => {
  await using world = await fleet();
  const { sim, office, shop } = world;
  sim.throttle(shop, { bytesPerSecond: 16_000 });
  for (const count of upTo(30)) {
    await tell(shop, [noise(150_000 + count)], { replace: true });
    await sim.advance(3_000);
  }
  expect((await agent(office, all).notes()).length).toBeGreaterThan(2);
  await sim.advance(60_000);
  const notes = await agent(office, all).notes();
  expect(notes.at(-1)).toBe(150_029);
  expect(notes.length).toBeLessThan(15);
});

it('health names a receiver without a host, although no reading for it grows old', async () => {
  await using world = await fleet([]);
  const { sim, office } = world;
  for (const count of upTo(8)) {
    await agent(office, all).tell({ to: 'diary/1', items: [count], options: { replace: true } });
    await sim.advance(5_000);
  }
  expect(office.health().findings).toMatchObject([{ found: expect.stringContaining('a backlog of 1 message') }]);
});

it('options that make no sense are refused', async () => {
  await using world = await fleet([]);
  const { office } = world;
  for (const [options, text] of [
    [{ expiresInMs: 0 }, /more than 0/],
    [{ expiresInMs: Number.NaN }, /number of milliseconds/],
    [{ expiresInMs: 5, delayMs: 5 }, /more than delayMs/],
    ...['', 'x'.repeat(257), 7].map((replace) => [{ replace }, /a key of 1 to 256/]),
  ] as [SendOptions, RegExp][])
    await expect(tell(office, [1], options, 'ledger/a')).rejects.toThrow(text);
  await expect(agent(office, 'ledger/a').ask({ to: all, options: { replace: true } })).rejects.toThrow(/replace/);
});
