/** The measures of a variable and their limits, on whole nodes in virtual time. */
import { describe, expect, it } from 'vitest';
import type { Mesh, Trial, TrialRequest, Variable } from '../../../src/index.ts';
import { measuresLogOf } from '../../../src/protocols/variables/learning/measures/stored.ts';
import { readTicket, type Ticket, writeTicket } from '../../../src/protocols/variables/learning/ticket.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { findingOf, quiet, shopWith, until } from '../links/mirrors.ts';

const measures = { cost: { unit: 'cents', max: 2 }, words: {} };
const modelOf = (mesh: Mesh, more = {}, name = 'model'): Variable<string> =>
  mesh.variables.choice(name, { choices: ['small', 'large'], default: 'large', learn: true, measures, ...more });
const alone = { nodes: [quiet] } as const;
const costly = { small: 1, large: 5 };

/** `large` scores better. */
function teach(model: Variable<string>, costs: Record<string, number> = costly): void {
  for (let round = 0; round < 40; round++)
    for (const [value, cost] of Object.entries(costs))
      model.report({ score: value === 'large' ? 0.9 : 0.4, cost: cost + (round % 2) / 10 }, { value });
}

const costsOf = (model: Pick<Variable<unknown>, 'explain'>) => model.explain().measures?.[0]?.choices ?? [];
const countsOf = (model: Variable<string>): number[] => costsOf(model).map(({ trials }) => trials);

async function trialsOf(model: Variable<string>, count: number, request?: TrialRequest): Promise<Trial<string>[]> {
  const trials: Trial<string>[] = [];
  while (trials.length < count) trials.push(await model.trial(request));
  return trials;
}

const shareOfLarge = (trials: readonly Trial<string>[]): number =>
  trials.filter(({ value }) => value === 'large').length / trials.length;

it('a choice whose ratings lack a limited measure is excluded, until it has one within the limit', async () => {
  await using sim = await simulateMesh(alone);
  const model = modelOf(sim.nodes[0]);
  teach(model, { small: 1 });
  for (let round = 0; round < 40; round++) model.report({ score: 0.9, cost: undefined }, { value: 'large' });
  await sim.advance(5_000);
  expect(await model.get()).toBe('small');
  expect(model.explain().measures).toMatchObject([{ name: 'cost', unmeasured: ['large'] }, { name: 'words' }]);
  expect(findingOf(sim.nodes[0], 'measures')).toContain('large is excluded (its ratings lack cost)');
  teach(model, { large: 1 });
  await sim.advance(5_000);
  expect([await model.get(), findingOf(sim.nodes[0], 'measures')]).toEqual(['large', undefined]);
});

describe('a rating', () => {
  it('replaces only what it names, and needs no score', async () => {
    await using sim = await simulateMesh(alone);
    const model = modelOf(sim.nodes[0]);
    const { id } = await model.trial({ among: ['small'] });
    expect(await model.rate(id, { cost: 9, words: 100 })).toEqual({ counted: true });
    expect(model.explain().learnt).toBeUndefined();
    await sim.advance(10_000);
    await model.rate(id, { score: 'failed', cost: 1, words: undefined });
    await sim.nodes[0].variables.rate(id, { score: 0.5 });
    await model.get();
    expect(model.explain()).toMatchObject({
      learnt: { trials: 1, choices: expect.arrayContaining([expect.objectContaining({ trials: 1, failed: 0 })]) },
      measures: [
        { name: 'cost', unit: 'cents', max: 2, choices: [{ value: 'small', trials: 1, mean: 1 }] },
        { name: 'words', choices: [{ value: 'small', trials: 1, mean: 100 }] },
      ],
    });
    for (const cost of [7, 3]) model.report({ cost }, { value: 'large', key: 'once' });
    expect(costsOf(model)[1]).toMatchObject({ trials: 1, mean: 3 });
  });

  it('is refused whole if any part is wrong', async () => {
    await using sim = await simulateMesh(alone);
    const { variables } = sim.nodes[0];
    const model = modelOf(sim.nodes[0]);
    const { id } = await model.trial({ subject: 'ada' });
    const plain = modelOf(sim.nodes[0], { measures: undefined }, 'plain');
    const ticketOf = (variable: string): string => writeTicket({ ...(readTicket(id) as Ticket), variable });
    for (const [wrong, why] of [
      [() => model.rate(id, { score: 1, cots: 1 }), "Did you mean 'cost'"],
      [() => model.rate(id, { score: 1, toString: 1 } as never), 'not among its `measures`'],
      [() => model.rate(id, { score: 1, cost: Number.NaN }), 'cost must be a number'],
      [() => model.rate(id, { score: 1, cost: 'failed' }), 'cost must be a number'],
      [() => model.rate(id, { score: 1, cost: null } as never), 'cost must be a number'],
      [() => model.rate(id, { score: 2, cost: 1 }), 'score must be a number'],
      [() => model.rate(id, {}), 'score must be a number'],
      [() => model.rate(id, { score: 1, cost: 1 }, { subject: 'ada' }), 'on behalf of a subject'],
      [() => variables.rate(id, { cost: 1 }, { subject: 'ada' }), 'on behalf of a subject'],
      [() => variables.rate(ticketOf('unknown'), { cost: 1 }), 'unknown'],
      [() => variables.rate(ticketOf(measuresLogOf('model')), 1), '`id` of a trial'],
      [async () => model.report({ score: 1, cots: 1 }, { value: 'small' }), 'cots'],
      [async () => model.report({}, { value: 'small' }), 'must be a number'],
      [async () => plain.rate((await plain.trial()).id, { cost: 1 }), 'not among its `measures`'],
    ] as const)
      await expect(wrong(), String(wrong)).rejects.toThrow(why);
    expect([model.explain().learnt, costsOf(model), plain.explain().measures]).toEqual([undefined, [], undefined]);
    expect(await model.rate(id, { score: 1 }, { subject: 'ada' })).toEqual({ counted: true });
  });
});

