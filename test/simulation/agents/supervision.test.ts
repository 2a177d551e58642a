import { describe, expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

/** Counts what it is sent, and saves after each message. */
class Counter {
  count: number;
  readonly #save: (count: number) => Promise<void>;
  constructor({ state = 0, save }: AgentContext<number>) {
    this.count = state;
    this.#save = save;
  }
  async add(by: number): Promise<number> {
    const count = this.count + by;
    this.count = count;
    await this.#save(count);
    return count;
  }
}

const hostOf = (mesh: SimulatedMesh, id: string): Mesh | undefined =>
  mesh.nodes.find((node) => node.id === mesh.nodes[0]?.registry.lookup(id)?.node);

/** Lets time pass until it is so. */
async function until(mesh: SimulatedMesh, isSo: () => boolean): Promise<void> {
  for (let waited = 0; !isSo(); waited += 20) {
    if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
    await mesh.advance(20);
  }
}

const known = (mesh: SimulatedMesh, id: string) =>
  until(mesh, () =>
    mesh.nodes.every((node) => node.agents.list().some((agent) => agent.id === id && agent.state === 'running')),
  );

async function counters(nodes: number, seed = 1): Promise<SimulatedMesh> {
  const mesh: SimulatedMesh = await simulateMesh({ nodes, seed });
  for (const node of mesh.nodes)
    node.agents.define('counter', (context: AgentContext<number>) => new Counter(context), { consistency: 'eventual' });
  await mesh.advance(1_000); // Until all nodes know which host it.
  return mesh;
}

describe('an agent', () => {
  it('runs on with its state after its node was killed', async () => {
    await using mesh = await counters(4);
    const [a] = mesh.nodes as [Mesh];
    const ada = await a.agents.start<Counter>('counter', { id: 'ada' });
    expect(await ada.add(1)).toBe(1);
    expect(await ada.add(2)).toBe(3);
    const host = hostOf(mesh, 'ada') as Mesh;
    const caller = mesh.nodes.find((node) => node !== host) as Mesh;
    mesh.crash(host);
    await until(mesh, () => ![undefined, host.id].includes(caller.registry.lookup('ada')?.node));
    expect(await caller.call('ada', 4, { method: 'add' })).toBe(7);
    expect(caller.agents.list()).toMatchObject([{ id: 'ada', kind: 'counter', state: 'running' }]);
  });

  it('gets every sort of message that is sent while it runs nowhere', async () => {
    await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, seed: 1 });
    const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh];
    const list = ({ state = [], save }: AgentContext<readonly number[]>) => ({
      add: (item: number) => save([...state, item]),
      async *items() {
        yield* state;
      },
    });
    b.agents.define('list', list, { consistency: 'eventual' });
    await a.agents.start('list', { id: 'x' });
    await a.call('x', 7, { method: 'add' });
    // An eventual agent may lose a save that it has made just before a crash.
    await mesh.advance(1_000);
    mesh.crash(b);
    await until(mesh, () => a.registry.lookup('x') === undefined);
    const sent = Promise.all([
      Array.fromAsync(a.stream('x', null, { method: 'items' })),
      a.cast('x', 8, { method: 'add' }),
      a.call('x', 9, { method: 'add' }),
    ]);
    const cancelled = a.call('x', 9, { method: 'add', signal: AbortSignal.abort() });
    await expect(cancelled).rejects.toMatchObject({ data: { reason: 'cancelled' } });
    const late = a.call('x', 9, { method: 'add', timeoutMs: 10 });
    await expect(late).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { reason: 'deadline' } });
    c.agents.define('list', list, { consistency: 'eventual' });
    expect((await sent)[0]).toEqual([7]);
    await a.agents.stop('x');
    for (const id of ['x', 'nobody']) {
      await expect(a.call(id, 1)).rejects.toMatchObject({ data: { reason: 'no-such-agent' } });
    }
  });

  it('runs on after its node was killed and started again at once', async () => {
    await using mesh = await counters(4);
    const [a] = mesh.nodes as [Mesh];
    const ada = await a.agents.start<Counter>('counter', { id: 'ada' });
    await ada.add(5);
    const host = hostOf(mesh, 'ada') as Mesh;
    mesh.crash(host);
    const again = await mesh.restart(host);
    again.agents.define('counter', (context: AgentContext<number>) => new Counter(context), {
      consistency: 'eventual',
    });
    const caller = mesh.nodes.find((node) => node !== again) as Mesh;
    await until(mesh, () => caller.agents.list()[0]?.state === 'running');
    expect(await caller.call('ada', 1, { method: 'add' })).toBe(6);
  });

  it('keeps its state while no node hosts its kind, however that one ended', async () => {
    for (const end of ['crash', 'stop'] as const) {
      await using mesh = (await simulateMesh({ nodes: 3, seed: 1 })) as SimulatedMesh;
      const [a, b] = mesh.nodes as [Mesh, Mesh];
      const define = (node: Mesh) =>
        node.agents.define('counter', (context: AgentContext<number>) => new Counter(context), {
          consistency: 'eventual',
          count: 1,
        });
      define(b);
      await known(mesh, 'counter-1');
      await a.call('counter-1', 3, { method: 'add' });
      await mesh.advance(100);
      if (end === 'crash') mesh.crash(b);
      else await b.stop();
      await mesh.advance(500);
      define(await mesh.restart(b));
      await known(mesh, 'counter-1');
      expect(await a.call('counter-1', 1, { method: 'add' }), end).toBe(4);
      expect(a.agents.list()).toHaveLength(1);
    }
  });

  it('moves with its state when its node shuts down, and no call is lost or runs twice', async () => {
    await using mesh = await counters(4);
    const [a] = mesh.nodes as [Mesh];
    await a.agents.start('counter', { id: 'ada' });
    await known(mesh, 'ada');
    const host = hostOf(mesh, 'ada') as Mesh;
    const caller = mesh.nodes.find((node) => node !== host) as Mesh;
    const calls = Array.from({ length: 400 }, async (_, index) => {
      await mesh.advance(index);
      return (index % 2 === 0 ? caller : host).call<number>('ada', 1, { method: 'add' });
    });
    await mesh.advance(100);
    await host.drain();
    const answers = await Promise.all(calls);
    expect(answers.sort((x, y) => x - y)).toEqual(Array.from({ length: 400 }, (_, index) => index + 1));
    expect(caller.registry.lookup('ada')?.node).not.toBe(host.id);
  });

  it('moves to the node that was asked for, and ends everywhere when it is stopped', async () => {
    await using mesh = await counters(3);
    const [a, b, c] = mesh.nodes as [Mesh, Mesh, Mesh];
    const ada = await a.agents.start<Counter>('counter', { id: 'ada' });
    await ada.add(1);
    await known(mesh, 'ada');
    for (const to of [b, c, a]) {
      await b.agents.move('ada', { to: to.id });
      expect(b.registry.lookup('ada')?.node).toBe(to.id);
    }
    expect(await ada.add(1)).toBe(2);
    expect(await c.agents.stop('ada')).toBe(true);
    expect(await c.agents.stop('ada')).toBe(false);
    await mesh.advance(30_000);
    expect(mesh.nodes.map((node) => node.registry.count())).toEqual([0, 0, 0]);
    expect(b.agents.list()).toMatchObject([{ id: 'ada', state: 'ended' }]);
  });

  it('runs once again after a partition, and takes over what the other side has done', async () => {
    await using mesh = (await simulateMesh({ nodes: 5, seed: 3 })) as SimulatedMesh;
    for (const node of mesh.nodes) {
      node.agents.define('counter', (context: AgentContext<number>) => new Counter(context), {
        merge: (mine = 0, other) => mine + other,
      });
    }
    const [a] = mesh.nodes as [Mesh];
    await a.agents.start('counter', { id: 'ada' });
    await known(mesh, 'ada');
    const host = hostOf(mesh, 'ada') as Mesh;
    const others = mesh.nodes.filter((node) => node !== host);
    mesh.partition([host]);
    const [there] = others as [Mesh];
    await until(mesh, () => ![undefined, host.id].includes(there.registry.lookup('ada')?.node));
    expect(await host.call('ada', 10, { method: 'add' })).toBe(10);
    expect(await there.call('ada', 5, { method: 'add' })).toBe(5);
    mesh.heal();
    await until(mesh, () => new Set(mesh.nodes.map((node) => node.registry.lookup('ada')?.node)).size === 1);
    await mesh.advance(10_000);
    expect(host.registry.lookup('ada')?.node).not.toBe(host.id);
    expect(await host.call('ada', 1, { method: 'add' })).toBe(16);
  });
});

