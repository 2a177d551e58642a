/** `retryMessages`: a one-way message that fails is tried again, in its sender's order, and repeats no finished step. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type MeshFlow, NonRetryableError } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

type Step = (name: string, options?: { failures?: number; undo?: () => void }) => Promise<void>;

async function mail(code: (step: Step, flow: MeshFlow, item: number) => unknown) {
  const sim = await simulateMesh({ nodes: [{ logger: quiet }, { logger: quiet }], validators: 1 });
  const [mesh, host] = sim.nodes;
  const steps: string[] = [];
  const box = defineAgent({
    name: 'box',
    eager: true,
    retryMessages: { retries: 2, backoffMs: 5_000 },
    state: { items: [] as number[] },
    actions: {
      async put({ state, flow }, item: number) {
        const step: Step = (name, { failures = 0, ...options } = {}) => {
          const run = (): void => {
            steps.push(name);
            if (steps.filter((one) => one === name).length <= failures) throw new Error('down');
          };
          return flow.step(name, run, options);
        };
        state.items.push(item);
        await code(step, flow, item);
      },
    },
    queries: { items: ({ state }) => state.items },
  });
  const sender = defineAgent({
    name: 'sender',
    actions: {
      send({ send }, items: number[]) {
        for (const item of items) send(box, 'a').put(item);
      },
      call: ({ flow }) => flow.call(box, 'a').put(0),
    },
  });
  host.agents.host(box);
  await mesh.agents.get(box, 'a').items();
  const outcome = async (afterMs = 20_000) => {
    await sim.advance(afterMs);
    const owed = (await mesh.workflows.list({ owed: true })).length;
    return { steps: steps.join(' '), items: await mesh.agents.get(box, 'a').items(), owed };
  };
  return { sim, box, outcome, sender: mesh.agents.host(sender).get('a'), [Symbol.asyncDispose]: () => sim.stop() };
}

const undo = (): void => undefined;
const flaky = { failures: 1 };

it.each<[string, (step: Step, flow: MeshFlow) => unknown, string, number]>([
  ['keeps a finished step', (step) => step('a').then(() => step('b', { failures: 2 })), 'a b b b', 0],
  ['is owed after its last try', (step) => step('a', { failures: 3 }), 'a a a', 1],
  ['repeats a step that was undone', (step) => step('a', { undo }).then(() => step('b', flaky)), 'a b a b', 0],
  [
    'keeps a step behind a caught failure',
    (step) =>
      step('a', flaky)
        .catch(() => step('b'))
        .then(() => step('c', flaky)),
    'a b c c',
    0,
  ],
  [
    'is owed if it would repeat a finished step',
    (step) =>
      step('a', { undo })
        .then(() => step('b'))
        .then(() => step('c', flaky)),
    'a b c',
    1,
  ],
  [
    'takes its lock again',
    async (step, flow) => {
      await using _ = await flow.lock('till');
      await step('a', flaky);
    },
    'a a',
    0,
  ],
])('a retried message %s', async (_, code, steps, owed) => {
  await using scene = await mail(code);
  await scene.sender.send([1]);
  expect(await scene.outcome()).toEqual({ steps, items: owed ? [] : [1], owed });
});

it('holds later messages back, also in a shared commit, and outlasts a crash and a pause', async () => {
  let isDown = true;
  await using scene = await mail((_step, _flow, item) => {
    if (isDown && item === 4) throw new Error('down');
    if (item === 6) throw new NonRetryableError('never');
  });
  const { sim } = scene;
  await scene.sender.send([1, 2, 3, 4, 5, 6, 7]);
  const before = { items: [1, 2, 3], owed: 0 };
  expect(await scene.outcome(2_000)).toMatchObject(before);
  isDown = false;
  await sim.nodes[0].agents.pause({ kind: 'box' });
  sim.crash(sim.nodes[1]);
  (await sim.restart(sim.nodes[1])).agents.host(scene.box);
  expect(await scene.outcome()).toMatchObject(before);
  await sim.nodes[0].agents.unpause({ kind: 'box' });
  expect(await scene.outcome()).toMatchObject({ items: [1, 2, 3, 4, 5, 7], owed: 1 });
});

it('stays out of the queue while it copies many steps', async () => {
  await using scene = await mail(async (step, _flow, item) => {
    if (item !== 1) return;
    for (let at = 0; at < 300; at++) await step(`${at}`);
    await step('last', flaky);
  });
  await scene.sender.send([1, 2]);
  while (!(await scene.outcome(500)).steps.endsWith('last'));
  await scene.outcome(500);
  await scene.sim.nodes[0].agents.get(scene.box, 'a').put(3);
  expect(await scene.outcome()).toMatchObject({ items: [3, 1, 2], owed: 0 });
});

/** A register with the default retries. Setting a value fails as often as `failures` says. */
async function register(failures: Record<string, number>, { eager = false, home = undefined as string | undefined }) {
  const nodes = [{ logger: quiet }, { logger: quiet, ...(home && { home }) }] as const;
  const sim = await simulateMesh({ nodes, validators: 1 });
  const [mesh, host] = sim.nodes;
  const kind = defineAgent({
    name: 'register',
    eager,
    ...(home && { home: 'byKey' as const }),
    state: { values: [] as string[] },
    actions: {
      set({ state }, value: string) {
        state.values.push(value);
        failures[value] = (failures[value] ?? 0) - 1;
        if (failures[value] >= 0) throw new Error('down');
      },
      follow: ({ subscribe }) => subscribe('news', 'set'),
    },
    queries: { values: ({ state }) => state.values },
  });
  const writer = defineAgent({
    name: 'writer',
    actions: {
      send({ send }, values: string[]) {
        for (const value of values) send(kind, 'east/1').set(value);
      },
      call: ({ flow }, value: string) => flow.call(kind, 'east/1').set(value),
    },
  });
  const agent = host.agents.host(kind).get('east/1');
  const writers = mesh.agents.host(writer);
  await sim.advance(10_000);
  await agent.follow();
  await sim.advance(2_000);
  const valuesAfter = (ms: number) => sim.advance(ms).then(async () => (await agent.values()).join(' '));
  return { mesh, agent, writers, valuesAfter, [Symbol.asyncDispose]: () => sim.stop() };
}

