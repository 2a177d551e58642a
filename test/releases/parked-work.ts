/** Open work whose keys and rules have other defaults now, for a node of f4040973 or later. */
import assert from 'node:assert/strict';
import type { AgentContext, DurableMethod, MeshFlow } from '../../src/index.ts';
import { longWait, type Node, until } from './contents.ts';

/** The key of each step that this process has begun, by the name of its run and its own. */
const keys: Record<string, string> = {};
/** True in the release, where the bank is down and the code still asks for its patch. */
let isFirst = false;

const record = (flow: MeshFlow, run: string, step: string, ending = (): unknown => null) =>
  flow.step(step, ({ key }) => {
    keys[`${run} ${step}`] = key;
    return ending();
  });

/** The run 'running' is killed within its second step. */
async function sell(flow: MeshFlow, run: string): Promise<void> {
  await record(flow, run, 'reserve');
  if (!run.endsWith('running')) await flow.approve('go', run);
  await record(flow, run, 'charge', () => isFirst && run.endsWith('running') && new Promise(() => undefined));
  await record(flow, run, 'ship');
}

const shopOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'shop',
    actions: {
      sell: ({ flow, key }) => sell(flow, `shop-${key}`),
      post: ({ send }) => void send<{ bill: DurableMethod<void, unknown> }>('shop', 'bank').bill(),
      bill: ({ flow }) =>
        record(flow, 'message', 'bill', () => isFirst && Promise.reject(new Error('The reply is lost.'))),
    },
    answers: {
      outage: ({ key }) => (key === '1' ? 'accepted' : Promise.reject(new quorate.NonRetryableError('429'))),
      split: ({ key }) => (Number(key) % 2 ? 'accepted' : 'rejected'),
    },
  });

const desk = ({ state = 0, save }: AgentContext<number>) => ({ next: () => save(++state).then(() => state) });

async function hostParked(node: Node, isRelease: boolean): Promise<void> {
  const { mesh, quorate } = node;
  isFirst = isRelease;
  mesh.agents.host(shopOf(node));
  mesh.agents.define('desk', desk);
  mesh.workflows.define('order', (flow) => sell(flow, flow.id));
  mesh.workflows.define('retired', async (flow) => {
    if (isFirst) flow.patched('fraud');
    await sell(flow, flow.id);
  });
  mesh.workflows.define('jury', async (flow) => {
    const participants = ['shop/1', 'shop/2', 'shop/3', 'shop/4'];
    if (flow.id === 'before-vote') await flow.approve('go', flow.id);
    const winners = [
      (await flow.ask('outage', { participants })).decide(quorate.majorityVote()).winner,
      (await flow.ask('split', { participants })).decide(quorate.plurality()).winner,
    ];
    if (flow.id === 'after-vote') await flow.approve('go', winners);
    return winners;
  });
}

const shopCall = (node: Node, key: string) => node.mesh.agents.get(shopOf(node), key).sell;
const keyed = { idempotencyKey: 'sale', ...longWait };

const asking = ({ mesh }: Node, count: number) =>
  until(async () => {
    const runs = (await mesh.workflows.list(longWait)).filter(({ waitsFor }) => waitsFor[0]?.question !== undefined);
    return runs.length === count && runs;
  });

async function approveAll(node: Node, count: number): Promise<void> {
  for (const { id } of (await asking(node, count)) || []) {
    const run = node.mesh.workflows.get(id);
    await run.approve('go', true, longWait);
    await run.result(longWait);
  }
}

const readOrders = ({ mesh }: Node): Promise<string[]> =>
  Array.fromAsync(mesh.streams.get<string>('orders').items({ as: 'billing', live: false }), ({ value }) => value);

/** Returns the keys that the release has given. The runs named `ended` show which it would give the others. */
async function park(node: Node): Promise<Record<string, string>> {
  const { agents, streams, workflows } = node.mesh;
  await workflows.start('order', null, { id: 'order-ended', ...longWait });
  await shopCall(node, 'ended').start(undefined, keyed);
  await approveAll(node, 2);
  for (const name of ['parked', 'running']) {
    await workflows.start('order', null, { id: `order-${name}`, ...longWait });
    await shopCall(node, name).start(undefined, keyed);
  }
  await workflows.start('retired', null, { id: 'retired', ...longWait });
  for (const id of ['before-vote', 'after-vote']) await workflows.start('jury', null, { id, ...longWait });
  await agents.get(shopOf(node), 'till').post(undefined, longWait);
  await until(async () => (await workflows.select('owed=true').count()).total === 1);
  const tickets = await agents.start<ReturnType<typeof desk>>('desk', { id: 'tickets' });
  for (const _ of 'abc') await tickets.next();
  await streams.get('orders').append('tea');
  assert.deepEqual(await readOrders(node), ['tea']);
  await streams.get('orders').append('cake');
  await asking(node, 5);
  await until(() => keys['order-running charge'] && keys['shop-running charge']);
  return keys;
}

async function finishParked(node: Node, given: Record<string, string>): Promise<void> {
  const { mesh } = node;
  await approveAll(node, 5);
  await mesh.workflows.get('order-running').result(longWait);
  await shopCall(node, 'running').attach('sale').result(longWait);
  await mesh.workflows.select('owed=true').rerun();
  await until(() => keys['message bill']);
  await shopCall(node, 'ended')(undefined, keyed);

  const expected: Record<string, unknown> = {
    'message bill': given['message bill'],
    // These keys count a run's calls, and this run has asked for no approval.
    'order-running charge': 'order-running/1',
    'order-running ship': 'order-running/2',
  };
  for (const step of ['charge', 'ship']) {
    expected[`retired ${step}`] = given[`order-ended ${step}`]?.replace('order-ended', 'retired');
    for (const run of ['order-parked', 'shop-parked', 'shop-running']) {
      const [first = '', model = ''] = [given[`${run} reserve`], given[`${run.split('-')[0]}-ended ${step}`]];
      expected[`${run} ${step}`] = first.replace(/[^/]*$/, model.replace(/.*\//, ''));
    }
  }
  assert.deepEqual(keys, expected);
  for (const run of ['order-running', 'shop-running']) assert.equal(keys[`${run} charge`], given[`${run} charge`]);

  const winnersOf = (id: string) => mesh.workflows.get(id).result(longWait);
  for (const id of ['before-vote', 'after-vote']) assert.deepEqual(await winnersOf(id), ['accepted', 'accepted'], id);
  await mesh.workflows.start('jury', null, { id: 'new', ...longWait });
  assert.deepEqual(await winnersOf('new'), [undefined, undefined]);

  assert.equal(await mesh.call('tickets', undefined, { method: 'next', ...longWait }), 4);
  assert.deepEqual(await readOrders(node), ['cake']);
  assert.equal((await mesh.workflows.select('state=stuck').count()).total, 0);
}

export const parkedSteps = { hostParked, park, finishParked };
