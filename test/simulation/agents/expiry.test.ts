/** `deleteAfterIdleMs` in a mesh. The contract has the homes, and the test of the reducer has races and large numbers. */
import { expect, it } from 'vitest';
import { defineAgent, type HostOptions, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const period = 10_000;
const day = 86_400_000;
/** Enough for the margin of an expiry, and for a host to notice a deploy. */
const slack = 4_000;

const cart = defineAgent({
  name: 'cart',
  idleMs: 100,
  state: { count: 0 },
  actions: {
    add: ({ state }) => ++state.count,
    fail: () => Promise.reject(new Error('no')),
    wait: ({ flow }) => flow.sleep(day),
    remind: ({ alarms }) => alarms.set('add', { delayMs: day }),
    listen: ({ subscribe }) => subscribe('news', 'add'),
    delay: ({ send }, to: string) => void send(cart, to).add(undefined, { delayMs: day }),
    owe: ({ send }, to: string) => void send(cart, to).fail(),
  },
  queries: { count: ({ state }) => state.count },
});

async function shop(deleteAfterIdleMs: number | undefined, nodes = 1) {
  const sim = (await simulateMesh({
    nodes: Array.from({ length: nodes }, () => ({ logger: quiet })),
    validators: 1,
  })) as SimulatedMesh<readonly [Mesh, ...Mesh[]]>;
  const deploy = (ms: number | undefined, node: Mesh = sim.nodes[0]) =>
    node.agents.host(cart, { deleteAfterIdleMs: ms, replace: true } as HostOptions);
  const hosted = deploy(deleteAfterIdleMs);
  const get = (key: string) => sim.nodes[0].agents.get(cart, key);
  await get('ada').add();
  return {
    ...{ sim, mesh: sim.nodes[0], hosted, deploy, get },
    async keysAfter(ms: number, node = sim.nodes[0]): Promise<string[]> {
      await sim.advance(ms);
      return Array.fromAsync(node.agents.all('cart'), ({ key }) => key);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

async function edit(mesh: Mesh, name: string, text: string): Promise<string> {
  await using document = await mesh.documents.open(name);
  document.getText().insert(0, text);
  await document.saved();
  return document.getText().toString();
}

it('deletes an agent with all that it owns when inspect says, and takes reads, edits and appends for use', async () => {
  await using scene = await shop(period);
  const { sim, mesh, get, keysAfter } = scene;
  const used = ['ada/nested', 'editor', 'writer'];
  for (const key of used) await get(key).add();
  const streams = ['nested/log', ...Array(120).keys()].map((name) => mesh.streams.get(`cart/ada/${name}`));
  await Promise.all(streams.map((stream) => stream.append(1)));
  await edit(mesh, 'cart/ada/notes', 'old');
  await sim.advance(period - 1_000);
  await get('ada/nested').count();
  await edit(mesh, 'cart/editor/a/b', 'x');
  await mesh.streams.get('cart/writer/log').append(1);

  const { expiresAt } = (await mesh.agents.inspect('cart/ada'))!;
  const now = await (await mesh.workflows.define('now', (flow) => flow.now).start()).result();
  expect(await keysAfter(expiresAt! - now - 500)).toEqual(['ada', ...used]);
  expect(await keysAfter(1_500)).toEqual(used);
  expect(await keysAfter(slack)).toEqual(used);
  expect(await mesh.agents.kinds()).toEqual([{ kind: 'cart', agents: 3, awake: 0, expired: 1 }]);
  expect(await mesh.workflows.list({ agent: 'cart/ada' })).toEqual([]);
  expect(await Array.fromAsync(mesh.streams.list({ prefix: 'cart/ada/' }))).toMatchObject([{ name: streams[0]!.name }]);
  expect([await get('ada').add(), await edit(mesh, 'cart/ada/notes', 'new')]).toEqual([1, 'new']);
});

it('spares an agent that something keeps, says what that is, and gives it a whole period afterwards', async () => {
  await using scene = await shop(period);
  const { mesh, get, keysAfter } = scene;
  const keepers = {
    alarmed: 'alarms',
    'bo%40x/1': 'ban',
    cy: 'ban',
    debtor: 'messages',
    listener: 'subscriptions',
    paused: 'pause',
    receiver: 'messages',
    sender: 'messages',
    waiting: 'runs',
  };
  const keys = Object.keys(keepers);
  for (const key of keys) await get(key).add();
  await get('alarmed').remind();
  await mesh.access.ban('bo@x');
  await mesh.access.ban('cy', { work: 'keep' });
  await get('ada').owe('debtor');
  await get('listener').listen();
  await mesh.agents.pause({ id: 'cart/paused' });
  await get('sender').delay('receiver');
  await get('waiting').wait.start();
  expect(await keysAfter(2 * period)).toEqual(keys);
  const shown = await Promise.all(keys.map((key) => mesh.agents.inspect(`cart/${key}`)));
  expect(shown.map((agent) => agent?.keptBy)).toEqual(Object.values(keepers));
  await mesh.agents.unpause({ id: 'cart/paused' });
  expect(await keysAfter(period)).toEqual(keys);
  expect(await keysAfter(period)).toEqual(keys.filter((key) => key !== 'paused'));
});

it('follows deploys for an agent that sleeps, and the most patient host while they differ', async () => {
  await using scene = await shop(period, 2);
  const { sim, mesh, deploy, keysAfter } = scene;
  await sim.advance(slack);
  deploy(undefined, sim.nodes[1]);
  await sim.advance(100);
  deploy(period);
  expect(await keysAfter(period + slack)).toEqual(['ada']);
  expect(await mesh.agents.inspect('cart/ada')).not.toHaveProperty('expiresAt');
  deploy(period, sim.nodes[1]);
  await sim.advance(slack);
  deploy(day);
  expect(await keysAfter(period + slack)).toEqual(['ada']);
  deploy(period);
  expect(await keysAfter(period)).toEqual(['ada']);
  expect(await keysAfter(slack)).toEqual([]);
});

it('counts no pause of the kind, no time without a host and no wrong clock, and begins anew after a restore', async () => {
  await using scene = await shop(period);
  const { sim, mesh, hosted, deploy, keysAfter } = scene;
  await sim.advance(2_000);
  await mesh.agents.pause({ kind: 'cart' });
  await sim.advance(period);
  await mesh.agents.unpause({ kind: 'cart' });
  await hosted[Symbol.asyncDispose]();
  await sim.advance(period);
  sim.crash(mesh);
  sim.stepClock(mesh, 400 * day);
  deploy(period, await sim.restart(mesh));
  expect(await keysAfter(period / 2)).toEqual(['ada']);
  const [restored] = await sim.restore(sim.backUp(sim.nodes[0]));
  deploy(period, restored);
  expect(await keysAfter(period, restored)).toEqual(['ada']);
  expect(await keysAfter(period, restored)).toEqual([]);
});

it('counts no time in which a home is cut off from its callers', async () => {
  await using sim = await simulateMesh({ nodes: [{ logger: quiet }, { home: 'east', logger: quiet }], validators: 1 });
  const [, east] = sim.nodes;
  await east.agents
    .host(cart, { home: 'byKey', deleteAfterIdleMs: 3 * period })
    .get('east/ada')
    .add();
  sim.partition([east]);
  await sim.advance(5 * period);
  expect(await east.agents.inspect('cart/east/ada')).toBeDefined();
  sim.heal();
  await sim.advance(6 * period);
  expect(await east.agents.inspect('cart/east/ada')).toBeUndefined();
});

it('refuses a period that is too short', async () => {
  await using scene = await shop(undefined);
  expect(() => scene.deploy(30)).toThrow(/deleteAfterIdleMs must/);
});
