/** `retryMessages`: a one-way message that fails is tried again, and repeats no finished step. */
import { expect, it } from 'vitest';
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

it('lets later messages pass, also in a shared commit, and outlasts a crash and a pause', async () => {
  let isDown = true;
  await using scene = await mail((_step, _flow, item) => {
    if (isDown && item === 4) throw new Error('down');
    if (isDown && item === 6) throw new NonRetryableError('never');
  });
  const { sim } = scene;
  await scene.sender.send([1, 2, 3, 4, 5, 6]);
  const before = { items: [1, 2, 3, 5], owed: 1 };
  expect(await scene.outcome(2_000)).toMatchObject(before);
  isDown = false;
  await sim.nodes[0].agents.pause({ kind: 'box' });
  sim.crash(sim.nodes[1]);
  (await sim.restart(sim.nodes[1])).agents.host(scene.box);
  expect(await scene.outcome()).toMatchObject(before);
  await sim.nodes[0].agents.unpause({ kind: 'box' });
  expect(await scene.outcome()).toMatchObject({ items: [1, 2, 3, 5, 4], owed: 1 });
});

it('leaves a call to its caller, and refuses wrong options', async () => {
  await using scene = await mail((step) => step('a', flaky));
  await expect(scene.sender.call()).rejects.toThrow('down');
  expect(await scene.outcome()).toEqual({ steps: 'a', items: [], owed: 0 });
  for (const retryMessages of [3, {}, { retries: -1 }, { retries: 1, backoff: 1 }] as never[])
    expect(() => defineAgent({ name: 'a', actions: { undo }, retryMessages })).toThrow('retryMessages');
});
