/** An office and two shops exchange numbered messages through random faults. Each must arrive once, and in order. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { seeds, size } from '../seeds.ts';
import { agent, fleet, shopNamed, upTo } from './mail.ts';

const names = ['north', 'south'];
const faults = ['lost replies', 'lost requests', 'cut', 'shop crashes', 'office crashes', 'replacement'] as const;
/** Longer than the agents keep their runs, so only the cursors can recognise a repeat. */
const longMs = 70_000;

it.each(seeds(8))('seed %i', async (seed) => {
  const rng = seededRng(seed);
  const below = (limit: number): number => rng.below(limit);
  await using world = await fleet(
    names.map((name) => shopNamed(name)),
    { seed, zoneLatency: { minMs: 20, maxMs: 60 } },
  );
  const { sim, deploy } = world;
  const office = (): Mesh => sim.nodes[0] as Mesh;
  const shops = names.map((name, index) => ({
    till: `till/${name}`,
    ledger: `ledger/${name}`,
    mesh: (): Mesh => sim.nodes[index + 1] as Mesh,
    /** The numbers that each device has sent, the present one last. */
    sold: [[]] as number[][],
    told: [] as number[],
    /** How many the office had told when the last device died. */
    toldBefore: 0,
  }));
  type Shop = (typeof shops)[number];
  let next = 0;
  const numbered = (log: number[]): number[] => {
    const items = upTo(1 + below(5)).map(() => next++);
    log.push(...items);
    return items;
  };
  const sell = ({ mesh, till, ledger, sold }: Shop) =>
    agent(mesh(), till).tell({ to: ledger, items: numbered(sold.at(-1) as number[]) });
  const tell = ({ till, ledger, told }: Shop) => agent(office(), ledger).tell({ to: till, items: numbered(told) });
  const trade = () => Promise.all(shops.flatMap((shop) => [sell(shop), tell(shop)]));

  const plan = upTo(size(1, 3)).flatMap(() => faults);
  while (plan.length > 0) {
    const [fault] = plan.splice(below(plan.length), 1);
    const shop = shops[below(shops.length)] as Shop;
    await trade();
    // The fault meets the batches or their replies on the way.
    await sim.advance(below(100));
    if (fault === 'replacement') {
      sim.crash(shop.mesh());
      shop.sold.push([]);
      shop.toldBefore = shop.told.length;
      await tell(shop);
      deploy(await sim.replace(shop.mesh()));
    } else if (fault === 'shop crashes' || fault === 'office crashes') {
      const victim = fault === 'shop crashes' ? shop.mesh() : office();
      sim.crash(victim);
      await sim.advance(below(longMs));
      deploy(await sim.restart(victim));
    } else {
      if (fault !== 'lost requests') sim.cut([office()], [shop.mesh()]);
      if (fault !== 'lost replies') sim.cut([shop.mesh()], [office()]);
      await trade();
      await sim.advance(longMs + below(longMs));
      sim.heal();
    }
    await sim.advance(15_000 + below(30_000));
  }
  await trade();
  await sim.advance(120_000);

  for (const { mesh, till, ledger, sold, told, toldBefore } of shops) {
    const counted = await agent(office(), ledger).notes();
    // A dead device takes its last sales with it, and what it had received.
    const prefixes = sold.slice(0, -1).map((all) => all.slice(0, all.filter((one) => counted.includes(one)).length));
    expect(counted).toEqual([...prefixes, sold.at(-1)].flat());
    const heard = await agent(mesh(), till).notes();
    expect(heard).toEqual(told.slice(Math.min(toldBefore, told.length - heard.length)));
  }
  for (const mesh of sim.nodes)
    for (const channel of mesh.health().channels ?? []) expect(channel).toMatchObject({ backlog: 0, losses: [] });
});
