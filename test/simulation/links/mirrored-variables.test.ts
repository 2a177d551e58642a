/** The hub's variables at its sites, and what the sites learn, on whole nodes in virtual time. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { contentsOf, findingOf, quiet, shopWith, trafficOf, until } from './mirrors.ts';

const refused = { code: 'NOT_PERMITTED' };

async function restartIn1970(sim: SimulatedMesh, shop: Mesh, variable: string): Promise<Mesh> {
  const date = shop.variables.get(variable)?.mirror?.asOf as number;
  sim.partition([shop]);
  sim.crash(shop);
  sim.stepClock(shop, -date);
  return sim.restart(shop);
}

describe('a setting', () => {
  const vatOf = (mesh: Mesh, more = {}) => mesh.variables.float('vat', { min: 0, max: 30, default: 0, ...more });
  const nodes = [quiet, shopWith({ variables: ['vat', 'variant', 'volume'] })] as const;

  it.each(['set', 'coordinate', 'strong'])(
    'is right from the first read after an offline restart (%s)',
    async (how) => {
      await using sim = await simulateMesh({ nodes });
      const [office, shop] = sim.nodes;
      const terms = how === 'strong' ? { sync: how } : {};
      const changes = vatOf(shop, terms).watch()[Symbol.asyncIterator]();
      await (how === 'coordinate' ? vatOf(office).coordinate({ value: 19 }) : vatOf(office, terms).set(19));
      expect((await changes.next()).value).toMatchObject({ value: 19 });
      await sim.advance(3_000);
      const vat = vatOf(await restartIn1970(sim, shop, 'vat'), terms);
      expect([vat.value, await vat.get(), vat.mirror?.ageMs]).toEqual([19, 19, Number.POSITIVE_INFINITY]);
    },
  );

  it('that was agreed outlasts the offline restarts of a hybrid member too, until it is deleted', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, { ...quiet, mode: 'hybrid', zone: 'shop-7' }] });
    let [office, shop] = sim.nodes;
    await vatOf(office).coordinate({ value: 19 });
    await until(sim, () => vatOf(shop).value === 19);
    sim.partition([shop]);
    shop = await sim.restart(await sim.restart(shop));
    expect([vatOf(shop).value, await vatOf(shop).get()]).toEqual([19, 19]);
    await office.coordination.map('quorate/variables').delete('vat');
    sim.heal();
    await until(sim, () => vatOf(shop).value === 0);
  });

  it('is read-only, needs a grant, and keeps its value while the office does not define it', async () => {
    await using sim = await simulateMesh({ nodes });
    const [first, shop] = sim.nodes;
    await vatOf(first).set(19);
    await expect(vatOf(shop).set(7)).rejects.toThrow("scope: 'zone'");
    await expect(vatOf(shop).coordinate()).rejects.toMatchObject(refused);
    await expect(shop.variables.boolean('open').get()).rejects.toMatchObject(refused);
    await shop.variables.boolean('lights', { scope: 'zone' }).set(true);
    await until(sim, () => vatOf(shop).value === 19);

    sim.crash(first);
    const office = await sim.restart(first);
    await sim.advance(90_000);
    expect([await vatOf(shop).get(), vatOf(shop).mirror?.ageMs]).toEqual([19, 0]);
    await office.links.setGrant('shop-7', {});
    await sim.advance(10_000);
    await expect(vatOf(shop).get()).rejects.toMatchObject(refused);
  });

  it("counts under the site's older definition, or fails clearly", async () => {
    await using sim = await simulateMesh({ nodes });
    const [office, shop] = sim.nodes;
    await vatOf(office, { max: 50 }).coordinate({ value: 19 });
    await until(sim, () => vatOf(shop).value === 19);
    await vatOf(office, { max: 50 }).coordinate({ value: 40 });
    await until(sim, () => vatOf(shop).conflict);
    await expect(vatOf(shop).get()).rejects.toMatchObject({ code: 'DEFINITION_CONFLICT' });
    expect(vatOf(shop).value).toBe(19);
  });
});

describe('learning', () => {
  const modelOf = (mesh: Mesh) => mesh.variables.choice('model', { choices: ['a', 'b'], default: 'a', learn: true });
  const trialsOf = (mesh: Mesh): number => modelOf(mesh).explain().learnt?.trials ?? 0;
  const grant = { variables: [{ name: 'model', can: ['read', 'report'] }] } as const;
  const reader = shopWith({ variables: [{ name: 'model', can: ['read'] }] }, 'shop-8');

  async function practise(mesh: Mesh, count: number): Promise<void> {
    for (let done = 0; done < count; done++) {
      const { id, value } = await modelOf(mesh).trial();
      await modelOf(mesh).rate(id, value === 'b' ? 0.9 : 0.2);
    }
  }

  it('goes on offline in 1970, goes up under a grant, and comes down to the fleet', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant), reader] });
    const [office, first, other] = sim.nodes;
    await modelOf(office).coordinate({ value: 'a' });
    await until(sim, () => modelOf(first).agreed && modelOf(other).agreed);
    const shop = await restartIn1970(sim, first, 'model');
    await practise(shop, 60);
    await practise(other, 1);
    await sim.advance(10_000);
    expect(await modelOf(shop).get()).toBe('b');
    sim.heal();
    await until(sim, () => modelOf(other).value === 'b');
    await sim.advance(130_000);
    expect(sim.nodes.map(trialsOf)).toEqual([60, 60, 61]);

    await modelOf(office).coordinate({ value: 'a' });
    await sim.advance(10_000);
    expect(sim.nodes.map(trialsOf)).toEqual([0, 0, 0]);
  });

  it("lets the office rate a site's tickets, while each side keeps its key", async () => {
    await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant)] });
    const [office, shop] = sim.nodes;
    const ada = { subject: 'ada' };
    const ofOffice = await modelOf(office).trial(ada);
    const own = await modelOf(shop).trial(ada);
    expect(await modelOf(shop).rate(own.id, 0.5, ada)).toEqual({ counted: true });
    await expect(modelOf(shop).rate(ofOffice.id, 1, ada)).rejects.toMatchObject(refused);
    await expect(modelOf(office).rate(own.id, 1, ada)).rejects.toMatchObject(refused);
    expect(Object.keys(await contentsOf(office, 'quorate/ticket-keys'))).toHaveLength(1);

    for (let entry = 0; entry < 20; entry++) {
      const { id, value } = await modelOf(shop).trial({ among: [entry % 2 ? 'a' : 'b'] });
      await office.variables.rate(id, Number(value === 'b'));
    }
    await until(sim, () => sim.nodes.every((mesh) => trialsOf(mesh) === 21));
    expect(await modelOf(shop).get()).toBe('b');
  });

  it('works in actions, through a node of the hub that does not define the variable', async () => {
    const nodes = [quiet, { ...quiet, acceptLinks: false }, shopWith(grant)] as const;
    await using sim = await simulateMesh({ nodes, replay: true });
    const [, office, shop] = sim.nodes;
    const till = defineAgent({
      name: 'till',
      home: 'byKey',
      actions: {
        async sell({ flow }) {
          const model = flow.variable('model');
          await model.rate((await model.trial()).id, 1);
        },
      },
    });
    for (const mesh of [office, shop]) modelOf(mesh);
    await shop.agents.host(till);
    await Promise.all(Array.from({ length: 10 }, (_, key) => shop.agents.get(till, `shop-7/${key}`).sell()));
    await until(sim, () => trialsOf(office) >= 10);
    expect(modelOf(office).explain().learnt).toMatchObject({ trials: 10, agents: 1 });
  });

  it('says so while the hub cannot check the trials, and sends them when it can', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant)] });
    const [office, shop] = sim.nodes;
    await practise(shop, 5);
    await until(sim, () => findingOf(shop, 'trials'));
    expect(findingOf(shop, 'trials')).toContain('Define it there');
    await until(sim, () => trialsOf(office) === 5 && findingOf(shop, 'trials') === undefined);
  });

  it('costs a site about a megabyte a day while the office learns all the time', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, reader] });
    const [office, shop] = sim.nodes;
    const learn = async (minutes: number): Promise<void> => {
      for (const end = sim.now + minutes * 60_000; sim.now < end; await sim.advance(5_000)) await practise(office, 1);
    };
    await learn(3);
    expect((await trafficOf(shop, () => learn(10))) * 144).toBeLessThan(1_500_000);
    await until(sim, () => trialsOf(shop) === trialsOf(office));
  });

  it.each(seeds(8))('counts each trial once through lost replies and crashes (seed %i)', async (seed) => {
    await using sim = await simulateMesh({ seed, nodes: [quiet, shopWith(grant), shopWith(grant, 'shop-8')] });
    const rng = seededRng(seed);
    const anyNode = (): Mesh => sim.nodes[rng.below(3)] as Mesh;
    for (let step = 0; step < 16; step++) {
      for (const mesh of sim.nodes) await practise(mesh, 2);
      await sim.advance(2_000 + rng.below(40_000));
      const [fault, node] = [rng.below(4), anyNode()];
      if (fault === 0) {
        sim.crash(node);
        await sim.restart(node);
      } else if (fault === 1) sim.cut([sim.nodes[0]]);
      else sim.heal();
    }
    sim.heal();
    await until(sim, () => sim.nodes.every((mesh) => trialsOf(mesh) >= 96));
    await sim.advance(200_000);
    expect(sim.nodes.map(trialsOf)).toEqual([96, 96, 96]);
  });
});
