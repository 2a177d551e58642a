import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

it('refuses keys that would make different callers share one agent', async () => {
  await using mesh = await simulateMesh({ nodes: 1, seed: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  for (const key of [undefined, null, Number.NaN, { id: 'acme' }]) {
    expect(() => agents.get('account', key as never)).toThrow('needs a key');
  }
  expect(agents.get('account', 42 as never).id).toBe('account/42');
});

it('refuses to stop what is not an id', async () => {
  await using mesh = await simulateMesh({ nodes: 1, seed: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  await expect(agents.stop({ id: 'ada' } as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

it('tells a waiting caller why the agent could not start, and names the option that a call lacks', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, caller] = mesh.nodes as [Mesh, Mesh];
  let hasKey = false;
  host.agents.define('account', () => {
    if (!hasKey) throw new Error('no API key');
    return { balance: () => 0 };
  });
  const acme = caller.agents.get<{ balance(): number }>('account', 'acme');
  await expect(acme.balance()).rejects.toMatchObject({
    code: 'REJECTED',
    message: expect.stringContaining('no API key'),
    data: { reason: 'no-such-agent' },
  });
  hasKey = true;
  expect(await acme.balance()).toBe(0);
  await expect(caller.call(acme.id, null)).rejects.toThrow("the option 'method'");
});

it('logs no error when a factory gives up because its agent was stopped', async () => {
  const logger = { debug() {}, info() {}, warn() {}, error: vi.fn() };
  await using mesh = await simulateMesh({ nodes: [{ logger }], seed: 1 });
  const [{ agents }] = mesh.nodes as [Mesh];
  const called = Promise.withResolvers<void>();
  agents.define('slow', async ({ signal }) => {
    called.resolve();
    await once(signal, 'abort');
    throw signal.reason;
  });
  const refused = expect(agents.start('slow', { id: 'ada' })).rejects.toMatchObject({ code: 'AGENT_FAILED' });
  await called.promise;
  await agents.stop('ada');
  await refused;
  await mesh.advance(10_000);
  expect(logger.error).not.toHaveBeenCalled();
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
