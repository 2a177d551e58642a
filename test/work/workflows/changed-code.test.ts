/** Runs whose code changes: patches, keys, questions, and replays that differ. */
import { describe, expect, it } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { pause } from '../../../src/base/runtime/clock.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { Patches } from '../../../src/work/workflows/run/core/patches.ts';
import { Scene } from './scene.ts';

/** Steps that note their keys. Those in `hanging` never end. */
function stepsOf(scene: Scene) {
  const seen: string[] = [];
  const hanging = new Set<string>();
  const step = (flow: Flow, name: string) =>
    flow.step(name, ({ key }) => {
      seen.push(`${name} ${key}`);
      return hanging.has(name) ? pause(scene.shared.clock, 3_600_000) : undefined;
    });
  return { seen, hanging, step };
}

describe('a patch', () => {
  function order(scene: Scene) {
    const { seen, hanging, step } = stepsOf(scene);
    const code = (screens: 'never' | 'patched' | 'always') => ({
      async order(flow: Flow) {
        await flow.event('go');
        if (screens === 'always' || (screens === 'patched' && flow.patched('screen'))) await step(flow, 'screen');
        await step(flow, 'charge');
        await flow.event('ship');
      },
    });
    return { seen, hanging, code };
  }

  it('applies to the runs that have not passed it, and can be deleted when the others have ended', async () => {
    const scene = new Scene();
    const { seen, code } = order(scene);
    await scene.deploy(code('never'));
    const [past, before] = [
      await scene.client.start('order', 0, { id: 'a' }),
      await scene.client.start('order', 0, { id: 'b' }),
    ];
    await past.signal('go');
    await scene.pass(100);
    await scene.deploy(code('patched'));
    await before.signal('go');
    await scene.pass(100);
    await scene.deploy(code('patched'));
    await past.signal('ship');
    expect(await scene.resultOf(past)).not.toBeInstanceOf(Error);
    await scene.deploy(code('always'), { patches: ['screen'] });
    await before.signal('ship');
    expect(await scene.resultOf(before)).not.toBeInstanceOf(Error);
    expect(seen).toEqual(['charge a/charge.0', 'screen b/screen.0', 'charge b/charge.0']);
    expect((await before.steps()).map(({ name, state }) => `${name} ${state}`)).toEqual(
      ['go', 'screen', 'charge', 'ship'].map((name) => `${name} done`),
    );
  });

  it.each([
    [true, ['charge a/1', 'charge a/1']],
    [false, ['charge a/charge.0', 'charge a/charge.0']],
  ])('does not apply where a step may have begun unrecorded (by position: %s)', async (keysByPosition, expected) => {
    const scene = new Scene();
    const { seen, hanging, code } = order(scene);
    await scene.deploy(code('never'), { keysByPosition });
    const run = await scene.client.start('order', 0, { id: 'a' });
    hanging.add('charge');
    await run.signal('go');
    await scene.until(() => seen.length === 1);
    hanging.clear();
    // An open run keeps the keys that it has.
    await scene.deploy(code('patched'));
    await run.signal('ship');
    expect(await scene.resultOf(run)).not.toBeInstanceOf(Error);
    expect(seen).toEqual(expected);
  });

  it('is stored before its first step begins, so that older code stops, until the patch is back', async () => {
    const scene = new Scene();
    const { seen, hanging, code } = order(scene);
    await scene.deploy(code('patched'));
    const run = await scene.client.start('order', 0, { id: 'a' });
    hanging.add('screen');
    await run.signal('go');
    await scene.until(() => seen.length === 1);
    hanging.clear();
    await scene.deploy(code('never'));
    await scene.pass(100);
    expect(await run.status()).toMatchObject({ state: 'stuck', reason: expect.stringContaining("the patch 'screen'") });
    expect(await scene.resultOf(run)).toMatchObject({ code: 'DEFINITION_CONFLICT', data: { patch: 'screen' } });
    const result = run.result();
    await scene.deploy(code('patched'));
    await run.signal('ship');
    expect(await scene.resultOf(run)).not.toBeInstanceOf(Error);
    await result;
    expect(seen).toEqual(['screen a/screen.0', 'screen a/screen.0', 'charge a/charge.0']);
    await run.resume(); // A program that resumes by hand may come too late.
  });

  it('goes with the outcomes into a rerun', async () => {
    const scene = new Scene();
    const { seen, code } = order(scene);
    await scene.deploy(code('patched'));
    const run = await scene.client.start('order', 0, { id: 'a' });
    await Promise.all([run.signal('go'), run.signal('ship')]);
    expect(await scene.resultOf(run)).not.toBeInstanceOf(Error);
    const again = await run.rerun({ from: 'charge', id: 'b' });
    await again.signal('ship');
    expect(await scene.resultOf(again)).not.toBeInstanceOf(Error);
    expect(seen).toEqual(['screen a/screen.0', 'charge a/charge.0', 'charge b/charge.0']);
  });
});

