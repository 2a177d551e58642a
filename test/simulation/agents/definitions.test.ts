import { afterEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

let sim: SimulatedMesh;
afterEach(() => sim.stop());

async function start(nodes = 1): Promise<[Mesh, Mesh]> {
  sim = await simulateMesh({ nodes });
  return sim.nodes as unknown as [Mesh, Mesh];
}

const account = defineAgent({
  name: 'account',
  state: { credits: 0 },
  actions: {
    async topUp({ state, flow, lists }, amount: number) {
      state.credits += await flow.step('charge', () => amount);
      lists.get<number>('payments').push(amount);
      if (amount === 13) throw new Error('Unlucky.');
      return state.credits;
    },
  },
  queries: {
    balance: ({ state }) => state.credits,
    whole: ({ state }) => state,
    who: ({ id, key, subject }) => ({ id, key, subject }),
    async *payments({ lists }) {
      yield* lists.get<number>('payments');
    },
  },
  clients: ['balance'],
  methods: { topUp: { description: 'Buys credits', input: z.number().positive() } },
  publish: ({ credits }) => ({ credits }),
});

describe('a definition', () => {
  it('commits an action when it returns, and not when it throws', async () => {
    const [host, other] = await start(2);
    const accounts = host.agents.host(account);
    await sim.advance(1_000);
    const ada = other.agents.get(account, 'a/da');
    expect(await ada.topUp(20)).toBe(20);
    await expect(ada.topUp(13)).rejects.toMatchObject({ cause: { message: 'Unlucky.' } });
    await sim.advance(60_000);
    expect(host.agents.list()).toEqual([]);
    expect([await ada.balance(), await ada.whole()]).toEqual([20, { credits: 20 }]);
    expect(await Array.fromAsync(ada.payments.stream())).toEqual([20]);
    expect(await ada.who(undefined, { subject: 'eve' })).toEqual({ id: 'account/a/da', key: 'a/da', subject: 'eve' });
    expect((await accounts.watch('a/da')[Symbol.asyncIterator]().next()).value).toEqual({ credits: 20 });
  });

  it('checks a message before it is stored, and describes its methods', async () => {
    const [mesh] = await start();
    const ada = mesh.agents.host(account).get('ada');
    await expect(ada.topUp(-1)).rejects.toMatchObject({ code: 'REJECTED', data: { reason: 'invalid-message' } });
    expect(await mesh.workflows.list({ agent: ada.id })).toEqual([]);
    expect(mesh.registry.lookup(ada.id)?.methods).toEqual({
      topUp: { description: 'Buys credits', inputSchema: { type: 'number', exclusiveMinimum: 0 } },
    });
  });

  it('takes the options of its host', async () => {
    const [mesh] = await start();
    await mesh.agents.host(account).get('ada').topUp(1);
    expect(() => mesh.agents.host(account)).toThrow(expect.objectContaining({ code: 'ALREADY_EXISTS' }));
    expect(() => mesh.agents.host(account, { idleMS: 1 } as object)).toThrow("Did you mean 'idleMs'?");
    expect(() => mesh.agents.host({ name: 'account' } as never)).toThrow('must be what defineAgent has returned');
    expect(await mesh.agents.host(account, { replace: true, idleMs: 1_000 }).get('ada').balance()).toBe(1);
    await sim.advance(3_000);
    expect(mesh.agents.list()).toEqual([]);
  });

  it('makes `local` at each wake, and disposes of it at each sleep', async () => {
    const [mesh] = await start();
    const events: string[] = [];
    const cache = defineAgent({
      name: 'cache',
      async local({ key }) {
        events.push(`open ${key}`);
        return { hits: 0, [Symbol.dispose]: () => void events.push(`close ${key}`) };
      },
      actions: { write: ({ local }) => ++local.hits },
      queries: { read: ({ local }) => ++local.hits },
    });
    const one = mesh.agents.host(cache).get('a');
    expect([await one.read(), await one.write()]).toEqual([1, 2]);
    await sim.advance(60_000);
    expect(await one.read()).toBe(1);
    expect(events).toEqual(['open a', 'close a', 'open a']);
  });

  it('sets and deletes an alarm once, however often its action is replayed', async () => {
    const [mesh] = await start();
    let [executions, rings] = [0, 0];
    const timer = defineAgent({
      name: 'timer',
      idleMs: 1_000,
      actions: {
        async begin({ flow, alarms }) {
          executions += 1;
          const had = await alarms.delete('ring');
          await alarms.set('ring', { delayMs: 5_000 });
          await flow.step('inside', () => alarms.set('later', { delayMs: 1e9, method: 'ring' }));
          await flow.sleep(20_000);
          await flow.sleep(20_000);
          return had;
        },
        ring: () => ++rings,
      },
    });
    const run = await mesh.agents.host(timer).get('a').begin.start();
    await sim.advance(60_000);
    expect(await run.result()).toBe(false);
    expect(executions).toBeGreaterThan(1);
    expect(rings).toBe(1);
  });
});
