/** The smaller side of a partition keeps its agents running, and changes nothing for the larger one. */
import { expect, it } from 'vitest';
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { type Account, bank } from './bank.ts';

type Words = readonly string[];

/** Every node can run lists that save each word before they answer. */
async function lists(nodes: number, options: AgentKindOptions<Words> = {}): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed: 1 });
  for (const node of mesh.nodes) hostLists(node, options);
  await mesh.advance(1_000);
  return mesh;
}

function hostLists(node: Mesh, options: AgentKindOptions<Words> = {}): void {
  const list = ({ state = [], save }: AgentContext<Words>) => {
    let words = state;
    return {
      add: async (word: string) => {
        words = [...words, word];
        await save(words);
      },
      get: () => words,
    };
  };
  node.agents.define('list', list, { consistency: 'eventual', ...options });
}

const add = (node: Mesh, word: string) => node.call('x', word, { method: 'add' });
const get = (node: Mesh) => node.call('x', null, { method: 'get' });
const union = (mine: Words | undefined, other: Words): Words => [...new Set([...(mine ?? []), ...other])];

it('a node that was cut off gives way, and what the others saved stays', async () => {
  await using mesh = await lists(6);
  const [a, , , d] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await add(a, 'before');
  await mesh.advance(1_000);
  mesh.partition([d]);
  await mesh.advance(10_000);
  expect(await get(d)).toEqual(['before']);
  await add(a, 'during');
  await add(d, 'aside');
  await mesh.advance(10_000);
  mesh.heal();
  await mesh.advance(10_000);
  expect(await get(d)).toEqual(['before', 'during']);
  expect(d.registry.lookup('x')?.node).toBe(a.id);
});

it('what a cut-off node saved stays when the others have saved nothing since', async () => {
  await using mesh = await lists(6);
  const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await add(a, 'before');
  await mesh.advance(1_000);
  mesh.partition([a]);
  await add(a, 'last');
  await mesh.advance(20_000);
  expect(await get(b)).toEqual(['before']);
  mesh.heal();
  await mesh.advance(10_000);
  expect(await get(b)).toEqual(['before', 'last']);
  expect(b.registry.lookup('x')?.node).not.toBe(a.id);
});

it('`merge` gets the states of both sides, also when both had to start it anew', async () => {
  await using mesh = await lists(5, { merge: union });
  const [a, b, c, , e] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh, Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: e.id });
  await add(a, 'before');
  await mesh.advance(1_000);
  mesh.partition([a, b]);
  mesh.crash(e);
  await mesh.advance(10_000);
  await add(a, 'left');
  await add(c, 'right');
  await mesh.advance(1_000);
  mesh.heal();
  await mesh.advance(20_000);
  expect(new Set((await get(a)) as Words)).toEqual(new Set(['before', 'left', 'right']));
});

it.each([
  [{}, ['larger'], ['larger', 'after']],
  [{}, [], ['aside', 'after']],
  [{ merge: union }, [], ['aside', 'after']],
])('the state of a cut-off node does not come back when the host dies later (%o, %j)', async (options, own, words) => {
  await using mesh = await lists(4, options);
  const [a, b, c] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await mesh.advance(1_000);
  mesh.partition([c]);
  await mesh.advance(10_000);
  for (const word of own) await add(a, word);
  await add(c, 'aside');
  mesh.heal();
  await mesh.advance(10_000);
  await add(a, 'after');
  await mesh.advance(1_000);
  mesh.crash(a);
  await mesh.advance(3_000);
  expect(await get(b)).toEqual(words);
});

it.each(seeds(3))('seed %i: `merge` gets the state of a cut-off host, whatever that hears first', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 5, seed, validators: 1, latency: { minMs: 50, maxMs: 110 } });
  const [a, ...hosts] = mesh.nodes;
  for (const node of hosts) hostLists(node, { merge: union });
  await a.agents.start('list', { id: 'x' });
  await mesh.advance(2_000);
  const host = hosts.find(({ id }) => id === a.registry.lookup('x')?.node) as Mesh;
  mesh.partition([host]);
  await mesh.advance(9_370);
  await add(a, 'larger');
  await mesh.advance(100);
  await add(host, 'smaller');
  mesh.heal();
  await mesh.advance(10_000);
  expect(await get(a)).toEqual(['larger', 'smaller']);
});

it('an exclusive agent keeps what it saved while a node without it was cut off', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 6, validators: 4, seed: 1 });
  const [a, , , , e, f] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh, Mesh, Mesh, Mesh];
  hostLists(e, { consistency: 'strong' });
  await mesh.advance(1_000);
  await a.agents.start('list', { id: 'x' });
  hostLists(f, { consistency: 'strong' });
  await add(a, 'before');
  mesh.partition([f]);
  await mesh.advance(10_000);
  await add(a, 'during');
  await mesh.advance(10_000);
  mesh.heal();
  await mesh.advance(1_000);
  await a.agents.move('x', { to: f.id });
  expect(await get(a)).toEqual(['before', 'during']);
});