it('measures need choices that learn, and valid names and limits', async () => {
  await using sim = await simulateMesh(alone);
  const [mesh] = sim.nodes;
  const heat = { min: 0, max: 2, default: 1 };
  for (const [wrong, why] of [
    [() => modelOf(mesh, { learn: false }), 'needs `learn`'],
    [() => modelOf(mesh, { measures: {} }), '1 to 8'],
    [() => modelOf(mesh, { measures: { score: {} } }), "other than 'score'"],
    [() => modelOf(mesh, { measures: { cost: 2 } }), '{ unit, min, max }'],
    [() => modelOf(mesh, { measures: { cost: { most: 2 } } }), 'most'],
    [() => modelOf(mesh, { measures: { cost: { min: 2, max: 1 } } }), 'min below its max'],
    [() => modelOf(mesh, {}, measuresLogOf('model')), 'reserved'],
    [() => mesh.variables.float('heat', { ...heat, learn: true, measures }), 'for each choice'],
    [() => mesh.variables.joint('writer', { settings: { heat }, measures } as never), 'for each choice'],
  ] as const)
    expect(wrong, String(wrong)).toThrow(why);
  expect(modelOf(mesh, { measures: { words: { max: undefined }, cost: measures.cost } })).toBe(modelOf(mesh));
  const cites = mesh.variables.boolean('cites', { learn: true, measures: { valid: { min: 0.9 } } });
  for (let round = 0; round < 40; round++) cites.report({ valid: 0 }, { value: false });
  expect(await cites.get()).toBe(true);
});

describe('a choice that breaks a limit', () => {
  it('gets only probes, and is neither the value nor the winner', async () => {
    await using sim = await simulateMesh(alone);
    const model = modelOf(sim.nodes[0]);
    const { id: previous } = await model.trial({ among: ['large'] });
    const changes = model.watch()[Symbol.asyncIterator]();
    await model.floor('large', 0.3);
    teach(model);
    await sim.advance(2_000);
    expect((await changes.next()).value).toMatchObject({ value: 'small' });
    expect([await model.get(), await model.get({ context: 'pt' })]).toEqual(['small', 'small']);
    for (const request of [{}, { user: 'ada' }, { user: 'bob', previous }, { among: ['small', 'large'] }])
      expect(shareOfLarge(await trialsOf(model, 500, request))).toSatisfy((share) => share > 0 && share < 0.05);
    for (const { value, probability } of await trialsOf(model, 200))
      expect(probability).toBeCloseTo(value === 'large' ? 0.02 : 0.98, 9);
    expect(model.explain().summary).toContain(
      'large is excluded despite its floor (cost is 5.05 cents, and its max is 2 cents)',
    );
    expect(model.explain().learnt?.choices).toMatchObject([
      { value: 'small', chance: 1 },
      { value: 'large', chance: 0, avoided: 'excluded' },
    ]);
    expect(costsOf(model)).toMatchObject([{ value: 'small' }, { value: 'large', breaks: 'max' }]);
    const verdict = await model.verdict({ among: ['small', 'large'] });
    expect(verdict).toMatchObject({
      value: 'small',
      excluded: ['large'],
      summary: expect.stringContaining("excludes 'large'"),
    });
    expect(findingOf(sim.nodes[0], 'measures')).toBeUndefined();
  });

  it('yields to `among` and to brakes', async () => {
    await using sim = await simulateMesh(alone);
    const model = modelOf(sim.nodes[0]);
    teach(model);
    expect(await model.trial({ among: ['large'] })).toMatchObject({ value: 'large', probability: 1 });
    await model.pin('large');
    expect([await model.get(), (await model.trial()).probability]).toEqual(['large', 1]);
    expect(model.explain().summary).toContain('large breaks a limit');
    await model.disable('large');
    expect(await model.trial()).toMatchObject({ value: 'small', probability: 1 });
    await model.release('large');
    await model.cap('small', 0.3);
    for (const { value, probability } of await trialsOf(model, 20))
      expect(probability).toBeCloseTo(value === 'large' ? 0.7 : 0.3, 9);
    await until(sim, () => findingOf(sim.nodes[0], 'measures'));
  });

  it('goes on if all do, with a warning, until `coordinate` deletes the measures', async () => {
    await using sim = await simulateMesh(alone);
    const model = modelOf(sim.nodes[0]);
    const { id } = await model.trial();
    teach(model, { small: 4, large: 5 });
    expect(shareOfLarge(await trialsOf(model, 100))).toBeGreaterThan(0.8);
    await until(sim, () => findingOf(sim.nodes[0], 'measures')?.includes('small breaks a limit (cost is 4.05 cents'));
    await model.coordinate({ value: 'small' });
    expect(await model.rate(id, { cost: 1 })).toEqual({ counted: false, reason: 'overruled' });
    expect(costsOf(model)).toEqual([]);
    await until(sim, () => findingOf(sim.nodes[0], 'measures') === undefined);
  });

  it('comes back after an incident, also if there are only a few users', async () => {
    await using sim = await simulateMesh(alone);
    const model = modelOf(sim.nodes[0]);
    async function serveUntil(wanted: string, cost: number): Promise<number> {
      for (let served = 0; ; served++) {
        const { id, value } = await model.trial({ user: `user-${served % 3}` });
        await model.rate(id, value === 'large' ? { score: 0.9, cost } : { score: 0.4, cost: 1 });
        if (served % 20 === 0) await sim.advance(1_000);
        if (model.value === wanted || served > 3_000) return served;
      }
    }
    teach(model, { small: 1, large: 1.5 });
    expect(await serveUntil('small', 10)).toBeLessThan(40);
    expect(await serveUntil('large', 1.5)).toBeLessThan(1_000);
  });
});

