/** Limits and breakers apply to calls that wake an agent or only start a run, and count a repeated call once. */
import { describe, expect, it } from 'vitest';
import { type Criteria, defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const silent = { debug() {}, info() {}, warn() {}, error() {} };
const meshOf = (count: number) =>
  simulateMesh({ nodes: Array.from({ length: count }, () => ({ logger: silent })), validators: 1, seed: 1 });

/** Hosts a kind whose `ask` fails for the message 'fail', and waits for an event for the message 'wait'. */
function hostModels(mesh: Mesh, ran: string[] = [], woken: string[] = []) {
  const model = defineAgent({
    name: 'model',
    capabilities: ['answer'],
    custom: { provider: 'acme' },
    local: ({ id }) => void woken.push(id),
    actions: {
      async ask({ id, flow }, message: string) {
        await flow.step('note', () => void ran.push(`${id} ${message}`));
        if (message === 'fail') throw new Error('down');
        if (message === 'wait') await flow.event('go');
        return id;
      },
      remind: ({ alarms }, input: string) => alarms.set('ask', { delayMs: 1_000, input }),
    },
    queries: { who: ({ id }) => id, note: (_, text: string) => void ran.push(text) },
    vote: () => true,
  });
  return mesh.agents.host(model);
}
type Models = ReturnType<typeof hostModels>;
const modelAt = (mesh: Mesh, key: string) => mesh.agents.get('model', key) as unknown as ReturnType<Models['get']>;

const oneToken = { id: 'models', requestsPerSecond: 0.001, burst: 1, scope: 'node' } as const;
const limited = { code: 'REJECTED', data: { reason: 'rate-limited' } };
const open = { code: 'REJECTED', data: { reason: 'circuit-open' } };
const withSpare = { agent: 'model/main', fallbackAgents: ['model/spare'] };

describe('a limit', () => {
  it.each<[Criteria, number]>([
    [{ kind: 'model' }, 1],
    [{ capabilities: 'answer' }, 1],
    [{ custom: { provider: 'acme' } }, 2],
  ])('on %j refuses a call to a sleeping agent, and wakes %i of two', async (agent, wakes) => {
    await using sim = await meshOf(2);
    const [host, caller] = sim.nodes as [Mesh, Mesh];
    const woken: string[] = [];
    hostModels(host, [], woken);
    caller.infrastructure.rateLimiter({ ...oneToken, agent, method: 'ask' });
    await sim.advance(2_000);
    expect(await modelAt(caller, 'a').ask('hi')).toBe('model/a');
    await expect(modelAt(caller, 'b').ask.start('hi')).rejects.toMatchObject(limited);
    expect(woken).toHaveLength(wakes);
    expect(await modelAt(caller, 'b').who()).toBe('model/b');
  });

  it('leaves other sleeping agents alone, and keeps the order of their messages', async () => {
    await using sim = await meshOf(2);
    const [host, caller] = sim.nodes as [Mesh, Mesh];
    const ran: string[] = [];
    hostModels(host, ran);
    caller.infrastructure.rateLimiter({ ...oneToken, agent: { custom: { provider: 'other' } } });
    await sim.advance(2_000);
    const texts = Array.from({ length: 40 }, (_, at) => `${at}`);
    for (const text of texts) {
      void modelAt(caller, 'a').note.cast(text);
      await sim.advance(1);
    }
    await sim.advance(1_000);
    expect(ran).toEqual(texts);
  });

  it('takes one token for a durable call and its repeats, but one for each query', async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes as [Mesh];
    const main = hostModels(mesh).get('main');
    const limiter = mesh.infrastructure.rateLimiter({ ...oneToken, burst: 2, agent: { kind: 'model' } });
    const once = { idempotencyKey: 'once' };
    await main.ask('hi', once);
    await main.ask('hi', once);
    await main.ask.start('hi', once);
    expect(limiter.status().admitted).toBe(1);
    await main.who(undefined, once);
    await expect(main.who(undefined, once)).rejects.toMatchObject(limited);
  });

  it('lets a call go on after its host has died, although no token is left', async () => {
    await using sim = await meshOf(3);
    const [caller, ...hosts] = sim.nodes as [Mesh, Mesh, Mesh];
    const ran: string[] = [];
    for (const host of hosts) hostModels(host, ran);
    caller.infrastructure.rateLimiter({ ...oneToken, agent: { kind: 'model' } });
    caller.infrastructure.circuitBreaker({ ...withSpare, failureThreshold: 1 });
    await sim.advance(2_000);
    const { ask } = modelAt(caller, 'main');
    const answer = ask('wait', { idempotencyKey: 'once' });
    await sim.advance(1_000);
    sim.crash(hosts.find(({ id }) => id === caller.registry.lookup('model/main')?.node) as Mesh);
    await ask.attach('once').signal('go');
    expect([await answer, ran]).toEqual(['model/main', ['model/main wait']]);
  });
});

