/** Choices that are added and retired at run time, on whole nodes in virtual time. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import type { ObservedVariable } from '../../../src/admin.ts';
import type { Mesh, Variable } from '../../../src/index.ts';
import { baseCodec } from '../../../src/protocols/variables/learning/sums/codec.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { findingOf, quiet, shopWith, until } from '../links/mirrors.ts';

const promptOf = (mesh: Mesh, more = {}): Variable<string> =>
  mesh.variables.choice('prompt', { choices: ['plain'], default: 'plain', learn: true, extensible: true, ...more });
const alone = { nodes: [quiet] } as const;
const conflict = { code: 'CONFLICT' };
const long = 'Be brief. '.repeat(10_000);

function teach(prompt: Variable<string>, scores: Record<string, number>, rounds = 30): void {
  for (let round = 0; round < rounds; round++)
    for (const [value, score] of Object.entries(scores)) prompt.report(score + (round % 2) / 20, { value });
}

async function triedBy(prompt: Pick<ObservedVariable<unknown>, 'trial'>, count = 20): Promise<unknown[]> {
  const values = new Set<unknown>();
  for (let index = 0; index < count; index++) values.add((await prompt.trial({ user: `user-${index}` })).value);
  return [...values].sort();
}

const keysOf = (mesh: Mesh, map: string): Promise<string[]> =>
  Array.fromAsync(mesh.coordination.map(`quorate/${map}`).entries({ largeValues: false }), ({ key }) => key);

describe('a choice', () => {
  it('is added with its content, wins, is retired, and returns with its evidence', async () => {
    await using sim = await simulateMesh(alone);
    const [mesh] = sim.nodes;
    const prompt = mesh.variables.choice('prompt', {
      choices: ['plain'],
      default: 'plain',
      learn: true,
      extensible: true,
    });
    expectTypeOf(prompt.value).toEqualTypeOf<string>();
    for (const _ of [1, 2]) await prompt.add('v2', { content: long, by: 'optimiser' });
    const late = await prompt.trial({ among: ['v2'] });
    expect(late).toMatchObject({ value: 'v2', content: long });
    expect(await prompt.trial({ among: ['plain'] })).not.toHaveProperty('content');
    teach(prompt, { plain: 0.3, v2: 0.8 });
    expect(await prompt.content(await prompt.get())).toBe(long);
    await prompt.add('v3');
    expect(await prompt.verdict({ among: ['plain', 'v2'] })).toMatchObject({
      value: 'v2',
      rivals: [{ value: 'plain' }],
    });

    for (const choice of ['v3', 'v2', 'v2']) await prompt.retire(choice);
    expect([prompt.value, await prompt.get(), ...(await triedBy(prompt))]).toEqual(['plain', 'plain', 'plain']);
    expect((await prompt.trial({ among: ['v2', 'plain'] })).value).toBe('plain');
    await expect(prompt.trial({ among: ['v2'] })).rejects.toMatchObject(conflict);
    expect(await prompt.rate(late.id, 0.8)).toEqual({ counted: false, reason: 'removed' });
    expect(prompt.explain()).toMatchObject({ choices: ['plain'], retired: ['v3', 'v2'] });
    expect(await prompt.content('v2')).toBe(long);

    await expect(prompt.add('v2', { content: 'Other.' })).rejects.toMatchObject(conflict);
    await expect(prompt.add('v3', { content: 'Other.' })).rejects.toMatchObject(conflict);
    expect(await prompt.add('v2')).toMatchObject({ choices: ['plain', 'v2'], retired: ['v3'] });
    expect(await prompt.content(await prompt.get())).toBe(long);
    expect(prompt.explain().learnt?.choices[0]).toMatchObject({ value: 'v2', trials: 31 });
    expect(prompt.history().map(({ value }) => value)).toEqual(['v2', 'plain', 'v2']);
    expect(await Array.fromAsync(mesh.operationsLog.list({ about: 'v2' }))).toMatchObject([
      { verb: 'variables add' },
      { verb: 'variables retire' },
      { verb: 'variables add', target: 'prompt v2', by: 'optimiser' },
    ]);
  });

  it('keeps the brakes that an operator has set when its addition is repeated', async () => {
    await using sim = await simulateMesh(alone);
    const prompt = promptOf(sim.nodes[0]);
    const added = await prompt.add('v2', { cap: 0.1, floor: 0.1 });
    expect(added).toMatchObject({ brakes: [{ share: 0.1 }], floors: [{ share: 0.1 }] });
    await prompt.disable('v2');
    expect((await prompt.add('v2', { cap: 0.1, floor: 0.1 })).brakes).toMatchObject([{ kind: 'disabled' }]);
    expect((await prompt.add('v2', { cap: 0.2, floor: 0.2 })).brakes).toMatchObject([{ share: 0.2 }]);
    await expect(prompt.add('v3', { cap: 0.1, floor: 0.2 })).rejects.toMatchObject(conflict);
    expect(await prompt.retire('v2')).toEqual({ choices: ['plain'], retired: ['v2'], brakes: [], warnings: [] });
  });

  it('is excluded by a limit on a measure, also when it returns', async () => {
    await using sim = await simulateMesh(alone);
    const prompt = promptOf(sim.nodes[0], { measures: { cost: { max: 2 } } });
    const value = 'a-name-that-is-stored-by-its-hash';
    await prompt.add(value);
    for (let round = 0; round < 30; round++) prompt.report({ score: 1, cost: 5 }, { value });
    expect([await prompt.get(), ...(await triedBy(prompt))]).toEqual(['plain', 'plain']);
    await prompt.retire(value);
    expect(prompt.explain().measures).toMatchObject([{ choices: [] }]);
    await prompt.add(value);
    expect(prompt.explain().summary).toContain(`${value} is excluded`);
    expect(prompt.history().at(-1)?.value ?? 'plain').toBe('plain');
  });

  it('is retired as the default, but not if it is pinned or no other can take its trials', async () => {
    await using sim = await simulateMesh(alone);
    const prompt = promptOf(sim.nodes[0]);
    await expect(prompt.retire('plain')).rejects.toThrow('its last choice');
    await prompt.add('v2', { cap: 0.5 });
    await expect(prompt.retire('plain')).rejects.toThrow('no choice is left');
    await prompt.pin('v2');
    await expect(prompt.retire('v2')).rejects.toThrow('it is pinned');
    await prompt.release('v2');
    await prompt.add('v3');
    await prompt.coordinate({ value: 'v3' });
    expect(await prompt.get()).toBe('v3');
    for (const choice of ['plain', 'v3']) await prompt.retire(choice);
    expect([prompt.value, await prompt.get(), ...(await triedBy(prompt))]).toEqual(['v2', 'v2', 'v2']);
    await expect(prompt.coordinate({ value: 'v3' })).rejects.toMatchObject({ code: 'OUT_OF_RANGE' });
  });

  it('is refused with wrong options, beyond the limits, and by a variable that has not opted in', async () => {
    await using sim = await simulateMesh(alone);
    const [mesh] = sim.nodes;
    const fixed = mesh.variables.choice('fixed', { choices: ['a', 'b'], default: 'a', learn: true });
    for (const call of [fixed.add('c'), fixed.retire('b'), fixed.content('a')])
      await expect(call).rejects.toThrow('extensible: true');
    for (const wrong of [{ learn: false }, { default: 'other' }])
      expect(() => promptOf(mesh, wrong)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
    const prompt = promptOf(mesh, { choices: ['plain', ...Array.from({ length: 90 }, (_, index) => `c${index}`)] });
    for (const call of [prompt.add('x'.repeat(65)), prompt.add(''), prompt.add('x', { content: long.repeat(3) })])
      await expect(call).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    for (const call of [() => prompt.retire('typo'), () => prompt.content('typo')])
      await expect(call()).rejects.toMatchObject({ code: 'OUT_OF_RANGE' });
    const content = (index: number): string => String(index).repeat(256 * 1024);
    await Promise.all(Array.from({ length: 8 }, (_, index) => prompt.add(`v${index}`, { content: content(index) })));
    await expect(prompt.add('v8', { content: 'x' })).rejects.toThrow('bytes of content');
    await prompt.add('v8');
    await expect(prompt.add('v9')).rejects.toThrow('at most 100 choices');
  });

  it('is added and retired by the steps of a run on a node that does not define the variable', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, quiet] });
    const [definer, worker] = sim.nodes;
    promptOf(definer);
    const improve = worker.workflows.define('improve', async (flow) => {
      const prompt = flow.variable<string>('prompt');
      await prompt.add('v2', { content: 'Be kind.' });
      await prompt.retire('plain');
      return [(await prompt.trial({ among: ['v2'] })).content, await prompt.content(await prompt.get())];
    });
    expect(await (await improve.start()).result()).toEqual(['Be kind.', 'Be kind.']);
  });
});

it('keeps a bounded number of choices, contents and series if one is added and retired each day', async () => {
  await using sim = await simulateMesh(alone);
  const [mesh] = sim.nodes;
  const prompt = promptOf(mesh, { choices: ['plain', 'terse'] });
  await prompt.retire('terse');
  for (let day = 0; day < 102; day++) {
    await prompt.add(`prompt-of-the-day-${day}`, { content: `Day ${day}.`, cap: 0.1, floor: 0.1 });
    teach(prompt, { [`prompt-of-the-day-${day}`]: 0.1 }, 1);
    if (day % 20 === 0) await sim.advance(7_000);
    await prompt.retire(`prompt-of-the-day-${day}`);
  }
  await sim.advance(7_000);
  const { choices, retired, brakes } = prompt.explain();
  expect([choices, retired?.length, retired?.[0], brakes]).toEqual([['plain'], 65, 'terse', []]);
  expect(await keysOf(mesh, 'contents')).toHaveLength(64);
  const base = baseCodec.decode((await mesh.coordination.map('quorate/sums').get('prompt/base'))?.value);
  expect(new Set(base?.tally.rows.map(({ point }) => point)).size).toBe(64);
  await prompt.add('prompt-of-the-day-0', { content: 'Another text.' });
  await prompt.get();
  expect(prompt.explain().learnt).toBeUndefined();
});

it('keeps the changes through deploys, and gives none to a definition that has not opted in', async () => {
  await using sim = await simulateMesh(alone);
  const [mesh] = sim.nodes;
  let prompt = promptOf(mesh, { choices: ['plain', 'terse'] });
  const deploy = (more: object): void => {
    prompt[Symbol.dispose]();
    prompt = promptOf(mesh, more);
  };
  await prompt.add('terse', { content: 'Be terse.' });
  await expect(prompt.add('terse', { content: 'Be short.' })).rejects.toMatchObject(conflict);
  await prompt.retire('plain');
  deploy({ choices: ['plain', 'kind'], extensible: false, version: 2 });
  await prompt.cap('kind', 0.9);
  expect(await triedBy(prompt)).toEqual(['kind', 'plain']);
  deploy({ choices: ['plain', 'kind'], version: 3 });
  expect([await triedBy(prompt), await prompt.content('terse')]).toEqual([['kind', 'terse'], 'Be terse.']);
  await prompt.release('kind');
  await prompt.retire('terse');
  deploy({ version: 4 });
  await expect(prompt.trial()).rejects.toMatchObject(conflict);
  expect(prompt.explain().warnings).toEqual(["all choices of this node's definition are retired"]);
  expect((await prompt.add('terse')).warnings).toEqual([]);
});

describe('in a mesh', () => {
  const grant = { variables: [{ name: 'prompt', can: ['read', 'report'] }] } as const;

  it('a choice is never seen without its cap and content, on any node or site', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, quiet, shopWith(grant)] });
    const [own, ...others] = sim.nodes.map((mesh) => promptOf(mesh)) as [Variable<string>, ...Variable<string>[]];
    await sim.advance(3_000);
    const adding = own.add('v2', { content: long, cap: 0.1, floor: 0.1 });
    const seen = others.map(async (prompt) => {
      for (;;) {
        const trial = await prompt.trial();
        if (trial.value === 'v2') return trial;
        await sim.advance(5);
      }
    });
    for (const trial of await Promise.all(seen))
      expect(trial).toMatchObject({ content: long, probability: expect.closeTo(0.1) });
    await adding;
  });

  it('a site keeps the choices offline and after a restart, and its ratings of them reach the hub', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant)] });
    let [office, shop] = sim.nodes;
    const ofOffice = promptOf(office);
    for (const choice of ['v2', 'v3']) await ofOffice.add(choice, { content: `${choice}${long}` });
    await ofOffice.retire('plain');
    await until(sim, () => promptOf(shop).value === 'v2');
    await expect(promptOf(shop).add('v4')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    sim.partition([shop]);
    shop = await sim.restart(shop);
    const prompt = promptOf(shop);
    expect(await prompt.trial({ among: ['v3'] })).toMatchObject({ content: `v3${long}` });
    teach(prompt, { v2: 0.2, v3: 0.8 });
    await ofOffice.retire('v3');
    ofOffice[Symbol.dispose]();
    sim.heal();
    await until(sim, () => prompt.explain().retired?.length === 2);
    await expect(prompt.content('v3')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await sim.advance(150_000);
    expect(findingOf(shop, 'trials')).toBeUndefined();
    using observed = office.variables.observe('prompt');
    await observed.add('v3');
    expect(await observed.get()).toBe('v3');
  });

  it('a member that starts without the validators tries only the choices that need no content', async () => {
    await using sim = await simulateMesh({ nodes: [quiet, quiet], validators: 1 });
    let [office, member] = sim.nodes;
    promptOf(member);
    await promptOf(office).add('v2', { content: long });
    await until(sim, () => promptOf(member).explain().choices?.length === 2);
    await sim.advance(1_000);
    sim.partition([member]);
    expect(await triedBy(promptOf(member))).toEqual(['plain', 'v2']);
    member = await sim.restart(member);
    expect(await triedBy(promptOf(member))).toEqual(['plain']);
    await expect(promptOf(member).trial({ among: ['v2'] })).rejects.toMatchObject({ code: 'NO_QUORUM' });
    sim.heal();
    await sim.advance(30_000);
    await promptOf(member).trial();
    await sim.advance(1_000);
    expect(await triedBy(promptOf(member))).toEqual(['plain', 'v2']);
  });
});
