/** `simulateMesh({ replay: true })` fails the calls that a crash would break, and only those. */
import { expect, it } from 'vitest';
import { defineAgent, type Flow } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const simulate = () => simulateMesh({ nodes: [{ logger: quiet }], replay: true });
let steps = 0;
const deadline = Date.now() + 86_400_000;
const step = (flow: Flow, name: string) => flow.step(name, () => ++steps + Date.now());

const diary = defineAgent({
  name: 'diary',
  state: { last: { at: 0 } },
  actions: {
    async right({ flow, state, lists, streams, alarms }) {
      await using live = await streams.get('live').open({ token: flow.token });
      await live.write('once');
      state.last.at = (await step(flow, 'write')) + flow.now + (await lists.get('days').slice()).length;
      await flow.race([flow.sleep(5_000), flow.event('never')]);
      await alarms.set('right', { delayMs: 86_400_000 });
      lists.get('days').push(state.last.at);
      await live.end();
    },
    async inState({ flow, state }) {
      state.last.at = Date.now();
      await step(flow, 'write');
    },
    inList: ({ lists }) => void lists.get('days').push(new Date()),
    inResult: () => Math.random(),
    inBranch: ({ flow }) => step(flow, Date.now() < deadline ? 'early' : 'late'),
  },
  queries: { at: ({ state }) => state.last.at },
});

it('lets code pass that keeps the rules, and repeats none of its effects', async () => {
  const { Date: real } = globalThis;
  await using sim = await simulate();
  const [mesh] = sim.nodes;
  const ada = mesh.agents.host(diary).get('ada');
  steps = 0;
  await ada.right();
  const live = await Array.fromAsync(mesh.streams.get('diary/ada/live').read(), ({ type }) => type);
  expect([steps, live, globalThis.Date]).toEqual([1, ['item'], real]);
});

it.each([
  ['inState', 'Its state.last.at was'],
  ['inList', 'Its lists.days.items.0 was'],
  ['inResult', 'Its result was'],
  ['inBranch', "Its step 1 was 'early', and a replay has 'late' there."],
] as const)('fails an action that reads a changing value %s', async (method, text) => {
  await using sim = await simulate();
  const ada = sim.nodes[0].agents.host(diary).get('ada');
  await expect(ada[method]()).rejects.toThrow(text);
  expect(await ada.at()).toBe(0);
});

it.each([false, true])('replays workflows too (optimistic: %s)', async (optimistic) => {
  await using sim = await simulate();
  const code = async (flow: Flow, readsClock: boolean) =>
    (await step(flow, 'one')) + (readsClock ? Date.now() : flow.now);
  const work = sim.nodes[0].workflows.define('work', code, { optimistic });
  await (await work.start(false)).result();
  await expect((await work.start(true)).result()).rejects.toThrow('would come out differently after a crash');
});
