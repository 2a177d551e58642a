/** A user's work ends at a random moment, while more of it is on its way. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { half, seeds } from '../seeds.ts';

const ada = { subject: 'ada' };
const banned = { code: 'NOT_PERMITTED', data: { reason: 'revoked', isBanned: true } };
type Starts = Record<string, { start(message: unknown, options: object): Promise<unknown> }>;

/** Returns a kind whose steps are noted in `effects`, by key. */
function outboxOf(effects: string[], name = 'outbox', more: { home?: 'byKey' | 'spread'; hosts?: string[] } = {}) {
  return defineAgent({
    name,
    ...more,
    idleMs: 1_000,
    state: { refunds: 0 },
    actions: {
      async send({ flow, key }) {
        await flow.step('mail', () => effects.push(key));
        await flow.sleep(500);
      },
      /** Each call starts the next, at the other of two kinds. */
      async relay({ flow, key, agents, subject }, to: string) {
        await flow.step('next', async () => {
          effects.push(key);
          await (agents.get(to, key) as unknown as Starts)['relay']?.start(name, { subject });
        });
      },
      async ping({ flow, key, alarms }, next: string) {
        await flow.step('note', () => effects.push(key));
        await alarms.set(next, { delayMs: 50, method: 'ping', input: next === 'a' ? 'b' : 'a' });
      },
      remind: ({ alarms }, alarm: string) => alarms.set(alarm, { everyMs: 3_000, method: 'send' }),
      async buy({ flow, key, agents, subject }) {
        const refund = (agents.get(name, key) as unknown as Starts)['refund'];
        await flow.step('charge', () => 1, { undo: async () => void (await refund?.start(0, { subject })) });
        await flow.approve('ship');
      },
      async refund({ flow, state }) {
        await flow.sleep(2_000);
        state.refunds += 1;
      },
    },
    queries: {
      refunds: ({ state }) => state.refunds,
      alarms: async ({ alarms }) => (await alarms.list()).map((alarm) => alarm.name),
    },
  });
}

/** Returns the keys that still have effects, once the steps that were under way have ended. */
async function stillActive(sim: SimulatedMesh, effects: string[]): Promise<string[]> {
  await sim.advance(300);
  effects.length = 0;
  await sim.advance(7_000);
  return [...new Set(effects)].sort();
}

const openWorkOf = async ({ access }: Mesh) => (await access.usage(ada))[0]?.openWork;

describe.each(half(['ban', 'ban and unban', 'erase'], 1))('%s', (how) => {
  it.each(seeds(3))('ends all that Ada has set going, and nothing of Bob, with seed %i', async (seed) => {
    await using sim = await simulateMesh({ nodes: [{}, {}, {}], latency: 10, seed });
    const [one, two, three] = sim.nodes;
    const effects: string[] = [];
    const outbox = outboxOf(effects);
    one.agents.host(outbox);
    two.agents.host(outboxOf(effects, 'inbox'));
    two.agents.define('clock', ({ alarms, id }) => ({
      tick: () => alarms.set('tick', { delayMs: 50 }).then(() => void effects.push(id)),
    }));
    two.workflows.define('loop', async (flow) => {
      await flow.step('next', async () => {
        effects.push('loop');
        await two.workflows.start('loop', 0, ada);
      });
    });
    await sim.advance(1_000);
    const at = (key: string) => three.agents.get(outbox, key);
    await at('bob').remind('daily', { subject: 'bob' });
    await at('ada/asleep').remind('daily', ada);
    await at('c0ffee').remind('daily', ada);
    await three.coordination.tasks('jobs').add(Array.from({ length: 70 }, (_, input) => ({ input, ...ada })));
    await at('ada/ping').ping('a', ada);
    await at('ada/relay').relay('inbox', ada);
    await three.agents.get<{ tick(): void }>('clock', 'ada').tick(undefined, ada);
    await three.workflows.start('loop', 0, ada);
    const starts = Promise.allSettled(Array.from({ length: 60 }, () => at('ada').send.start(undefined, ada)));
    await sim.advance(400 + ((seed * 37) % 200));

    const alarms = how === 'ban' ? 'suspend' : 'delete';
    await (how === 'erase' ? three.access.erase('ada') : three.access.ban('ada', { alarms }));
    if (how === 'ban and unban') await three.access.unban('ada');
    expect(await stillActive(sim, effects)).toEqual(['bob']);
    expect(await openWorkOf(one)).toBe(0);
    expect((await starts).at(-1)?.status).toBe('rejected');
    const later = at('ada').send.start(undefined, ada);
    await (how === 'ban' ? expect(later).rejects.toMatchObject(banned) : later);
  });
});