it('temporary agents and teams go on when a node that has no part in them is cut off', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 6, seed: 1 });
  const [a, b, , , , f] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh, Mesh, Mesh, Mesh];
  for (const node of [a, b]) {
    node.agents.define('once', () => ({ ask: () => 'yes' }), { restart: 'temporary' });
    node.agents.define('member', () => ({ ask: () => 'yes' }));
  }
  await mesh.advance(1_000);
  await a.agents.start('once', { id: 'x' });
  const team = await a.agents.team('t', { roles: { member: { kind: 'member', count: 2 } } });
  mesh.partition([f]);
  await mesh.advance(10_000);
  mesh.heal();
  await mesh.advance(20_000);
  expect(await b.call('x', null, { method: 'ask' })).toBe('yes');
  expect(await team.ask('?')).toMatchObject({ value: 'yes' });
});

it('an agent that was stopped stays stopped, however often the other side of a partition moved it', async () => {
  await using mesh = await lists(6);
  const [a, b, c, , e] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh, Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await mesh.advance(1_000);
  mesh.partition([e]);
  await mesh.advance(10_000);
  const stopped = e.agents.stop('x');
  for (const node of [b, c, a, b]) await a.agents.move('x', { to: node.id });
  await stopped;
  mesh.heal();
  await mesh.advance(20_000);
  expect(a.agents.list()).toMatchObject([{ id: 'x', state: 'ended' }]);
  expect(a.registry.lookup('x')).toBeUndefined();
  await b.agents.start('list', { id: 'x' });
  await mesh.advance(20_000);
  expect(e.registry.lookup('x')).toBeDefined();
});

it('an agent that was stopped stays stopped, however late its former node comes back', {
  tags: ['large'],
}, async () => {
  await using mesh = await lists(6);
  const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await mesh.advance(1_000);
  mesh.partition([a]);
  await mesh.advance(10_000);
  expect(await b.agents.stop('x')).toBe(true);
  await mesh.advance(3 * 3_600_000);
  expect(b.agents.list()).toEqual([]);
  mesh.heal();
  await mesh.advance(120_000);
  expect(mesh.nodes.map((node) => node.registry.lookup('x'))).toEqual(mesh.nodes.map(() => undefined));
});

it('two nodes that start one id as different kinds get one agent, and one an error', async () => {
  await using mesh = await lists(4);
  const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
  for (const node of mesh.nodes) node.agents.define('other', () => () => '');
  await mesh.advance(1_000);
  const started = [a.agents.start('list', { id: 'x' }), b.agents.start('other', { id: 'x' })];
  const codes = (await Promise.allSettled(started)).map((one) => (one.status === 'fulfilled' ? 'ok' : one.reason.code));
  expect(codes.sort()).toEqual(['ALREADY_REGISTERED', 'ok']);
  await mesh.advance(10_000);
  expect(a.agents.list()).toMatchObject([{ id: 'x', state: 'running' }]);
});

it.each([
  ['its former host', 0],
  ['a stand-in', 3],
])('an agent that moved during a partition keeps its state when %s has saved later', async (_, index) => {
  await using mesh = await lists(5, { merge: (own = [], other) => [...new Set([...own, ...other])] });
  const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
  const cutOff = mesh.nodes[index] as Mesh;
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  await mesh.advance(1_000);
  mesh.partition([cutOff]);
  await mesh.advance(15_000);
  await add(b, 'larger');
  await b.agents.move('x');
  await mesh.advance(1_000);
  await add(cutOff, 'smaller');
  mesh.heal();
  await mesh.advance(20_000);
  expect(await get(b)).toEqual(['larger', 'smaller']);
});

it('a stand-in takes over for good when the host dies as the partition heals', async () => {
  await using mesh = await lists(4);
  const [a, b, c] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: b.id });
  await add(a, 'before');
  await mesh.advance(1_000);
  mesh.partition([c]);
  await mesh.advance(10_000);
  await add(a, 'larger');
  await mesh.advance(1_000);
  mesh.pause(b);
  mesh.heal();
  await mesh.advance(20_000);
  await add(a, 'after');
  mesh.resume(b);
  await add(b, 'stale').catch(() => undefined); // The old run may take it, before it learns that it was replaced.
  await mesh.advance(10_000);
  expect(((await get(a)) as Words).slice(0, 3)).toEqual(['before', 'larger', 'after']);
});

it('a move to a node that has just died fails, and does not restart the agent again and again', async () => {
  await using mesh = await lists(2);
  const [a, b] = mesh.nodes as readonly Mesh[] as [Mesh, Mesh];
  await a.agents.start('list', { id: 'x' });
  await a.agents.move('x', { to: a.id });
  const moved = a.agents.move('x', { to: b.id });
  mesh.crash(b);
  await expect(moved).rejects.toMatchObject({ code: 'NO_MATCH' });
  expect(await get(a)).toEqual([]);
});

it.each([
  ['an exclusive agent', { consistency: 'strong' }, 'pause'],
  ['an exclusive agent', { consistency: 'strong' }, 'partition'],
  ['an agent', {}, 'partition'],
] as const)('%s keeps what it did elsewhere when its old host comes back (%j, %s)', async (_, options, fault) => {
  await using mesh = await bank(4, options);
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  const acme = await a.agents.start<Account>('account', { id: 'acme' });
  await a.agents.move('acme', { to: b.id });
  await acme.deposit(1);
  await mesh.advance(1_000);
  if (fault === 'pause') mesh.pause(b);
  else mesh.partition([b]);
  await mesh.advance(45_000);
  for (let n = 0; n < 5; n++) await acme.deposit(10);
  if (fault === 'pause') mesh.resume(b);
  else mesh.heal();
  await mesh.advance(60_000);
  expect(await acme.balance()).toBe(51);
});