describe('an agent that fails', () => {
  it('starts again, after longer and longer pauses, until it is given up', async () => {
    await using mesh = (await simulateMesh({ nodes: 2, seed: 1 })) as SimulatedMesh;
    const failed: string[] = [];
    let starts = 0;
    for (const node of mesh.nodes) {
      node.on('agentFailed', ({ agent, error }) => failed.push(`${agent}: ${error}`));
      node.agents.define('broken', () => {
        starts += 1;
        throw new Error('no model');
      });
    }
    await mesh.advance(1_000);
    const [a] = mesh.nodes as [Mesh];
    await expect(a.agents.start('broken', { id: 'x' })).rejects.toMatchObject({ code: 'AGENT_FAILED' });
    expect([starts, failed]).toEqual([6, ['x: Error: no model']]);
    await mesh.advance(300_000);
    expect(starts).toBe(6);
    expect(a.agents.list()).toMatchObject([{ id: 'x', state: 'failed', error: 'Error: no model' }]);
  });

  it('or has done its work starts again as its kind says', async () => {
    await using mesh = (await simulateMesh({ nodes: 2, seed: 1 })) as SimulatedMesh;
    const starts = { permanent: 0, transient: 0, temporary: 0 };
    for (const restart of ['permanent', 'transient', 'temporary'] as const) {
      for (const node of mesh.nodes) {
        const agent = ({ done, fail }: AgentContext) => {
          starts[restart] += 1;
          return { end: (how: string) => (how === 'done' ? done() : fail(new Error(how))) };
        };
        node.agents.define(restart, agent, { restart });
      }
    }
    const [a] = mesh.nodes as [Mesh];
    for (const how of ['crash', 'done']) {
      for (const kind of Object.keys(starts)) {
        const id = `${kind}-${how}`;
        await a.agents.start(kind, { id });
        await a.call(id, how, { method: 'end' });
      }
    }
    await mesh.advance(10_000);
    expect(starts).toEqual({ permanent: 4, transient: 3, temporary: 2 });
  });
});

