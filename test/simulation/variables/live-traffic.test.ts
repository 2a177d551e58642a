/** What `suggest` and `report` learn from traffic that is noisy, uneven or unrated. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh, Variable } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

const simulate = () => simulateMesh({ nodes: 1, seed: 1 });
const define = (mesh: Mesh, choices: readonly string[]): Variable<string> =>
  mesh.variables.choice('model', { choices, default: choices[0] as string, learn: true });
const shareOf = (choice: string, used: readonly string[]): number =>
  used.filter((value) => value === choice).length / used.length;

interface Traffic {
  readonly count: number;
  /** How often each choice gets a thumbs-up. The others are never rated. */
  readonly rates: Readonly<Record<string, number>>;
  readonly hasUsers?: boolean;
}

async function serve(sim: SimulatedMesh, model: Variable<string>, traffic: Traffic): Promise<string[]> {
  const rng = seededRng(traffic.count);
  const used: string[] = [];
  while (used.length < traffic.count) {
    const value = await model.suggest();
    const rate = traffic.rates[value];
    const by = traffic.hasUsers ? `user${used.length}` : undefined;
    if (rate !== undefined) model.report(Number(rng.float() < rate), { value, by });
    if (used.push(value) % 100 === 0) await sim.advance(100);
  }
  return used;
}

it('the latest report with a key counts, on whichever node it is made', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [first, second] = [define(sim.nodes[0], ['a', 'b']), define(sim.nodes[1], ['a', 'b'])];
  async function rate(model: Variable<string>, value: string, score: number): Promise<void> {
    for (let user = 0; user < 20; user++) model.report(score, { value, by: `user${user}`, key: value });
    await sim.advance(2_000);
  }
  await rate(first, 'b', 0.5);
  await rate(first, 'a', 1);
  await rate(second, 'a', 0);
  expect(first.explain()).toMatchObject({ value: 'b', learnt: { trials: 40 } });
});

it('follows a change of the scores, although those who gave the old ones report no more', async () => {
  await using sim = await simulate();
  const model = define(sim.nodes[0], ['large', 'small']);
  await serve(sim, model, { count: 600, rates: { large: 0.9, small: 0.6 }, hasUsers: true });
  expect(model.value).toBe('large');
  const used = await serve(sim, model, { count: 5_000, rates: { large: 0, small: 0.6 } });
  expect(shareOf('large', used.slice(-1_000))).toBeLessThan(0.25);
  expect(model.value).toBe('small');
});

it.each(['a', 'unrated'])('a choice without scores gets about its even share at most: default %s', async (first) => {
  await using sim = await simulate();
  const model = define(sim.nodes[0], [...new Set([first, 'a', 'b', 'c', 'unrated'])]);
  const used = await serve(sim, model, { count: 200, rates: { a: 0.6, b: 0.7, c: 0.9 } });
  expect(shareOf('unrated', used)).toBeLessThan(0.35);
  expect(shareOf('unrated', await serve(sim, model, { count: 500, rates: {} }))).toBeLessThan(0.35);
});

it('the value is one that was tried, however wide the range', async () => {
  await using sim = await simulate();
  const tokens = sim.nodes[0].variables.integer('tokens', { min: 1, max: 128_000, default: 96_000, learn: true });
  for (let round = 0; round < 10; round++)
    for (const value of [1_024, 96_000, 128_000]) tokens.report(value === 1_024 ? 0.95 : 0.1, { value });
  expect(tokens.value).toBe(1_024);
});

it('remembers a winner that was evaluated before the others', async () => {
  await using sim = await simulate();
  const model = define(sim.nodes[0], ['bad', 'good']);
  for (const value of ['good', 'bad'])
    for (let trial = 0; trial < 600; trial++) model.report(value === 'good' ? 0.9 : 0.1, { value });
  expect(model.value).toBe('good');
});

it('gives most requests to the clear winner of 40 prompts', async () => {
  await using sim = await simulate();
  const rates = Object.fromEntries(Array.from({ length: 40 }, (_, index) => [`p${index}`, index === 2 ? 0.9 : 0.5]));
  const used = await serve(sim, define(sim.nodes[0], Object.keys(rates)), { count: 2_500, rates });
  expect(shareOf('p2', used.slice(-500))).toBeGreaterThan(0.7);
});