describe('a breaker', () => {
  it('counts the end of a started call once, and no cancelled one', async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes as [Mesh];
    const { ask } = hostModels(mesh).get('main');
    const breaker = mesh.infrastructure.circuitBreaker({ agent: { kind: 'model' }, method: 'ask' });
    await (await ask.start('wait')).cancel();
    for (let times = 0; times < 3; times++) await ask.start('fail', { idempotencyKey: 'once' });
    await ask.start('hi');
    await sim.advance(1_000);
    expect(breaker.status().agents).toMatchObject([{ agent: 'model/main', failures: 1, successes: 1 }]);
  });

  it('stays open if a started probe fails, and closes if one is still waiting at its deadline', async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes as [Mesh];
    const { ask } = hostModels(mesh).get('main');
    const breaker = mesh.infrastructure.circuitBreaker({ agent: 'model/main', failureThreshold: 1, scope: 'node' });
    for (const recoveryMs of [30_000, 60_000]) {
      await ask.start('fail');
      await sim.advance(100);
      await expect(ask.start('hi')).rejects.toMatchObject(open);
      await sim.advance(recoveryMs);
    }
    await ask.start('wait', { timeoutMs: 5_000 });
    await sim.advance(4_000);
    expect(breaker.state()).toBe('halfOpen');
    await sim.advance(2_000);
    expect(breaker.state()).toBe('closed');
  });

  it("returns the fallback's run, and repeats a call only at the agent that took it", async () => {
    await using sim = await meshOf(2);
    const [first, second] = sim.nodes as [Mesh, Mesh];
    const ran: string[] = [];
    hostModels(first, ran);
    const breakers = [first, second].map(({ infrastructure }) => infrastructure.circuitBreaker(withSpare));
    await sim.advance(2_000);
    const start = async (mesh: Mesh, key: string) =>
      (await modelAt(mesh, 'main').ask.start(key, { idempotencyKey: key })).result();
    expect(await start(first, 'before')).toBe('model/main');
    for (const breaker of breakers) breaker.trip();
    expect([await start(first, 'before'), await start(second, 'before')]).toEqual(['model/main', 'model/main']);
    expect([await start(first, 'during'), await start(second, 'during')]).toEqual(['model/spare', 'model/spare']);
    for (const breaker of breakers) breaker.reset();
    await sim.advance(2_000);
    expect(await modelAt(first, 'main').ask('during', { idempotencyKey: 'during' })).toBe('model/spare');
    expect(await start(first, 'after')).toBe('model/main');
    expect(ran).toEqual(['model/main before', 'model/spare during', 'model/main after']);
  });

  it("counts the call of an alarm, and gives neither an alarm nor a vote to the agent's fallback", async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes as [Mesh];
    const ran: string[] = [];
    const main = hostModels(mesh, ran).get('main');
    await main.remind('fail');
    const breaker = mesh.infrastructure.circuitBreaker({ ...withSpare, method: 'ask', failureThreshold: 1 });
    await sim.advance(2_000);
    expect(breaker.state()).toBe('open');
    await main.remind('hi');
    await sim.advance(10_000);
    expect(ran).toEqual(['model/main fail']);
    breaker.reset();
    await sim.advance(30_000);
    expect(ran).toEqual(['model/main fail', 'model/main hi']);

    mesh.infrastructure.circuitBreaker(withSpare).trip();
    await expect(mesh.call(main.id, 'plan', { method: '$vote.start' })).rejects.toMatchObject(open);
  });
});
