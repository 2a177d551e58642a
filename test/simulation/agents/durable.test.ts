/** Actions, as their callers see them. */
import { describe, expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { accounts } from './accounts.ts';

describe('durable calls', () => {
  it('run one at a time and in order, while queries answer with the committed state', async () => {
    await using scene = await accounts();
    const { sim, ada, effects, logged } = scene;
    const calls = [ada.pay({ name: 'a', ms: 15_000 }), ada.pay({ name: 'b', ms: 100 }), ada.pay({ name: 'c' })];
    await sim.advance(1_000);
    expect([await ada.whole(), await ada.orders()]).toEqual([{ paid: [] }, []]);
    expect(await Promise.all(calls)).toEqual([1, 2, 3]);
    expect([effects, await ada.paid(), await ada.orders()]).toEqual(Array(3).fill(['a', 'b', 'c']));
    expect(logged).toEqual([]);
  });

  it.each(['crash', 'stop', 'pause'] as const)('are applied once after a %s of their host', async (how) => {
    await using scene = await accounts();
    const { sim, ada, host, effects } = scene;
    const calls = [ada.pay({ name: 'a', ms: 8_000 }), ada.pay({ name: 'b' })];
    await sim.advance(1_000);
    const former = host();
    if (how === 'stop') await former.stop();
    else sim[how](former);
    expect(await Promise.all(calls)).toEqual([1, 2]);
    if (how === 'pause') sim.resume(former);
    await sim.advance(15_000);
    expect([await ada.paid(), await ada.orders()]).toEqual(Array(2).fill(['a', 'b']));
    if (how === 'stop') expect(effects).toEqual(['a', 'b']);
  });

  it('outlast their host also if they were made before the caller knew the kind', async () => {
    await using scene = await accounts();
    const { sim, caller, hosts } = scene;
    const began = Promise.withResolvers<number>();
    const late = caller.agents.get<{ add(amount: number): number }>('late', 'ada');
    const calls = [late.add(1), late.add(2)];
    for (const [at, mesh] of hosts.entries()) {
      const work = () => {
        began.resolve(at);
        return sim.advance(3_000);
      };
      const kind = defineAgent({
        name: 'late',
        state: { total: 0 },
        actions: {
          async add({ flow, state }, amount: number) {
            await flow.step('work', work);
            state.total += amount;
            return state.total;
          },
        },
      });
      mesh.agents.host(kind, { idleMs: 2_000 });
    }
    const host = hosts[await began.promise] as typeof caller;
    await sim.advance(1_000);
    sim.crash(host);
    expect(await Promise.all(calls)).toEqual([1, 3]);
  });

  it('go on without a message when the only hosts come back', async () => {
    await using scene = await accounts();
    const { sim, ada, hosts, define } = scene;
    const run = await ada.pay.start({ name: 'a', waits: 'sleep' });
    await Promise.all(hosts.map((host) => host.stop()));
    expect(await run.status()).toMatchObject({ state: 'waiting', reason: expect.stringMatching(/hosts the kind/) });
    define(await sim.restart(hosts[0]));
    expect(await run.result()).toBe(1);
  });

  it.each(['approval', 'sleep', 'timeout', 'child'] as const)('let the agent sleep during: %s', async (waits) => {
    await using scene = await accounts();
    const { sim, ada, host, effects } = scene;
    const began = sim.now;
    const [first, second] = await Promise.all([ada.pay.start({ name: 'a', waits }), ada.pay.start({ name: 'b' })]);
    await sim.advance(10_000);
    expect(await ada.paid()).toEqual([]);
    await sim.advance(10_000);
    expect(host()).toBeUndefined();
    expect(await first.status()).toMatchObject({ state: 'running', node: undefined, workflow: 'account.pay' });
    expect(await second.status()).toMatchObject({ state: 'waiting', reason: expect.stringContaining(first.id) });
    if (waits === 'approval') await sim.advance(40_000).then(() => first.approve('pay', true));
    expect(await second.result()).toBe(2);
    expect(Math.floor((sim.now - began) / 3_000)).toBe(20);
    expect([effects, await ada.paid()]).toEqual(Array(2).fill(['a', 'b']));
  });

  it('are found by their key from any process, and by no other agent', async () => {
    await using scene = await accounts();
    const { sim, ada, get, hosts } = scene;
    const key = { idempotencyKey: 'b/pay:c ✓' };
    const run = await ada.pay.start({ name: 'a' }, key);
    await sim.advance(10_000);
    expect(await get('ada', hosts[1]).pay({ name: 'a' }, key)).toBe(1);
    expect(await get('ada', hosts[0]).pay.attach(key.idempotencyKey).result()).toBe(1);
    await expect(ada.pay.start({ name: 'other' }, key)).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
    await expect(get('bob').pay.attach(key.idempotencyKey).result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await get('x'.repeat(240)).pay({ name: 'long' }, key);
    expect(await scene.caller.workflows.list({ agent: 'account/ada' })).toMatchObject([{ id: run.id }]);
  });

  it('change nothing when they are cancelled or fail, and can be run again', async () => {
    await using scene = await accounts();
    const { sim, ada, effects } = scene;
    const waiting = await ada.pay.start({ name: 'a', waits: 'approval' });
    const queued = await ada.pay.start({ name: 'b' });
    await sim.advance(10_000);
    await queued.cancel();
    await waiting.cancel();
    await expect(ada.pay({ name: 'c', fails: true }, { idempotencyKey: 'c' })).rejects.toMatchObject({
      code: 'HANDLER_FAILED',
      cause: { message: 'c is declined' },
    });
    expect([effects, await ada.paid(), await ada.orders()]).toEqual([['a', 'undo a', 'c', 'undo c'], [], []]);
    effects.push('mended');
    await sim.advance(10_000);
    expect(await (await ada.pay.attach('c').rerun()).result()).toBe(1);
    expect(await ada.paid()).toEqual(['c']);
  });

  it('commit exactly if they end before a cancellation', async () => {
    await using scene = await accounts();
    const { sim, ada } = scene;
    const done: string[] = [];
    for (let ms = 0; ms < 60; ms++) {
      const run = await ada.pay.start({ name: `${ms}`, ms: 10 });
      await sim.advance(ms);
      const [, end] = await Promise.allSettled([run.cancel(), run.result()]);
      if (end.status === 'fulfilled') done.push(`${ms}`);
      expect(await ada.paid()).toEqual(done);
    }
    expect([done.includes('0'), done.includes('59')]).toEqual([false, true]);
  });

  it('commit when they continue as new, and with values of any size', async () => {
    await using scene = await accounts();
    const { ada, caller } = scene;
    expect([await ada.countDown(2), await ada.paid()]).toEqual(['zero', ['2', '1', '0']]);
    for (const bytes of [13_000, 30_000, 200_000]) expect(await ada.fill(bytes)).toHaveLength(bytes);
    await caller.agents.stop(ada.id);
    expect((await ada.orders()).map(({ length }) => length)).toEqual([13_000, 30_000, 200_000]);
    expect(await caller.agents.inspect(ada.id, { largeValues: false })).toMatchObject({
      state: undefined,
      lists: { a: 3, b: 3, orders: 3 },
    });
  });

  it('are started by an alarm', async () => {
    await using scene = await accounts();
    const { sim, ada, host } = scene;
    await ada.later({ name: 'a', waits: 'sleep' });
    await sim.advance(30_000);
    expect(host()).toBeUndefined();
    await sim.advance(50_000);
    expect(await ada.paid()).toEqual(['a']);
  });

  it.each([0, 10_000])('go with their agent, %i ms after they were sent', async (ms) => {
    await using scene = await accounts();
    const { sim, ada, caller } = scene;
    await ada.pay({ name: 'a', waits: 'child' }, { idempotencyKey: 'k', timeoutMs: 90_000 });
    const waiting = ada.pay({ name: 'b', waits: 'child' }).catch(({ message }) => message);
    await Promise.all(Array.from({ length: 150 }, () => ada.pay.start({ name: 'queued' })));
    await sim.advance(ms);
    expect(await caller.agents.kinds()).toEqual([{ kind: 'account', agents: 1, awake: ms === 0 ? 1 : 0 }]);
    expect(await caller.agents.delete(ada.id)).toBe(true);
    expect(await caller.workflows.list()).toEqual([]);
    expect(await waiting).toMatch(/was deleted/);
    await sim.advance(70_000);
    expect(await caller.agents.inspect(ada.id)).toBeUndefined();
    await expect(ada.pay({ name: 'z' }, { idempotencyKey: 'k' })).rejects.toThrow('was deleted');
    expect([await ada.pay({ name: 'z' }), await ada.orders()]).toEqual([1, ['z']]);
  });

  it('do not bring back their agent when they are sent again after its deletion', async () => {
    await using scene = await accounts();
    const { sim, ada, caller, host, effects } = scene;
    const waiting = ada.pay({ name: 'a', waits: 'approval' }).catch(({ message }) => message);
    await sim.advance(500);
    await Promise.all([sim.crash(host()), caller.agents.delete(ada.id)]);
    expect([await waiting, effects]).toEqual([expect.stringMatching(/was deleted/), ['a']]);
  });

  it('are stuck while their change finds no room', async () => {
    await using scene = await accounts({}, { coordination: { quotaBytes: 2 ** 20 } });
    const run = await scene.ada.grow.start(20_000_000);
    await expect(run.result()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
    await run.cancel();
    expect(await scene.ada.pay({ name: 'a' })).toBe(1);
  });

  it('are not piled up by an alarm that repeats', async () => {
    await using scene = await accounts();
    const { sim, ada, caller, effects } = scene;
    await ada.often({ name: 'a', waits: 'sleep' });
    await sim.advance(100_000);
    expect([effects.length, (await caller.workflows.list({ open: true })).length]).toEqual([2, 1]);
  });

  it('are stuck while their method is missing', async () => {
    await using scene = await accounts({ replace: true });
    const { ada, hosts, define } = scene;
    const run = await ada.pay.start({ name: 'a', waits: 'sleep' });
    const without = defineAgent({ name: 'account', idleMs: 100, actions: { other() {} } });
    for (const host of hosts) host.agents.host(without, { replace: true });
    await expect(run.result()).rejects.toThrow("no action 'pay'");
    hosts.map(define);
    await run.resume();
    expect(await run.result()).toBe(1);
  });
});

describe('a mistake', () => {
  it('that would lose or repeat a change fails, and leaves the agent as it was', async () => {
    await using scene = await accounts();
    const { ada, caller } = scene;
    await ada.pay({ name: 'a' });
    await expect(ada.unsavable()).rejects.toThrow(/function/);
    await expect(ada.changeInStep()).rejects.toThrow(/not extensible/);
    await expect(ada.pushInStep()).rejects.toThrow(/after the step/);
    await expect(ada.change()).rejects.toThrow(/not extensible/);
    expect([await ada.paid(), await ada.orders()]).toEqual([['a'], ['a']]);
    expect(await caller.agents.inspect(ada.id)).toMatchObject({
      state: { paid: ['a'] },
      lastError: { where: 'change' },
    });
  });

  it('that reaches the state by an older reference fails in a step, and is none beside one', async () => {
    await using scene = await accounts();
    await scene.ada.beside();
    expect(scene.logged).toEqual([]);
    await expect(scene.ada.byReference()).rejects.toThrow("Step 'bad' seems to have changed the state");
    expect(await scene.ada.paid()).toHaveLength(2);
  });
});
