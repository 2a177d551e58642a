/** Faults that strangers found: each test failed once. */
import { expect, it } from 'vitest';
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

type Account = { deposit(amount: number): Promise<number>; balance(): number };

const account = ({ state = 0, save }: AgentContext<number>): Account => {
  let balance = state;
  return {
    async deposit(amount) {
      balance += amount;
      const answer = balance;
      await save(balance);
      return answer;
    },
    balance: () => balance,
  };
};

async function bank(nodes: number, options: AgentKindOptions<number> = {}, seed = 1): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed });
  for (const node of mesh.nodes) node.agents.define('account', account, options);
  await mesh.advance(2_000);
  return mesh;
}

const seeds = Array.from({ length: 8 }, (_, index) => index + 1);

const stateOf = (node: Mesh, id: string) => node.agents.list().find((agent) => agent.id === id);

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

it('a node that cannot make a kind leaves its agents to the others', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, seed: 1 });
  const [a, broken] = mesh.nodes as [Mesh, Mesh];
  for (const node of mesh.nodes) {
    node.agents.define('w', () => {
      if (node === broken) throw new Error('no driver');
      return () => 'ok';
    });
  }
  await mesh.advance(2_000);
  const ids = Array.from({ length: 12 }, (_, index) => `w${index}`);
  await Promise.all(ids.map((id) => a.agents.start('w', { id })));
  expect(a.agents.list().filter(({ node }) => node === broken.id)).toEqual([]);
});

it('an error of any text or shape ends neither the process nor the supervision', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [a] = mesh.nodes as [Mesh];
  const errors = [new Error(`${'x'.repeat(1_016)}😀`), Object.create(null), { code: 5 }, Symbol('odd'), undefined];
  for (const [index, error] of errors.entries()) {
    a.agents.define(
      `k${index}`,
      ({ fail }) => {
        queueMicrotask(() => fail(error));
        return () => 1;
      },
      { maxFailures: 1 },
    );
    await a.agents.start(`k${index}`, { id: `${index}` }).catch(() => undefined);
  }
  await mesh.advance(10_000);
  expect(a.agents.list().map(({ state }) => state)).toEqual(errors.map(() => 'failed'));
});

it('one mesh has one team of a name, and a second one harms it not', async () => {
  await using mesh = await bank(3);
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  const roles = { clerk: { kind: 'account' } };
  const team = await a.agents.team('t', { roles });
  await expect(b.agents.team('t', { roles })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
  await mesh.advance(5_000);
  expect(await team.members()).toEqual({ clerk: ['t/clerk-1'] });
  expect(stateOf(a, 'team/t')?.state).toBe('running');
});

it('an agent that is stopped ends its running calls first', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  const slow = async () => {
    await mesh.advance(3_000);
    return 'done';
  };
  b.agents.define('slow', () => slow);
  await mesh.advance(1_000);
  await a.agents.start('slow', { id: 'x' });
  const call = a.call('x', null);
  await mesh.advance(100);
  b.agents.define('other', () => () => 1);
  await a.agents.stop('x');
  expect(await call).toBe('done');
});

it('of two moves at the same moment one is told so', async () => {
  await using mesh = await bank(4);
  const [a, b, c, d] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  await a.agents.start('account', { id: 'x' });
  if (stateOf(a, 'x')?.node !== b.id) await a.agents.move('x', { to: b.id });
  const moves = await Promise.allSettled([c, d].map(({ id }) => a.agents.move('x', { to: id })));
  expect(moves.map((move) => (move.status === 'rejected' ? move.reason.code : 'moved')).sort()).toEqual([
    'CONFLICT',
    'moved',
  ]);
});

it.each([1, 2, 3, 4])('seed %i: a node that stops loses no call, drained before or not', async (seed) => {
  await using mesh = await bank(3, {}, seed);
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  await a.agents.start('account', { id: 'x' });
  if (stateOf(a, 'x')?.node !== b.id) await a.agents.move('x', { to: b.id });
  if (seed % 2 === 0) void b.drain();
  const stopped = b.stop();
  const calls: Promise<unknown>[] = [];
  for (let n = 0; n < 40; n++) {
    calls.push(a.call('x', 1, { method: 'deposit' }));
    await mesh.advance(1);
  }
  await Promise.all(calls);
  await stopped;
  expect(await a.call('x', null, { method: 'balance' })).toBe(40);
});

