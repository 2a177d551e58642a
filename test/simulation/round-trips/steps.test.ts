/** What wakes and runs cost. Node 0 validates, node 1 hosts, and node 2 calls. */
import { expect, it } from 'vitest';
import { defineAgent, type Flow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

const user = defineAgent({
  name: 'user',
  idleMs: 600_000,
  state: { text: '' },
  actions: { write: ({ state }, text: string) => void Object.assign(state, { text }) },
  queries: { read: ({ state }) => state.text },
});

async function steps(flow: Flow, length: number): Promise<void> {
  for (let n = 0; n < length; n++) await flow.step('step', () => n);
}
const worker = defineAgent({
  name: 'worker',
  idleMs: 600_000,
  actions: { run: ({ flow }, length: number) => steps(flow, length) },
});

async function scene() {
  const mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1 });
  const [validator, host, caller] = mesh.nodes;
  host.agents.host(user);
  host.agents.host(worker);
  host.workflows.define('default', steps);
  host.workflows.define('optimistic', steps, { optimistic: true });
  await mesh.advance(5_000);
  const userOf = (key: string) => caller.agents.get(user, key);
  const workerOf = (key: string) => caller.agents.get(worker, key);
  const run = async (workflow: string, length: number) => (await host.workflows.start(workflow, length)).result();
  await Promise.all([workerOf('first').run(1), run('optimistic', 1)]);
  await mesh.advance(300);
  return {
    mesh,
    validator,
    host,
    caller,
    userOf,
    workerOf,
    run,
    [Symbol.asyncDispose]: () => mesh[Symbol.asyncDispose](),
  };
}

it('a wake takes one commit, and so does falling asleep', async () => {
  await using all = await scene();
  const { caller, userOf, workerOf } = all;
  const costs = (commits: number, calls: number, commands: object) => ({
    commands,
    commits,
    syncs: commits,
    queries: {},
    frames: { '/quorate/call/2': 2 * calls, '/quorate/pbft/1': 2 * commits },
  });
  const take = { 'states.take': 1 };
  expect(await count(() => userOf('a').read())).toEqual(costs(1, 2, take));
  expect(await count(() => userOf('b').write('text'))).toEqual(
    costs(3, 2, { ...take, 'journal.start': 1, 'states.write': 1 }),
  );
  expect(await count(() => workerOf('c').run(1))).toEqual(
    costs(3, 2, { ...take, 'journal.start': 1, 'journal.append': 1 }),
  );
  expect(await count(() => caller.agents.stop('user/b'))).toEqual(costs(1, 1, { 'states.release': 1 }));
});

it.each([
  ['default', 3, 4],
  ['optimistic', 3, 2],
])('a run (%s) of %i steps takes its start, %i appends and no read', async (workflow, length, appends) => {
  await using all = await scene();
  const { commands, queries } = await count(() => all.run(workflow, length));
  expect([commands, queries]).toEqual([{ 'journal.start': 1, 'journal.append': appends }, {}]);
});

it.each([
  [0, 1],
  [1, 2],
  [3, 4],
])('an action of %i steps takes %i commits', async (length, commits) => {
  await using all = await scene();
  const counter = defineAgent({
    name: 'counter',
    eager: true,
    state: { count: 0 },
    actions: {
      read: ({ flow }) => steps(flow, length),
      async add({ flow, state }) {
        await steps(flow, length);
        state.count += 1;
      },
    },
  });
  const agent = all.host.agents.host(counter).get('a');
  await agent.add();
  await agent.read();
  await all.mesh.advance(300);
  for (const call of [agent.add, agent.read]) {
    const counted = await count(() => call());
    expect([counted.commits, counted.syncs]).toEqual([commits, commits]);
  }
});

it('the caller sees a woken agent at once and only once, and the others within 100 ms', async () => {
  await using all = await scene();
  const { mesh, validator, caller, userOf } = all;
  const seen = () => [caller, validator].map(({ registry }) => registry.count({ kind: 'user' }));
  for (const key of 'abc') await userOf(key).read();
  const record = caller.registry.lookup('user/a');
  expect(seen()).toEqual([3, 0]);
  await mesh.advance(100);
  expect(seen()).toEqual([3, 3]);
  await mesh.advance(3_000);
  expect(caller.registry.lookup('user/a')).toBe(record);
});

it.each([
  ['falls asleep', 20],
  ['is lost with its process', 2_100],
])('the caller forgets an agent that %s before it is published', async (how, withinMs) => {
  await using all = await scene();
  const { mesh, host, caller, userOf } = all;
  await userOf('a').read();
  if (how === 'falls asleep') await caller.agents.stop('user/a');
  else {
    mesh.crash(host);
    await (await mesh.restart(host)).registry.register('other', () => 0);
  }
  await mesh.advance(withinMs);
  expect(caller.registry.lookup('user/a')).toBeUndefined();
});