async function scene() {
  const sim = await simulateMesh({ nodes: [{}, {}, {}], latency: 10 });
  const effects: string[] = [];
  const outbox = outboxOf(effects);
  const [host, mesh] = sim.nodes;
  host.agents.host(outbox);
  await sim.advance(1_000);
  const at = (key: string) => mesh.agents.get(outbox, key);
  return { sim, mesh, effects, at, [Symbol.asyncDispose]: () => sim.stop() };
}

it.each(['revoke', 'delete'])('%s reaches the actions that are not stored yet, and no later one', async (how) => {
  await using world = await scene();
  const { sim, mesh, effects, at } = world;
  const starts = Array.from({ length: 60 }, () => at('ada').send.start(undefined, ada));
  const all = Promise.allSettled(starts);
  await starts[0];
  await (how === 'revoke' ? mesh.access.revoke(ada) : mesh.agents.delete('outbox/ada'));
  await at('ada/new').send.start(undefined, ada);
  expect(await stillActive(sim, effects)).toEqual([]);
  expect((await all).at(-1)?.status).toBe('rejected');
});

it('a ban refuses new work, but not a refund, a repeat or the server', async () => {
  await using world = await scene();
  const { sim, mesh, at } = world;
  const keyed = { ...ada, idempotencyKey: 'order' };
  const order = await at('ada').buy.start(undefined, keyed);
  await sim.advance(5_000);
  await mesh.access.ban('ada');
  await expect(mesh.workflows.start('report', 0, ada)).rejects.toMatchObject(banned);
  await expect(mesh.coordination.tasks('jobs').add({ input: 0, ...ada })).rejects.toMatchObject(banned);
  expect((await at('ada').buy.start(undefined, keyed)).id).toBe(order.id);
  await sim.advance(7_000);
  await expect(order.rerun()).rejects.toMatchObject(banned);
  expect(await at('ada').refunds()).toBe(1);
  await at('ada').send();
  await mesh.access.ban('bob', { work: 'keep' });
  await at('bob').send(undefined, { subject: 'bob' });
});

it("a ban leaves the server's alarms, and those that other users may need", async () => {
  await using world = await scene();
  const { mesh, at } = world;
  await at('ada').remind('purge');
  await at('ada').remind('daily', ada);
  await at('main').remind('close', ada);
  await at('main').remind('remind/ada', ada);
  await at('main').send(undefined, { subject: 'bob' });
  await mesh.access.revoke({ ...ada, work: 'cancel' });
  expect(await at('ada').alarms()).toEqual(['daily', 'purge']);
  await mesh.access.ban('ada');
  expect([await at('ada').alarms(), await at('main').alarms()]).toEqual([['purge'], ['close']]);
});

it.each([0, 60, 120])(
  'unban resumes all her alarms, also those that ring when she is banned after %i ms',
  async (ms) => {
    await using world = await scene();
    const { sim, mesh, effects, at } = world;
    await at('ada/daily').remind('daily', ada);
    await at('ada/ping').ping('a', ada);
    await sim.advance(ms);
    await mesh.access.ban('ada');
    await mesh.access.ban('ada');
    expect(await stillActive(sim, effects)).toEqual([]);
    await mesh.access.unban('ada');
    expect(await stillActive(sim, effects)).toEqual(['ada/daily', 'ada/ping']);
  },
);

