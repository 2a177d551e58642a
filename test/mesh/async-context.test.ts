/** Applications keep the user or the request in an `AsyncLocalStorage`. No handler may see that of another call. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { createMesh } from '../../src/index.ts';

it.each([1, 64])('runs handlers in the context in which the mesh was created, %i at a time', async (concurrency) => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  await mesh.registry.register('who', async () => user.getStore());
  mesh.setAgentLimits('who', { concurrency });
  const seen = ['ada', 'bob', 'eve'].map((name) =>
    user.run(name, async () => [await mesh.call('who', null), user.getStore()]),
  );
  expect(await Promise.all(seen)).toEqual([
    ['nobody', 'ada'],
    ['nobody', 'bob'],
    ['nobody', 'eve'],
  ]);
});

it('does the same for a stream, as it would on another node', async () => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  await mesh.registry.register('who', async function* () {
    yield user.getStore();
    yield user.getStore();
  });
  const seen: unknown[] = [];
  await user.run('ada', async () => {
    for await (const item of mesh.stream('who', null)) seen.push([item, user.getStore()]);
  });
  expect(seen).toEqual([
    ['nobody', 'ada'],
    ['nobody', 'ada'],
  ]);
});

it('does the same for the factories of agents', async () => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  user.run('admin', () =>
    mesh.agents.define('account', () => {
      const madeFor = user.getStore();
      return { who: () => madeFor };
    }),
  );
  const ask = (name: string) => mesh.agents.get<{ who(): string }>('account', name).who();
  expect(await Promise.all(['ada', 'bob'].map((name) => user.run(name, ask, name)))).toEqual(['nobody', 'nobody']);
});

it('does the same for the steps of workflows', async () => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  const who = user.run('admin', () => mesh.workflows.define('who', (flow) => flow.step('who', () => user.getStore())));
  const ask = async () => (await who.start()).result();
  await ask(); // The node has its lease now.
  expect(await Promise.all(['ada', 'bob'].map((name) => user.run(name, ask)))).toEqual(['nobody', 'nobody']);
});

it('does the same for workflows, their steps and their undos', async () => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  const seen: unknown[] = [];
  const look = (): void => void seen.push(user.getStore());
  const order = mesh.workflows.define('order', async (flow) => {
    look();
    await flow.step('pay', look, { undo: look });
    throw new Error('sold out');
  });
  await Promise.allSettled(['ada', 'bob'].map((name) => user.run(name, async () => (await order.start()).result())));
  expect(seen).toEqual(Array(6).fill('nobody'));
});

it('does the same for voters, bidders and the end of an agent', async () => {
  const user = new AsyncLocalStorage<string>();
  await using mesh = await user.run('nobody', () => createMesh());
  const seen: Record<string, unknown> = {};
  const look = (who: string) => () => {
    seen[who] = user.getStore();
  };
  mesh.agents.define('buyer', () => ({ ask: () => 1, [Symbol.asyncDispose]: async () => look('end')() }));
  const { coordination } = mesh;
  await user.run('ada', async () => {
    await mesh.agents.start('buyer', { id: 'a' });
    coordination.voter('a', () => look('voter')() ?? true);
    coordination.bidder('a', () => look('bidder')() ?? 10);
    await coordination.propose({ participants: ['a'], proposal: 1 });
    const terms = { mechanism: 'dutch', startPrice: 10, stepBy: 1, stepMs: 10_000 } as const;
    await (await coordination.auction({ ...terms, resource: 1, bidders: ['a'] })).result();
    await mesh.agents.stop('a');
  });
  expect(seen).toEqual({ voter: 'nobody', bidder: 'nobody', end: 'nobody' });
});