it('a failed step with a key by position keeps that in its rerun, and no added step takes it', async () => {
  const scene = new Scene();
  const { seen, step } = stepsOf(scene);
  const charge = (flow: Flow) =>
    flow.step('charge', ({ key }) =>
      seen.push(`charge ${key}`) === 1 ? Promise.reject(new Error('lost')) : undefined,
    );
  await scene.deploy({ work: charge }, { keysByPosition: true });
  const run = await scene.client.start('work', 0, { id: 'a' });
  expect(await scene.resultOf(run)).toBeInstanceOf(Error);
  await scene.deploy({ work: (flow: Flow) => step(flow, 'screen').then(() => charge(flow)) });
  expect(await scene.resultOf(await run.rerun({ id: 'b' }))).not.toBeInstanceOf(Error);
  expect(seen).toEqual(['charge a/0', 'screen b/screen.0', 'charge a/0']);
});

it.each([
  [3, { name: 'screen', is: 'unknown', stopsAnyCode: true }],
  [true, undefined],
])('code without a list stops at a patch whose note has its call, and not at an older one: %s', (value, conflict) => {
  const patches = new Patches(undefined);
  patches.learn({ kind: 'began', at: 0, node: '', name: 'patch screen', value: encodeValue(value) }, 1);
  expect([patches.conflictBefore(2), patches.conflictBefore(3)]).toEqual([undefined, conflict]);
});

it('named keys tell repeats apart, and fit into a header whatever the name', async () => {
  const scene = new Scene();
  const { seen, step } = stepsOf(scene);
  const names = ['mail', 'mail', 'mail.0', 'grüße\r\n', 'x'.repeat(200)];
  await scene.deploy({ work: (flow: Flow) => flow.map(names, (name) => step(flow, name)) });
  expect(await scene.resultOf(await scene.client.start('work', 0, { id: 'a' }))).not.toBeInstanceOf(Error);
  const keys = seen.map((line) => line.split(' ').at(-1));
  expect(new Set(keys).size).toBe(names.length);
  for (const key of keys) expect(key).toMatch(/^a\/[\w~.-]{1,30}$/);
});

describe('a replay that differs has no effect', () => {
  it('if the difference comes after a call that the journal lacks', async () => {
    const scene = new Scene();
    const { seen, hanging, step } = stepsOf(scene);
    hanging.add('charge');
    await scene.deploy({ work: (flow: Flow) => Promise.all([step(flow, 'charge'), step(flow, 'mail')]) });
    const run = await scene.client.start('work', 0, { id: 'a' });
    await scene.pass(100);
    await scene.deploy({ work: (flow: Flow) => Promise.all([step(flow, 'screen'), step(flow, 'charge')]) });
    await scene.pass(100);
    await run.resume();
    await scene.deploy({ work: (flow: Flow) => Promise.all([flow.approve('screen'), step(flow, 'charge')]) });
    await run.resume();
    await scene.pass(100);
    expect(await run.status()).toMatchObject({ state: 'stuck', waitsFor: [] });
    expect(seen).toEqual(['charge a/charge.0', 'mail a/mail.0']);
  });

  it('if the code throws at an old result, and says so', async () => {
    const scene = new Scene();
    const work = (use: (found: object) => unknown) => ({
      async work(flow: Flow) {
        use(await flow.step('find', () => ({})));
        await flow.event('go');
      },
    });
    await scene.deploy(work(String));
    const run = await scene.client.start('work');
    await scene.pass(100);
    await scene.deploy(work((found) => Object(found).user.id));
    expect(`${await scene.resultOf(run)}`).toContain(
      "throws before it (Cannot read properties of undefined (reading 'id'))",
    );
  });

  it('if the code returns without a step that is being retried', async () => {
    const scene = new Scene();
    await scene.deploy({
      work: (flow: Flow) => flow.step('charge', () => Promise.reject(new Error('lost')), { retries: 9 }),
    });
    const run = await scene.client.start('work');
    await scene.pass(100);
    await scene.deploy({ work: () => 'free' });
    expect(`${await scene.resultOf(run)}`).toContain("if (!flow.patched('charge removed'))");
  });
});

describe('an answer counts only for the question that was shown', () => {
  const refund = (euros: number, paid: number[], padding = '') => ({
    async refund(flow: Flow) {
      await flow.approve('manager', { euros, padding });
      await flow.event('pay');
      paid.push(euros);
    },
  });

  it.each([
    ['open', 0],
    ['answered', 0],
    ['answered', 100_000],
  ])('if that is %s, with %i more bytes', async (when, bytes) => {
    const scene = new Scene();
    const [paid, padding] = [[] as number[], 'x'.repeat(bytes)];
    await scene.deploy(refund(50, paid, padding));
    const run = await scene.client.start('refund');
    await scene.pass(100);
    if (when === 'answered') await run.approve('manager', true);
    await scene.deploy(refund(500, paid, padding));
    await scene.pass(100);
    if (when === 'open') await run.approve('manager', true);
    await run.signal('pay');
    expect(`${await scene.resultOf(run)}`).toContain('asks another question');
    await scene.deploy(refund(50, paid, padding));
    await scene.until(() => paid.length > 0);
    expect(paid).toEqual([50]);
  });

  it('in a rerun', async () => {
    const scene = new Scene();
    const paid: number[] = [];
    await scene.deploy(refund(50, paid));
    const run = await scene.client.start('refund');
    await scene.pass(100);
    await Promise.all([run.approve('manager', true), run.signal('pay')]);
    expect(await scene.resultOf(run)).not.toBeInstanceOf(Error);
    await scene.deploy(refund(500, paid));
    expect(`${await scene.resultOf(await run.rerun({ from: 'pay' }))}`).toContain('asks another question');
    expect(paid).toEqual([50]);
  });
});
