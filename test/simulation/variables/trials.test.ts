/** Trials with tickets, and what they can tune, on whole nodes in virtual time. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import type { Mesh, Rating, TrialRequest, Variable } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const quiet = { logLevel: 'silent' } as const;
const simulateOne = () => simulateMesh({ nodes: [quiet] });
const simulateTwo = () => simulateMesh({ nodes: [quiet, quiet], validators: 1 });
const terms = { choices: ['small', 'medium', 'large'], default: 'small', learn: true } as const;
const define = (mesh: Mesh): Variable<string> => mesh.variables.choice<string>('model', terms);
const settings = {
  model: { choices: ['small', 'a large model with a long name'], default: 'small' },
  temperature: { min: 0, max: 2, default: 0.7 },
  cache: { default: false },
} as const;
const standingOf = (variable: Variable<string>, choice: string) =>
  variable.explain().learnt?.choices.find(({ value }) => value === choice);

async function tune<T>(
  variable: Pick<Variable<T>, 'trial' | 'rate'>,
  count: number,
  score: (value: T) => Rating,
  request?: TrialRequest,
): Promise<T[]> {
  const tried: T[] = [];
  while (tried.length < count) {
    const { id, value } = await variable.trial(request);
    await variable.rate(id, score(value));
    tried.push(value);
  }
  return tried;
}

describe('a ticket', () => {
  it('is rated and corrected on any node, also offline and without the definition', async () => {
    await using sim = await simulateTwo();
    const [here, away] = sim.nodes;
    sim.partition([away]);
    const model = define(here);
    const issue = () => model.trial({ among: ['large'] });
    const [corrected, failed] = await Promise.all([issue(), issue(), issue()]);
    await here.variables.rate(corrected.id, 1);
    await here.variables.rate(corrected.id, 1);
    expect(standingOf(model, 'large')).toMatchObject({ trials: 1, pending: 2, failed: 0 });
    await sim.advance(10_000);
    for (const { id } of [corrected, failed])
      expect(await away.variables.rate(id, 'failed')).toEqual({ counted: true });
    sim.heal();
    await sim.advance(60_000);
    expect(standingOf(model, 'large')).toMatchObject({ pending: 1, failed: 2 });
    expect(model.explain().learnt?.trials).toBe(2);
  });

  it('of a new choice counts although a node with the previous definition has rated it', async () => {
    await using sim = await simulateTwo();
    const old = define(sim.nodes[0]);
    const next = sim.nodes[1].variables.choice<string>('model', { ...terms, choices: ['small', 'new'], version: 2 });
    await old.rate((await next.trial({ among: ['new'] })).id, 1);
    await sim.advance(2_000);
    expect(standingOf(next, 'new')).toMatchObject({ trials: 1, pending: 0 });
    expect(old.explain().source).toBe('default');
  });

  it("cannot undo an operator's choice, and neither can a report that was on its way", async () => {
    await using sim = await simulateTwo();
    const model = define(sim.nodes[0]);
    const trials = await Promise.all(Array.from({ length: 20 }, () => model.trial()));
    const values = await Promise.all(trials.map(() => model.suggest()));
    await model.coordinate({ value: 'medium' });
    await sim.advance(1_000);
    for (const { id } of trials)
      expect(await sim.nodes[1].variables.rate(id, 1)).toEqual({ counted: false, reason: 'overruled' });
    for (const value of values) model.report(Number(value === 'large'), { value });
    await sim.advance(1_000);
    expect(model.explain()).toMatchObject({ value: 'medium', source: 'agreed' });
    await tune(model, 60, (value) => Number(value === 'large'));
    expect(await model.get()).toBe('large');
  });

  it('is the same in each replay of a run, and does not count once a deploy has removed its choice', async () => {
    await using sim = await simulateMesh({ nodes: [quiet], replay: true });
    const [mesh] = sim.nodes;
    const before = define(mesh);
    mesh.workflows.define('try', async (flow, choice: string) => {
      const trial = await flow.variable('model').trial({ among: [choice] });
      await flow.sleep(60_000);
      return flow.variable('model').rate(trial.id, 1);
    });
    const runs = await Promise.all(['small', 'large'].map((choice) => mesh.workflows.start('try', choice)));
    await sim.advance(1_000);
    before[Symbol.dispose]();
    const after = mesh.variables.choice<string>('model', { ...terms, choices: ['small', 'new'], version: 2 });
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual([
      { counted: true },
      { counted: false, reason: 'removed' },
    ]);
    expect(standingOf(after, 'small')).toMatchObject({ trials: 1, pending: 0 });

    const { id } = await after.trial();
    const uses = [() => after.trial(), () => mesh.variables.rate(id, 1)];
    mesh.workflows.define('careless', async (_flow, at: number) => void (await uses[at]?.()));
    for (const at of uses.keys())
      await expect((await mesh.workflows.start('careless', at)).result()).rejects.toThrow("flow.variable('model')");
  });
});

it('each context gets its own best value, and explains its own traffic', async () => {
  await using sim = await simulateOne();
  const model = define(sim.nodes[0]);
  const best = { de: 'medium', pt: 'large' };
  // A context tries the choices that lose elsewhere in about 2 % of its trials.
  for (let round = 0; round < 10; round++) {
    for (const [context, choice] of Object.entries(best))
      await tune(model, 100, (value) => (value === choice ? 0.9 : 0.2), { context });
    await sim.advance(1_000);
  }
  for (const [context, value] of Object.entries(best)) {
    expect(await model.get({ context })).toBe(value);
    expect(model.explain({ context })).toMatchObject({ value, learnt: { trials: 1_000, contexts: ['de', 'pt'] } });
    const traffic = model.explain({ context }).learnt?.traffic ?? [];
    expect(traffic.reduce((all, { trials }) => all + trials, 0)).toBeCloseTo(1_000);
    expect(traffic.at(-1)?.shares[0]).toBeGreaterThan(0.7);
  }
  expect(await model.get({ context: 'new' })).toBe(model.value);
});

it.each(['highest', 'lowest'] as const)('a user keeps a choice on every node until it is beaten: %s', async (goal) => {
  await using sim = await simulateTwo();
  const open = (mesh: Mesh) => mesh.variables.choice<string>('model', { ...terms, learn: { goal } });
  const [here, there] = [open(sim.nodes[0]), open(sim.nodes[1])];
  const assigned = (model: Variable<string>): Promise<string[]> =>
    Promise.all(Array.from({ length: 60 }, async (_, user) => (await model.trial({ user: `u${user}` })).value));
  const before = await assigned(here);
  expect(new Set(before).size).toBe(3);
  expect(await assigned(there)).toEqual(before);
  const poor = goal === 'lowest' ? 900 : 100;
  for (let round = 0; round < 40; round++)
    for (const value of terms.choices) here.report((value === 'medium' ? poor : 500) + (round % 5), { value });
  await sim.advance(2_000);
  const after = await assigned(there);
  expect(after).toEqual(before.map((value) => (value === 'medium' ? expect.stringMatching(/small|large/) : value)));
  expect(await assigned(here)).toEqual(after);
  expect((await here.trial({ user: 'u1', among: ['medium'] })).value).toBe('medium');
});

it('an observer minimises a cost on a logarithmic scale', async () => {
  await using sim = await simulateTwo();
  const learn = { goal: 'lowest', unit: 'ms' } as const;
  const rate = sim.nodes[0].variables.float('rate', { min: 1e-6, max: 1, default: 0.5, scale: 'log', learn });
  await sim.advance(1_000);
  using observed = sim.nodes[1].variables.observe('rate');
  const tried = await tune(observed, 30, (value) => 200 + 50 * Math.log10(Number(value) / 1e-4) ** 2);
  await sim.advance(2_000);
  expect(tried).toContain(rate.value);
  expect(Math.log10(rate.value)).toBeCloseTo(-4, 0);
  expect(observed.value).toBe(rate.value);
  expect(rate.explain().summary).toMatch(/expected score of [\d.]+ ms$/);
});

it('joint settings are learnt together, and another node can adopt them', async () => {
  await using sim = await simulateTwo();
  const writer = sim.nodes[0].variables.joint('writer', { settings });
  const [small, large] = settings.model.choices;
  expectTypeOf(writer.value).toEqualTypeOf<{
    readonly model: typeof small | typeof large;
    readonly temperature: number;
    readonly cache: boolean;
  }>();
  const score = ({ model, temperature }: typeof writer.value): number =>
    model === large ? temperature / 2 : 0.5 - temperature / 4;
  const ofAda = await tune(writer, 4, score, { user: 'ada', among: { cache: [true] } });
  expect(ofAda).toMatchObject(ofAda.map(() => ({ model: ofAda[0]?.model, cache: true })));
  await tune(writer, 40, score);
  await sim.advance(2_000);
  expect(score(writer.value)).toBeGreaterThan(0.8);
  const adopted = sim.nodes[1].variables.adopt('writer');
  expect(await adopted.get()).toEqual(writer.value);
  const value = { model: small, temperature: 1, cache: true };
  await adopted.coordinate({ value });
  await sim.advance(1_000);
  expect(writer.value).toEqual(value);
});

it('refuses each option that it cannot honour', async () => {
  await using sim = await simulateOne();
  const { variables } = sim.nodes[0];
  const model = define(sim.nodes[0]);
  const range = { min: 0, max: 1, default: 1 };
  const number = variables.float('number', { ...range, learn: { goal: 'highest' } });
  const writer = variables.joint('writer', { settings });
  const joint = (x: unknown, more = {}) => variables.joint('a', { settings: { x }, ...more } as never);
  const { id } = await model.trial();
  const wrong: [() => unknown, string][] = [
    [() => variables.float('a', { ...range, scale: 'log', learn: true }), 'min must be above 0'],
    [() => variables.float('a', { ...range, min: 0.1, scale: 'log' }), 'needs `learn`'],
    [() => variables.float('a', { ...range, learn: { goal: 'min' } as never }), 'highest, lowest'],
    [() => variables.float('number', { ...range, learn: { goal: 'lowest' } }), 'raise `version`'],
    [() => variables.joint('a', { settings: {} }), '1 to 8 settings'],
    [() => joint(3), 'must each be'],
    [() => joint({ ...range, default: 2 }), "'a.x' cannot be made: default"],
    [() => joint({ ...range, scal: 'log' }), "Did you mean 'scale'"],
    [() => joint(range, { learn: false }), 'cannot be false'],
    [() => joint(range, { default: { x: 1 } }), 'each of the settings'],
    [() => writer.report(1, { value: { model: 'small' } as never }), 'exactly the settings'],
    [() => writer.trial({ among: ['small'] }), 'by setting'],
    [() => model.trial({ among: [] }), 'at least one'],
    [() => model.trial({ among: ['huge'] }), '"huge"'],
    [() => model.trial({ context: 'x'.repeat(129) }), '128 bytes'],
    [() => model.get({ contxt: 'pt' } as never), "Did you mean 'context'"],
    [() => number.trial({ among: ['small'] }), 'with choices'],
    [() => number.trial({ user: 'ada' }), 'with choices'],
    [() => number.report(Number.NaN, { value: 1 }), 'must be a number'],
    [() => number.rate(id, 1), 'another variable'],
    [() => variables.rate(id, 5), 'from 0 to 1'],
    [() => variables.rate(id.slice(1), 1), 'the `id` of a trial'],
    [() => variables.boolean('plain').trial(), 'learn: true'],
    [() => variables.boolean('plain').explain({ context: 'pt' }), 'learn: true'],
  ];
  for (const [use, advice] of wrong) await expect((async () => use())()).rejects.toThrow(advice);
});