it('measures outlast a partition and a restart of all, and bind a node that only observes', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, quiet, { ...quiet, home: 'north' }], validators: 1 });
  sim.partition([sim.nodes[1]]);
  teach(modelOf(sim.nodes[1]));
  await sim.advance(5_000);
  for (const mesh of [...sim.nodes]) sim.crash(mesh);
  sim.heal();
  await Promise.all(sim.nodes.map((mesh) => sim.restart(mesh)));
  const [first, , other] = sim.nodes;
  await until(sim, () => modelOf(first).value === 'small');
  const workflow = other.workflows.define('ask', async (flow) => {
    const model = flow.variable('model');
    await model.rate((await model.trial({ among: ['small'] })).id, { cost: 1 });
    await model.report({ cost: 5 }, { value: 'large' });
    return model.get();
  });
  expect(await (await workflow.start()).result()).toBe('small');
  await until(sim, () => countsOf(modelOf(first)).join() === '41,41');
  expect(other.variables.announced().map(({ name }) => name)).toEqual(['model']);
});

describe('a linked site', () => {
  // The longest name leaves no room for the suffix of the measures' log.
  const name = 'm'.repeat(256);
  const siteThatCan = (can: readonly ('read' | 'report')[], zone?: string) =>
    shopWith({ variables: [{ name, can }] }, zone);

  it("sends its measures once under the variable's grant, and gets those of the fleet", async () => {
    const nodes = [quiet, siteThatCan(['read', 'report']), siteThatCan(['read'], 'shop-8')] as const;
    await using sim = await simulateMesh({ nodes });
    const at = (index: 0 | 1 | 2): Variable<string> => modelOf(sim.nodes[index], {}, name);
    await at(0).coordinate({ value: 'large' });
    await until(sim, () => at(1).agreed && at(2).agreed);
    sim.partition([sim.nodes[1]]);
    teach(at(1));
    at(2).report({ cost: 1 }, { value: 'small' });
    expect(await at(1).get()).toBe('small');
    await sim.advance(10_000);
    sim.crash(sim.nodes[1]);
    await sim.restart(sim.nodes[1]);
    sim.heal();
    await until(sim, () => at(2).value === 'small' && costsOf(at(2)).length === 2);
    await sim.advance(130_000);
    expect([at(0), at(1), at(2)].map(countsOf)).toEqual([
      [40, 40],
      [40, 40],
      [41, 40],
    ]);
    await at(0).coordinate({ value: 'large' });
    await sim.advance(10_000);
    expect([at(0), at(1), at(2)].map((model) => [model.value, ...countsOf(model)])).toEqual([
      ['large'],
      ['large'],
      ['large'],
    ]);
  });

  it('keeps its measures while the hub defines none', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, siteThatCan(['read', 'report'])] });
    const [office, shop] = sim.nodes;
    const before = modelOf(office, { measures: undefined }, name);
    teach(modelOf(shop, { version: 2 }, name));
    await until(
      sim,
      () => before.explain().learnt?.trials === 80 && findingOf(shop, 'trials')?.includes('with measures'),
    );
    before[Symbol.dispose]();
    const after = modelOf(office, { version: 2 }, name);
    await until(sim, () => countsOf(after).join() === '40,40' && findingOf(shop, 'trials') === undefined);
  });
});
