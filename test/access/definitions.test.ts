/** A method of a definition is closed to clients, unless the definition or the grant names it. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { a2aHandler } from '../../src/a2a.ts';
import { connect } from '../../src/client.ts';
import { createMesh, defineAgent, type Permission } from '../../src/index.ts';
import { served } from '../client/served.ts';
import { transports } from './transports.ts';

const vault = defineAgent({
  name: 'vault',
  state: { total: 0 },
  actions: { pay: ({ state }, by: number) => (state.total += by), erase: () => 'erased' },
  queries: {
    total: ({ state }) => state.total,
    async *secrets() {
      yield 'secret';
    },
  },
  clients: ['pay', 'total'],
  methods: { total: { description: 'Tells the total' }, erase: { description: 'Erases' } },
});
const agent = 'vault/ada';

describe.each(Object.entries(transports))('over %s', (_, transport) => {
  async function setUp(permission: Permission<'agents'>) {
    const mesh = await createMesh();
    const { as, stop } = await transport(mesh);
    onTestFinished(async () => {
      await stop();
      await mesh.stop();
    });
    return { mesh, ask: as(await mesh.access.grant({ subject: 'ada', agents: [permission] })) };
  }

  it('a grant of the agent covers only `clients`, and a refusal stores nothing', async () => {
    const { mesh, ask } = await setUp({ name: agent, can: ['manage'] });
    const kind = mesh.agents.host(vault);
    const refuseAll = async (): Promise<void> => {
      for (const [route, input] of [
        ['agents/call', { method: 'erase' }],
        ['agents/call', { method: 'erase.start', key: 'k' }],
        ['agents/attach', { method: 'erase', key: 'k' }],
        ['agents/stream', { method: 'secrets' }],
      ] as const)
        expect(await ask(route, { agent, ...input }), route).toMatchObject({ status: 403 });
    };
    await refuseAll();
    expect([await mesh.agents.inspect(agent), await mesh.workflows.list()]).toEqual([undefined, []]);
    expect(await ask('agents/call', { agent, method: 'pay', message: 2 })).toMatchObject({ body: { result: 2 } });
    expect(await ask('agents/call', { agent, method: 'pay.start', message: 2 })).toMatchObject({ status: 200 });
    // A call would wait for the next host.
    await kind[Symbol.asyncDispose]();
    await refuseAll();
  });

  it('a grant with `methods` covers exactly those', async () => {
    const { mesh, ask } = await setUp({ name: agent, methods: ['erase'] });
    mesh.agents.host(vault);
    expect(await ask('agents/call', { agent, method: 'erase' })).toMatchObject({ body: { result: 'erased' } });
    expect(await ask('agents/call', { agent, method: 'total' })).toMatchObject({ status: 403 });
  });

  it('criteria skip an agent whose method is closed', async () => {
    const { mesh, ask } = await setUp({ prefix: '' });
    await mesh.agents.host(vault).get('ada').pay(1);
    for (const where of [
      {},
      { kind: 'vault' },
      { kind: ['vault'] },
      { kind: { notIn: ['x'] } },
      [['id', agent, 'eq']],
    ]) {
      expect(await ask('agents/call', { where, method: 'total' })).toMatchObject({ body: { result: 1 } });
      for (const route of ['agents/call', 'agents/stream', 'agents/call-all'])
        expect(JSON.stringify(await ask(route, { where, method: 'erase' }))).toContain('NO_MATCH');
    }
    await mesh.registry.register('board', { erase: () => 'wiped' }, { methods: { erase: {} } });
    expect(await ask('agents/call', { where: {}, method: 'erase' })).toMatchObject({ body: { result: 'wiped' } });
  });

  it('a repeat that has waited for the first host is checked again', async () => {
    const { mesh, ask } = await setUp(agent);
    const looked = vi.spyOn(mesh.agents, 'messagingFor');
    const asking = ask('agents/call', { agent, method: 'erase', key: 'k', again: true });
    await vi.waitFor(() => expect(looked).toHaveBeenCalled(), 30_000);
    mesh.agents.host(vault);
    expect(await asking).toMatchObject({ status: 403 });
  });
});

it('over A2A, a closed method is no skill', async () => {
  await using mesh = await createMesh();
  await mesh.agents.host(vault).get('ada').pay(1);
  const answer = a2aHandler(mesh);
  const token = await mesh.access.grant({ subject: 'ada', agents: [agent] });
  const headers = { 'a2a-version': '1.0', 'content-type': 'application/json', authorization: `Bearer ${token}` };
  const url = `http://localhost/agents/${encodeURIComponent(agent)}`;
  const card = await answer(new Request(`${url}/.well-known/agent-card.json`, { headers }));
  expect(await card.json()).toMatchObject({ skills: [{ id: 'total' }] });
  const message = { messageId: 'm', role: 'ROLE_USER', parts: [{ text: 'hi' }], metadata: { skill: 'erase' } };
  const sent = await answer(
    new Request(`${url}/message:send`, { method: 'POST', headers, body: JSON.stringify({ message }) }),
  );
  expect(await sent.text()).toContain('skill must be one of: total.');
});

it("a client's extra argument fails for a definition, and is dropped with one warning for a registered agent", async () => {
  const { mesh, url, token } = await served();
  const warn = vi.spyOn(console, 'warn').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  mesh.agents.host(vault);
  await mesh.registry.register('till/ada', { pay: (amount: number) => amount }, { methods: { pay: {} } });
  using client = connect(url, { token });
  type Loose = (...given: unknown[]) => Promise<unknown> & AsyncIterable<unknown>;
  const payOf = (kind: string) =>
    client.agents.get<typeof vault>(kind, 'ada').pay as unknown as Loose & Record<'start' | 'stream', Loose>;
  const pay = payOf('vault');
  for (const send of [() => pay(1, 2), () => pay.start(1, {}, 3), () => Array.fromAsync(pay.stream(1, 2))])
    await expect(send()).rejects.toThrow(/one object: pay(\.start)?\(\{ first, second/);
  expect(await mesh.workflows.list()).toEqual([]);
  expect([await payOf('till')(1, 2), await payOf('till')(3, 4)]).toEqual([1, 3]);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('pay({ first, second })')]]);
});