describe('a kind', () => {
  it('has as many agents as it asks for, whatever becomes of the nodes', async () => {
    await using mesh = (await simulateMesh({ nodes: 4, seed: 1 })) as SimulatedMesh;
    for (const node of mesh.nodes) {
      node.agents.define('worker', () => () => 'done', { count: 5, capabilities: ['work'] });
      node.agents.define('watcher', () => () => 'seen', { onEveryNode: true });
    }
    const [a, b] = mesh.nodes as [Mesh, Mesh];
    await until(mesh, () => a.registry.count({ kind: 'worker' }) === 5 && a.registry.count({ kind: 'watcher' }) === 4);
    mesh.crash(b);
    await until(mesh, () => a.registry.count({ kind: 'worker' }) === 5 && a.registry.count({ kind: 'watcher' }) === 3);
    await mesh.advance(20_000);
    expect(a.registry.query({ kind: 'worker' }).map(({ id }) => id)).toEqual([1, 2, 3, 4, 5].map((n) => `worker-${n}`));
    expect(a.registry.count({ kind: 'watcher' })).toBe(3);
  });

  it('that several nodes host from the start is divided among them', async () => {
    await using mesh = (await simulateMesh({ nodes: 5, seed: 1 })) as SimulatedMesh;
    for (const node of mesh.nodes) node.agents.define('worker', () => () => '', { count: 10 });
    const [a] = mesh.nodes as [Mesh];
    await until(mesh, () => a.registry.count({ kind: 'worker' }) === 10);
    expect(mesh.nodes.map((node) => node.registry.count({}, { scope: 'node' }))).toEqual([2, 2, 2, 2, 2]);
  });

  it('that no node hosts is named when an agent is to start', async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
    await expect(mesh.nodes[0].agents.start('poet', { timeoutMs: 1_000 })).rejects.toMatchObject({
      code: 'TIMED_OUT',
      message: expect.stringContaining("no live node hosts the kind 'poet'"),
    });
  });
});

