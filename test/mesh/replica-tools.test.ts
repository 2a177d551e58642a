/** Which agents of a kind an LLM gets as tools. Its replicas are one tool. */
import { expect, it } from 'vitest';
import * as z from 'zod';
import { type AgentContext, type AgentTool, type Criteria, defineAgent, type Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const methods = { find: { description: 'Searches' } };
const define = (mesh: Mesh, options: object) =>
  mesh.agents.define('search', ({ id }: AgentContext) => ({ find: () => id }), { methods, ...options });

it.each([{ count: 3 }, { perZone: 3 }])('only the replicas of %o share a tool', async (options) => {
  const mesh = await node({ mode: 'local' });
  define(mesh, options);
  await mesh.agents.start('search', { id: 'search-7' });
  await mesh.call('search-7', {}, { method: 'find' });
  await mesh.agents.get<{ find(): string }>('search', 'ada').find();
  await pollUntil(() => mesh.registry.count() === 5);
  const tools = mesh.registry.tools({ kind: 'search' });
  expect(tools.map(({ name }) => name).sort()).toEqual(['search-7_find', 'search_ada_find', 'search_find']);
  const { agent, method } = tools.find(({ name }) => name === 'search_find') as AgentTool;
  const reached = new Set<string>();
  for (let n = 0; n < 20; n++) reached.add(await mesh.call(agent, {}, { method, resolve: { strategy: 'roundRobin' } }));
  const replicas = mesh.registry.query({ id: { notIn: ['search-7', 'search/ada'] } }).map(({ id }) => id);
  expect([...reached].sort()).toEqual(replicas);
  expect(replicas).toContain((await Array.fromAsync(mesh.stream(agent, {}, { method })))[0]);
  await mesh.cast(agent, {}, { method });
  expect(mesh.registry.tools({ id: replicas }).map((tool) => tool.agent)).toEqual(replicas);
  expect(mesh.registry.tools({ node: mesh.id }).find(({ name }) => name === 'search_find')?.agent).toBe(replicas[0]);
});

it.each([{ count: 3 }, { onEveryNode: true }])('a tool of %o does not wait for a dead replica', async (options) => {
  await using mesh = await simulateMesh({ nodes: 4, validators: 1 });
  const [web, ...hosts] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  for (const host of hosts) define(host, options);
  await mesh.advance(10_000);
  expect(web.registry.count()).toBe(3);
  const [{ agent, method }, ...others] = web.registry.tools() as [AgentTool];
  expect(others).toEqual([]);
  for (const host of hosts.slice(0, 2)) mesh.crash(host);
  const left = web.registry.query({ node: hosts[2].id }).map(({ id }) => id);
  const call = () => web.call(agent, {}, { method, resolve: { strategy: 'roundRobin' } });
  for (let n = 0; n < 3; n++) expect(left).toContain(await call());
});

it('offers a durable agent only to criteria that name it, and never its serverOnly or undescribed methods', async () => {
  const mesh = await node({ mode: 'local' });
  const input = z.object({ amount: z.number() });
  const pay = (_: unknown, { amount }: { amount: number }) => amount;
  const wallets = mesh.agents.host(
    defineAgent({
      name: 'wallet',
      capabilities: ['pay'],
      actions: { spend: pay, topUp: pay, close: pay },
      serverOnly: ['topUp'],
      methods: { spend: { input }, topUp: { input } },
    }),
  );
  for (const user of ['ada', 'bob']) await wallets.get(user).spend({ amount: 1 });
  await mesh.registry.register('zeta', { find: () => [] }, { methods, capabilities: ['pay'] });
  const namesOf = (criteria?: Criteria, limit = 10) =>
    mesh.registry.tools(criteria, { limit, orderBy: 'id' }).map(({ name }) => name);
  for (const criteria of [undefined, {}, { capabilities: 'pay' }, { id: { neq: 'x' } }, { kind: { neq: 'x' } }])
    expect(namesOf(criteria).join(), JSON.stringify(criteria)).not.toContain('wallet');
  expect(namesOf({ capabilities: 'pay' }, 1)).toEqual(['zeta_find']);
  expect(namesOf({ id: ['wallet/ada', 'zeta'] })).toEqual(['wallet_ada_spend', 'zeta_find']);
  expect(namesOf({ kind: 'wallet' })).toEqual(['wallet_ada_spend', 'wallet_bob_spend']);
  await expect(wallets.get('ada').topUp({ amount: 'all' } as never)).rejects.toMatchObject({
    data: { reason: 'invalid-message' },
  });
});