it('agents that must be apart are, also when many nodes place them at once', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 6, seed: 3 });
  for (const node of mesh.nodes) node.agents.define('solo', () => () => 1, { placement: { apart: ['solo'] } });
  await mesh.advance(2_000);
  await Promise.all(mesh.nodes.map((node, index) => node.agents.start('solo', { id: `s${index}` })));
  await mesh.advance(1_000); // Until this node has heard of the last change.
  const hosts = (mesh.nodes[0] as Mesh).agents.list().map(({ node }) => node);
  expect(new Set(hosts).size).toBe(6);
});

it.each(seeds)(
  'what has ended stays so, and keeps its state, while all nodes restart one after the other, seed %i',
  async (seed) => {
    await using mesh = await bank(3, { count: 2 }, seed);
    await mesh.advance(5_000); // Until the kind has its two agents.
    const [a] = mesh.nodes as [Mesh];
    await a.call('account-1', 100, { method: 'deposit' });
    await a.agents.stop('account-1');
    for (const node of [...mesh.nodes]) {
      const again = await mesh.restart(node);
      again.agents.define('account', account, { count: 2 });
      await mesh.advance(20_000);
    }
    for (const node of mesh.nodes) expect(stateOf(node, 'account-1')?.state).toBe('ended');
    const back = await (mesh.nodes[2] as Mesh).agents.start<Account>('account', { id: 'account-1' });
    expect(await back.balance()).toBe(100);
  },
);

it('nodes that define a kind and ask for one agent at the same moment share it', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, seed: 1 });
  const sums = await Promise.all(
    mesh.nodes.map((node) => {
      node.agents.define('account', account);
      return node.agents.get<Account>('account', 'acme').deposit(10);
    }),
  );
  expect(sums.sort()).toEqual([10, 20, 30, 40]);
});

it('agents that ended do not fill their node', { tags: ['large'] }, async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 1, seed: 1 });
  const [a] = mesh.nodes as [Mesh];
  a.agents.define('job', ({ save }) => ({ run: () => save('x'.repeat(16_000)) }));
  for (let n = 0; n < 300; n++) {
    const job = await a.agents.start<{ run(): Promise<void> }>('job', { id: `${n}`, input: 'y'.repeat(8_000) });
    await job.run();
    await a.agents.stop(`${n}`);
  }
  expect(a.agents.list().every(({ state }) => state === 'ended')).toBe(true);
});

it('a caller that gives up, or whose mesh stops, harms nobody else', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: 3, seed: 1 });
  const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh];
  const hasty = a.agents.start('w', { id: 'x', timeoutMs: 1_000 });
  const patient = b.agents.start('w', { id: 'x' });
  await expect(hasty).rejects.toMatchObject({ code: 'TIMED_OUT' });
  const pending = a.agents.start('nobody hosts this');
  const refused = expect(pending).rejects.toMatchObject({ code: 'STOPPED' });
  await a.stop();
  await refused;
  c.agents.define('w', () => () => 1);
  expect((await patient).id).toBe('x');
});

it('a definition that was replaced can be disposed of again without harm', async () => {
  await using mesh = await simulateMesh({ nodes: 1 });
  const [a] = mesh.nodes as readonly Mesh[] as [Mesh];
  const old = a.agents.define('k', () => () => 1);
  await old[Symbol.asyncDispose]();
  a.agents.define('k', () => () => 2);
  await old[Symbol.asyncDispose]();
  const x = await a.agents.start('k', { id: 'x' });
  expect(JSON.stringify({ x })).toBe('{"x":{"id":"x"}}');
  expect(await a.call('x', null)).toBe(2);
});

it('a call, cast or stream by capability waits for the only agent that has it while that starts elsewhere', async () => {
  await using mesh = await simulateMesh({ nodes: 4, seed: 1 });
  const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  const make = () => ({
    add: (n: number) => n + 1,
    async *list() {
      yield 1;
    },
  });
  for (const node of [b, c]) node.agents.define('adder', make, { capabilities: ['adding'] });
  await a.agents.start('adder', { id: 'only' });
  const host = mesh.nodes.find((node) => node.id === a.agents.list()[0]?.node) as Mesh;
  mesh.crash(host);
  for await (const _ of a.registry.watch({ id: 'only' })) if (a.registry.lookup('only') === undefined) break;
  const asked = { capabilities: 'adding' };
  const called = a.call(asked, 1, { method: 'add' });
  const cast = a.cast(asked, 1, { method: 'add' });
  const streamed = Array.fromAsync(a.stream(asked, null, { method: 'list' }));
  expect(await Promise.all([called, cast, streamed])).toEqual([2, undefined, [1]]);
  await expect(a.call({ capabilities: 'subtracting' }, 1)).rejects.toMatchObject({ code: 'NO_MATCH' });
});