it('any number of alarms outlasts a long ban, but not an erasure', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [{ agents, access, schedules }] = sim.nodes;
  let rung = 0;
  const diary = defineAgent({
    name: 'diary',
    actions: {
      plan: ({ alarms }, name: string) => alarms.set(name, { delayMs: 60_000, method: 'ring' }),
      ring: ({ flow }) => flow.step('count', () => ++rung),
    },
  });
  const diaries = agents.host(diary);
  for (let day = 0; day < 70; day++) await diaries.get('ada').plan(`day ${day}`, ada);
  await diaries.get('team').plan('remind/bob', { subject: 'bob' });
  await expect(access.ban('ada', { work: 'keep', alarms: 'delete' })).rejects.toThrow('Nobody was banned');
  for (const user of ['ada', 'bob']) await access.ban(user);
  await access.erase('bob');
  await sim.advance(3_700_000);
  expect(rung).toBe(0);
  for (const user of ['ada', 'bob']) await access.unban(user);
  await sim.advance(10_000);
  expect(rung).toBe(70);
  expect(await Array.fromAsync(schedules.list({ prefix: 'quorate/alarms/' }))).toEqual([]);
});

it('a ban is whole, although its node dies after the first write', async () => {
  await using world = await scene();
  const { sim, mesh, effects, at } = world;
  const token = await mesh.access.grant(ada);
  await at('ada').ping('a', ada);
  const dying = sim.nodes[2];
  const changes = dying.coordination.map('quorate/access').watch({ prefix: 'ban/' });
  void Promise.allSettled([dying.access.ban('ada')]);
  for await (const _ of changes) break;
  sim.crash(dying);
  await sim.advance(20_000);
  expect(await stillActive(sim, effects)).toEqual([]);
  await mesh.access.unban('ada');
  await expect(mesh.access.verify(token)).rejects.toMatchObject({ data: { reason: 'revoked' } });
});

it('only the hosts of a kind can cancel its calls by a ban', async () => {
  await using world = await scene();
  const { sim, mesh } = world;
  const [host] = sim.nodes;
  const vaults = host.agents.host(outboxOf([], 'vault', { hosts: [host.id] }));
  await sim.advance(2_000);
  const order = await vaults.get('ada').buy.start(undefined, ada);
  const refusal = { data: { reason: 'not-a-host', kind: 'vault' } };
  await expect(mesh.access.ban('ada', { work: 'cancel' })).rejects.toMatchObject(refusal);
  expect((await order.status()).state).toBe('running');
  await host.access.ban('ada');
  await sim.advance(2_000);
  expect((await order.status()).state).toBe('cancelled');
});

it.each([
  ['site', { mode: 'hybrid', zone: 'shop' }, 'byKey'],
  ['shard', { home: 'shop' }, 'spread'],
] as const)('a %s that was away takes over a ban and its lifting', async (_, options, home) => {
  await using sim = await simulateMesh({ nodes: [{}, options], validators: 1 });
  const [{ access }, shop] = sim.nodes;
  const effects: string[] = [];
  const outboxes = shop.agents.host(outboxOf(effects, 'outbox', { home }));
  await sim.advance(10_000);
  const hers = outboxes.get('shop/ada');
  const whileAway = async (act: () => Promise<void>): Promise<void> => {
    sim.partition([shop]);
    await act();
    await sim.advance(20_000);
    sim.heal();
    await sim.advance(30_000);
  };
  await hers.remind('daily', ada);
  await whileAway(() => access.ban('ada'));
  expect(await stillActive(sim, effects)).toEqual([]);
  await expect(hers.send.start(undefined, ada)).rejects.toMatchObject(banned);
  await whileAway(() => access.unban('ada'));
  await hers.send(undefined, ada);
  await access.ban('ada');
  await expect(hers.send.start(undefined, ada)).rejects.toMatchObject(banned);
  await access.unban('ada');
  await hers.send(undefined, ada);
});
