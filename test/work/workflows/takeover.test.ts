/** What a run keeps when its process changes: attempts, deadlines, errors, keys, and the order of undoing. */
import { expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { pause } from '../../../src/base/runtime/clock.ts';
import { describeThrown } from '../../../src/base/thrown.ts';
import { createMesh } from '../../../src/control/create-mesh.ts';
import type { Flow, StepContext } from '../../../src/work/workflows/calls.ts';
import { Scene } from './scene.ts';

it.each(['step', 'undo'])('the attempts and the backoff of a %s', async (place) => {
  const scene = new Scene();
  const tries: [attempt: number, at: number][] = [];
  const fail = ({ attempt }: StepContext): never => {
    tries.push([attempt, scene.shared.clock.now()]);
    throw new Error('busy');
  };
  const options = { retries: 2, backoffMs: 20_000, undo: (_: unknown, context: StepContext) => fail(context) };
  const work = async (flow: Flow) => {
    await flow.step('a', place === 'step' ? fail : () => 1, options);
    throw new Error('It fails.');
  };
  const run = await scene.client.start('work');
  for (let life = 0; life < 100 && tries.length < 3; life++) {
    await scene.deploy({ work });
    await scene.pass(7_000);
  }
  expect(await scene.resultOf(run)).toMatchObject({ code: 'WORKFLOW_FAILED' });
  expect(tries.map(([attempt]) => attempt)).toEqual([1, 2, 3]);
  const [first, second, third] = tries.map(([, at]) => at) as [number, number, number];
  expect(second - first).toBeGreaterThanOrEqual(15_000);
  expect(third - second).toBeGreaterThanOrEqual(30_000);
});

it.each([
  ['sleep', (flow: Flow) => flow.sleep(60_000)],
  ['approval', (flow: Flow) => flow.approve('pay', null, { timeoutMs: 60_000 }).catch(() => undefined)],
])('a %s counts from when it begins, and goes on counting without a process', async (_, work) => {
  const scene = new Scene();
  const run = await scene.client.start('work');
  await scene.pass(3_600_000);
  await scene.deploy({ work });
  const began = scene.shared.clock.now();
  await scene.pass(1_000);
  scene.kill();
  await scene.pass(40_000);
  await scene.deploy({ work });
  await scene.resultOf(run);
  expect(scene.shared.clock.now() - began).toBeCloseTo(60_000, -3);
});

it('an error is the same on a replay, in the parent, in the result and in the history', async () => {
  const scene = new Scene();
  const cause = Object.assign(new Error('certificate has expired'), { code: 'CERT_HAS_EXPIRED' });
  const thrown = Object.assign(new TypeError('fetch failed', { cause }), { status: 502 });
  const caught: Error[] = [];
  const codes = {
    async work(flow: Flow) {
      const error = await flow.step('fetch', () => Promise.reject(thrown)).catch((failure) => failure);
      caught.push(error.cause);
      await flow.event('go');
      throw error.cause;
    },
    parent: (flow: Flow) => flow.child('work', null, { id: 'child' }),
  };
  await scene.deploy(codes);
  const [parent, child] = [await scene.client.start('parent'), scene.client.get('child')];
  await scene.until(() => caught.length === 1);
  await scene.deploy(codes);
  await child.signal('go');
  const { cause: inParent } = (await scene.resultOf(parent)) as { cause: { cause: Error } };
  const { cause: inResult } = (await scene.resultOf(child)) as Error;
  for (const error of [...caught, inResult, inParent.cause.cause]) {
    expect(error).toBeInstanceOf(TypeError);
    expect(error).toMatchObject({ message: 'fetch failed', status: 502, cause: { code: 'CERT_HAS_EXPIRED' } });
  }
  expect(caught).toHaveLength(2);
  expect((await child.history()).find(({ what }) => what === 'failed')?.value).toEqual(describeThrown(thrown));
});

it('a key stays for the same work, and never comes again for other work', async () => {
  const scene = new Scene();
  const keys: string[] = [];
  const codeOf = (name: string, ms: number) => ({
    async work(flow: Flow, round: number) {
      await flow.step(name, ({ key }) => {
        keys.push(key);
        return pause(scene.shared.clock, ms);
      });
      await flow.child('child');
      return round === 0 ? flow.continueAsNew(1) : undefined;
    },
    child: (flow: Flow) => flow.step('part', ({ key }) => keys.push(key)),
  });
  const run = await scene.client.start('work', 0, { id: 'nightly' });
  for (const name of ['charge', 'charge', 'reserve']) {
    await scene.deploy(codeOf(name, 5_000));
    await scene.pass(2_000);
  }
  expect([(await run.status()).state, keys.length]).toEqual(['stuck', 2]);
  await scene.deploy(codeOf('charge', 5_000));
  await scene.resultOf(run);
  await run.delete();
  await scene.resultOf(await scene.client.start('work', 1, { id: 'nightly' }));
  expect(keys.slice(0, 3)).toEqual(Array(3).fill('nightly/charge.0'));
  expect([keys.length, new Set(keys).size]).toEqual([8, 6]);
});

it('a parent waits for a stuck child, and both end after a rollback', async () => {
  const scene = new Scene();
  const undo = vi.fn();
  const codeOf = (name: string) => ({
    order: (flow: Flow) =>
      flow.step('charge', () => 1, { undo }).then(() => flow.child('ship', null, { id: 'parcel' })),
    ship: (flow: Flow) => flow.step(name, () => 1).then(() => flow.event('picked')),
  });
  const [order, parcel] = [await scene.client.start('order'), scene.client.get('parcel')];
  for (const name of ['pack', 'box']) {
    await scene.deploy(codeOf(name));
    await scene.pass(5_000);
  }
  expect([(await order.status()).state, (await parcel.status()).state]).toEqual(['running', 'stuck']);
  await scene.deploy(codeOf('pack'));
  await parcel.signal('picked', 'shipped');
  expect([await scene.resultOf(order), undo.mock.calls]).toEqual(['shipped', []]);
});

it.each([0, 1, 2, 3, 4, 5])(
  'undoing goes backwards through children, with a kill after %i seconds',
  async (seconds) => {
    const scene = new Scene();
    const undone = new Set<string>();
    const deploy = (flow: Flow, name: string) =>
      flow.step(name, () => 1, { undo: () => pause(scene.shared.clock, 1_000).then(() => undone.add(name)) });
    const codes = {
      async site(flow: Flow) {
        await deploy(flow, 'network');
        await flow.child('part', 'kept');
        await flow.child('region', null, { undo: true });
        await flow.child('app', null, { id: 'app' });
      },
      region: (flow: Flow) => deploy(flow, 'region').then(() => flow.child('part', 'database', { undo: true })),
      part: deploy,
      app: (flow: Flow) => deploy(flow, 'app').then(() => flow.event('retire')),
    };
    await scene.deploy(codes);
    const run = await scene.client.start('site');
    await scene.pass(100);
    await run.cancel();
    await scene.pass(seconds * 1_000 - 100);
    await scene.deploy(codes);
    expect(await scene.resultOf(run)).toMatchObject({ data: { state: 'cancelled' } });
    expect([...undone]).toEqual(['app', 'database', 'region', 'network']);
  },
);

it('a cancelled parent does not wait for a run that it did not start', async () => {
  const scene = new Scene();
  await scene.deploy({
    waits: (flow) => flow.event('never'),
    work: (flow) => flow.child('waits', 1, { id: 'shared' }),
  });
  const [other, run] = [await scene.client.start('waits', 1, { id: 'shared' }), await scene.client.start('work')];
  await scene.pass(100);
  await run.cancel();
  expect(await scene.resultOf(run)).toMatchObject({ data: { state: 'cancelled' } });
  expect((await other.status()).state).toBe('running');
});

it('a step uses no attempt while the mesh has no quorum', async () => {
  const scene = new Scene();
  let outages = 3;
  const lock = ({ attempt }: StepContext) => {
    if (outages-- > 0) throw new QuorateError('NO_QUORUM', 'as the test wants');
    return attempt;
  };
  await scene.deploy({ work: (flow) => flow.step('lock', lock) });
  expect(await scene.resultOf(await scene.client.start('work'))).toBe(1);
});

it('neither a retry nor an undo overlaps an attempt that ends soon after its timeout', async () => {
  const scene = new Scene();
  let [running, most] = [0, 0];
  const slow = async () => {
    most = Math.max(most, ++running);
    await pause(scene.shared.clock, 3_000);
    running -= 1;
  };
  const work = async (flow: Flow) => {
    await flow.step('first', () => 1, { undo: slow });
    await flow.step('slow', slow, { timeoutMs: 1_000, retries: 2, backoffMs: 100 });
  };
  await scene.deploy({ work });
  await scene.resultOf(await scene.client.start('work'));
  expect(most).toBe(1);
});

it('a run that returns without its steps says so', async () => {
  const scene = new Scene();
  await scene.deploy({ work: (flow) => void flow.step('send', () => pause(scene.shared.clock, 1_000)) });
  await scene.resultOf(await scene.client.start('work'));
  expect(scene.warnings).toMatchObject([{ data: { steps: ['send'] } }]);
});

it('timers fire between steps that never wait', async () => {
  await using mesh = await createMesh();
  let [steps, most] = [0, 0];
  const timer = setInterval(() => {
    steps = 0;
  });
  const compute = () => {
    most = Math.max(most, ++steps);
    for (const end = performance.now() + 6; performance.now() < end;);
  };
  mesh.workflows.define('item', (flow) => flow.step('compute', compute));
  const batch = mesh.workflows.define('batch', (flow) =>
    flow.map(Array.from({ length: 40 }), () => flow.child('item')),
  );
  await (await batch.start()).result();
  clearInterval(timer);
  expect(most).toBeLessThan(10);
});