describe('agents that belong together', () => {
  it('end with their parent, wherever they run', async () => {
    await using mesh = (await simulateMesh({ nodes: 4, seed: 1 })) as SimulatedMesh;
    for (const node of mesh.nodes) {
      node.agents.define('child', () => () => 'here');
      node.agents.define('parent', ({ startChild }: AgentContext) => ({
        grow: async (count: number) => {
          for (let n = 1; n <= count; n++) await startChild('child', { id: `child-${n}` });
          return count;
        },
      }));
    }
    const [a] = mesh.nodes as [Mesh];
    await a.agents.start('parent', { id: 'p' });
    await a.call('p', 5, { method: 'grow' });
    await known(mesh, 'child-5');
    expect(a.registry.count({ kind: 'child' })).toBe(5);
    await a.agents.stop('p');
    await until(mesh, () => mesh.nodes.every((node) => node.registry.count() === 0));
  });

  it('one for each key starts with its first call, and keeps its state', async () => {
    await using mesh = await counters(5);
    const keys = Array.from({ length: 20 }, (_, index) => `customer-${index}`);
    const calls = keys.flatMap((key) => mesh.nodes.map((node) => node.agents.get<Counter>('counter', key).add(1)));
    const answers = await Promise.all(calls);
    expect(answers.toSorted((x, y) => x - y)).toEqual([1, 2, 3, 4, 5].flatMap((count) => keys.map(() => count)));
    expect(mesh.nodes[0]?.registry.count({ kind: 'counter' })).toBe(20);
  });
});

describe('placement', () => {
  it('says in words where agents would run, and why not elsewhere', async () => {
    await using mesh = (await simulateMesh({
      nodes: [{ name: 'small', capacity: { memoryMB: 200 } }, { name: 'big' }],
      seed: 1,
    })) as SimulatedMesh;
    for (const node of mesh.nodes) node.agents.define('researcher', () => () => '', { requires: { memoryMB: 500 } });
    await mesh.advance(100);
    const [a] = mesh.nodes as [Mesh];
    expect(a.agents.plan('researcher')[0]?.text).toBe(
      'researcher-1 goes to big, the only node that fits.\nsmall was refused: it has 200 MB free, and researcher needs 500 MB.',
    );
    expect(a.agents.list()).toEqual([]);
  });

  it('moves agents to a node that came later, a few at a time, and then rests', async () => {
    await using mesh = await counters(4);
    const [a, b, c, d] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
    mesh.crash(d);
    await until(mesh, () => a.membership.get(d.id)?.state !== 'alive');
    await Promise.all(Array.from({ length: 30 }, (_, index) => a.agents.start('counter', { id: `x-${index}` })));
    const again = await mesh.restart(d);
    again.agents.define('counter', (context: AgentContext<number>) => new Counter(context), {
      consistency: 'eventual',
    });
    await mesh.advance(60_000);
    const moved: number[] = [];
    for (let round = 0; round < 10; round++) {
      moved.push((await b.agents.rebalance({ share: 0.2 })).moves.length);
      await mesh.advance(60_000);
    }
    expect(Math.max(...moved)).toBeLessThanOrEqual(6);
    expect(moved.slice(-3)).toEqual([0, 0, 0]);
    const loads = [a, b, c, again].map((node) => c.registry.count({ node: node.id }));
    expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(5);
  });
});
