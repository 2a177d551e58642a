/** A program may change an object as soon as it has handed it over, however long the mesh takes to send it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type CallContext, type Mesh, majority } from '../../src/index.ts';
import { withTrace } from '../../src/protocols/messaging/call-spans.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';

interface Numbered {
  n: number;
}

const echo = {
  ask: ({ n }: Numbered) => n,
  async *items({ n }: Numbered) {
    yield n;
  },
};
let sim: SimulatedMesh;
let a: Mesh;
let b: Mesh;

beforeEach(async () => {
  sim = await simulateMesh({ nodes: 2, seed: 1 });
  [a, b] = sim.nodes as unknown as [Mesh, Mesh];
});
afterEach(() => sim[Symbol.asyncDispose]());

/** Hands over one object three times, with 1, 2 and 3 in it, and then spoils it. */
function thrice<Result>(send: (value: Numbered) => Result): Promise<Awaited<Result>[]> {
  const value = { n: 0 };
  const sent = [1, 2, 3].map((n) => send(Object.assign(value, { n })));
  value.n = -1;
  return Promise.all(sent);
}

it('calls and casts that wait for their agent to start', async () => {
  const heard: number[] = [];
  b.agents.define('echo', () => ({ ...echo, hear: ({ n }: Numbered) => void heard.push(n) }));
  await sim.advance(1_000);
  expect(await thrice((value) => a.agents.get<typeof echo>('echo', 'x').ask(value))).toEqual([1, 2, 3]);
  await thrice((value) => a.agents.get<{ hear(value: Numbered): void }>('echo', 'y').hear.cast(value));
  await sim.advance(1_000);
  expect(heard).toEqual([1, 2, 3]);
});

it('calls that follow their agent to another node', async () => {
  for (const node of [a, b]) node.agents.define('echo', () => echo);
  await sim.advance(1_000);
  const agent = await a.agents.start<typeof echo>('echo', { id: 'echo' });
  for (let move = 0; move < 2; move++) {
    const moved = a.agents.move('echo');
    const answers = [];
    for (let ms = 0; ms < 20; ms++) {
      answers.push(thrice((value) => agent.ask(value)));
      await sim.advance(1);
    }
    await moved;
    expect(new Set((await Promise.all(answers)).map(String))).toEqual(new Set(['1,2,3']));
  }
});

it('streams, which open when they are read', async () => {
  b.agents.define('echo', () => echo);
  await b.registry.register('plain', echo);
  await sim.advance(1_000);
  for (const agent of [a.ref<typeof echo>('plain'), a.agents.get<typeof echo>('echo', 'x')]) {
    const items = [];
    for (const stream of await thrice((value) => agent.items.stream(value))) {
      for await (const item of stream) items.push(item);
    }
    expect(items).toEqual([1, 2, 3]);
  }
});

it('questions to a team', async () => {
  a.agents.define('echo', () => echo);
  const team = await a.agents.team('team', { roles: { all: { kind: 'echo', count: 1 } }, answer: majority });
  expect(await thrice((value) => team.ask(value))).toMatchObject([{ value: 1 }, { value: 2 }, { value: 3 }]);
});

it('results of tasks', async () => {
  const tasks = a.coordination.tasks<null, Numbered>('q');
  const keys = await tasks.add([{ input: null }, { input: null }, { input: null }]);
  const taken = [await tasks.take(), await tasks.take(), await tasks.take()];
  await thrice((value) => taken.shift()?.finish(value));
  expect(await Promise.all(keys.map((key) => tasks.result(key)))).toEqual([{ n: 1 }, { n: 2 }, { n: 3 }]);
});

it('inputs of child runs', async () => {
  a.workflows.define('child', (_, { n }: Numbered) => n);
  const parent = a.workflows.define('parent', (flow) => thrice((value) => flow.child('child', value)));
  expect(await (await parent.start()).result()).toEqual([1, 2, 3]);
});

it('ids of child runs, and items of flow.map', async () => {
  a.workflows.define('child', (flow) => flow.id);
  const parent = a.workflows.define('parent', async (flow) => {
    const options = { id: '' };
    const ids = await thrice(({ n }) => flow.child('child', null, Object.assign(options, { id: `c${n}` })));
    const mapped = flow.map(ids, (id) => flow.step('s', () => id), { concurrency: 1 });
    ids.length = 0;
    return mapped;
  });
  expect(await (await parent.start()).result()).toEqual(['c1', 'c2', 'c3']);
});