describe.each([{}, { eager: true }, { home: 'east' }])('the order of a sender, with %o', (options) => {
  it('holds for its messages and calls, while others go on', async () => {
    await using scene = await register({ a: 2, d: 1 }, options);
    await scene.writers.get('ada').send(['first', 'a', 'b', 'c', 'd', 'e']);
    const call = await scene.writers.get('ada').call.start('called');
    await scene.valuesAfter(500);
    await scene.writers.get('bob').send(['other']);
    await scene.valuesAfter(500);
    await scene.agent.set('plain');
    expect(await scene.valuesAfter(0)).toBe('first other plain');
    expect(await scene.valuesAfter(20_000)).toBe('first other plain a b c d e called');
    await call.result();
  });

  it('goes on once a message is owed, whose rerun goes to the end', async () => {
    await using scene = await register({ a: 4, c: 2 }, options);
    await scene.writers.get('ada').send(['a', 'b']);
    expect(await scene.valuesAfter(6_000)).toBe('');
    expect(await scene.valuesAfter(4_000)).toBe('b');
    const owed = await scene.mesh.workflows.list({ agent: 'register/east/1', owed: true });
    expect(owed).toHaveLength(1);
    await scene.writers.get('ada').send(['c', 'd']);
    await scene.valuesAfter(500);
    await scene.mesh.workflows.get(`${owed[0]?.id}`).rerun();
    expect(await scene.valuesAfter(10_000)).toBe('b c d a');
  });

  it('goes on when the retry is cancelled', async () => {
    await using scene = await register({ a: 4 }, options);
    await scene.writers.get('ada').send(['a', 'b']);
    expect(await scene.valuesAfter(4_000)).toBe('');
    const [retry, later] = await scene.mesh.workflows.list({ agent: 'register/east/1', open: true });
    const status = await scene.mesh.workflows.get(`${later?.id}`).status();
    expect(status).toMatchObject({ state: 'waiting', reason: expect.stringContaining(`${retry?.id}`) });
    await scene.mesh.workflows.get(`${retry?.id}`).cancel();
    expect(await scene.valuesAfter(500)).toBe('b');
  });

  it('holds for the items of a topic', async () => {
    await using scene = await register({ a: 2 }, options);
    for (const item of ['a', 'b', 'c']) await scene.mesh.streams.get('news').append(item);
    expect(await scene.valuesAfter(20_000)).toBe('a b c');
  });
});

it('leaves a call to its caller, and refuses wrong options', async () => {
  await using scene = await mail((step) => step('a', flaky));
  await expect(scene.sender.call()).rejects.toThrow('down');
  expect(await scene.outcome()).toEqual({ steps: 'a', items: [], owed: 0 });
  for (const retryMessages of [3, {}, { retries: -1 }, { retries: 1, backoff: 1 }] as never[])
    expect(() => defineAgent({ name: 'a', actions: { undo }, retryMessages })).toThrow('retryMessages');
});