it('metadata of agents', async () => {
  const { registry } = a;
  const numbers = () => [1, 2, 3].map((n) => registry.lookup(`a${n}`)?.custom['n']);
  const registered = await thrice((value) => registry.register(`a${value.n}`, echo, { custom: value as never }));
  expect(numbers()).toEqual([1, 2, 3]);
  await thrice((value) => registered[3 - value.n]?.update({ custom: value as never }));
  expect(numbers()).toEqual([3, 2, 1]);
  await thrice((value) => {
    const update = { op: 'update', id: `a${value.n}`, changes: { custom: value as never } } as const;
    return registry.batch([update, update]);
  });
  expect(numbers()).toEqual([1, 2, 3]);
});

it('idempotency keys of calls that are retried', async () => {
  const options = { method: 'ask', idempotencyKey: '', retries: 5 };
  const answers = thrice((value) => a.call('late', value, Object.assign(options, { idempotencyKey: `k${value.n}` })));
  await a.registry.register('late', echo);
  expect(await answers).toEqual([1, 2, 3]);
});

it('options and criteria of streams', async () => {
  for (const n of [1, 2, 3]) await a.registry.register(`a${n}`, { [`m${n}`]: echo.items }, { capabilities: [`c${n}`] });
  const [criteria, options] = [{ capabilities: '' }, { method: '' }];
  const streams = await thrice((value) => {
    [criteria.capabilities, options.method] = [`c${value.n}`, `m${value.n}`];
    return a.stream(criteria, value, options);
  });
  const items = [];
  for (const stream of streams) for await (const item of stream) items.push(item);
  expect(items).toEqual([1, 2, 3]);
});

it('the choice of an agent, and the criteria of a ref', async () => {
  for (const n of [1, 2, 3]) await a.registry.register(`a${n}`, { ask: () => n }, { capabilities: ['all', `c${n}`] });
  for (const n of [1, 2, 3]) {
    await a.registry.register(`s${n}`, { items: () => echo.items({ n }) }, { capabilities: ['streams'] });
  }
  const resolve = { exclude: [''] };
  const streams = await thrice(({ n }) => {
    resolve.exclude.splice(0, 2, ...['s1', 's2', 's3'].toSpliced(n - 1, 1));
    return a.stream({ capabilities: 'streams' }, null, { method: 'items', resolve });
  });
  const items = [];
  for (const stream of streams) for await (const item of stream) items.push(item);
  expect(items).toEqual([1, 2, 3]);
  const criteria = { capabilities: '' };
  const refs = await thrice(({ n }) => a.ref<typeof echo>(Object.assign(criteria, { capabilities: `c${n}` })));
  expect(await Promise.all(refs.map((ref) => ref.ask({ n: 0 })))).toEqual([1, 2, 3]);
});

it('keeps the signal of an AbortController that is given as the options', async () => {
  await a.registry.register('echo', echo);
  const controller = new AbortController();
  controller.abort();
  await expect(a.cast('echo', null, controller)).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  expect(await a.castAll(['echo'], null, controller)).toMatchObject({ sent: [] });
  const { ask, items } = a.ref<typeof echo>('echo');
  const message = { n: 1 };
  await expect(ask(message, controller)).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  await expect(ask.cast(message, controller)).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  await expect(Array.fromAsync(items.stream(message, controller))).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  // With telemetry, the options are copied to add the trace context.
  expect(withTrace(controller, { traceparent: 't' })?.signal).toBe(controller.signal);
});

it('trace contexts', async () => {
  const traced = {
    async ask(_: unknown, context: CallContext) {
      await Promise.resolve();
      return context.trace?.traceparent;
    },
    async *items(_: unknown, context: CallContext) {
      yield context.trace?.traceparent;
    },
  };
  a.agents.define('traced', () => traced);
  await a.registry.register('near', traced);
  await b.registry.register('far', traced);
  await sim.advance(1_000);
  const team = await a.agents.team('team', { roles: { all: { kind: 'traced', count: 1 } } });
  const keyed = a.agents.get<typeof traced>('traced', 'x');
  const trace = { traceparent: '' };
  const ways = {
    near: () => a.call('near', null, { method: 'ask', trace }),
    far: () => a.call('far', null, { method: 'ask', trace, retries: 1 }),
    keyed: () => keyed.ask(null, { trace }),
    async stream() {
      const items = keyed.items.stream(null, { trace });
      await Promise.resolve();
      return (await Array.fromAsync(items))[0];
    },
    team: async () => (await team.ask(null, { trace })).value,
    async all() {
      const answers = a.callAll(['near'], null, { method: 'ask', trace });
      await Promise.resolve();
      return (await majority(answers)).value;
    },
  };
  for (const [way, send] of Object.entries<() => Promise<unknown>>(ways)) {
    const seen = await thrice(({ n }) => {
      trace.traceparent = `t${n}`;
      return send();
    });
    expect.soft(seen, way).toEqual(['t1', 't2', 't3']);
  }
});
