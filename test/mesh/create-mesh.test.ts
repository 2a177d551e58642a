/** `createMesh` over real connections: joining, leaving, and what the nodes of a mesh see of each other. */
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { createMesh } from '../../src/control/create-mesh.ts';
import type { CallContext } from '../../src/protocols/messaging/messaging.ts';
import { addressOf, beside, directory, eventsOf, failure, meet, node, quiet, socketOf } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const nobody = '/ip4/127.0.0.1/tcp/9';
const work = { capabilities: ['work'] };

describe('joining', () => {
  it('any one of several bootstrap addresses is enough', async () => {
    const a = await node();
    const b = await node({ bootstrap: [nobody, addressOf(a), '/ip4/127.0.0.1/tcp/10'] });
    await meet(a, b);
    const c = await node({ bootstrap: [nobody, addressOf(b)] });
    await meet(a, b, c);
  });

  it('an address where nobody listens is tried until somebody does', async () => {
    const placeholder = await node();
    const later = socketOf(placeholder);
    await placeholder.stop();
    const early = await node({ bootstrap: [later], membership: { joinTimeoutMs: 100 } });
    const failed = eventsOf(early, 'joinFailed');
    await pollUntil(() => failed.length > 1);
    expect(failed[0]).toMatchObject({ address: later, error: { code: 'PEER_UNREACHABLE' } });
    const late = await node({ listen: [later] });
    await meet(early, late);
  });

  it('its own address among the bootstrap addresses is no error', async () => {
    const first = await node();
    const socket = socketOf(first);
    await first.stop();
    const a = await node({ listen: [socket], bootstrap: [socket], membership: { joinTimeoutMs: 3_600_000 } });
    const b = await node({ bootstrap: [socket] });
    await meet(a, b);
  });

  it('an agent registered on one node is found and called on all', async () => {
    const a = await node();
    const b = await beside([a]);
    const c = await beside([b]);
    await a.registry.register('greeter', ({ name }: { name: string }) => `Hello, ${name}`, work);
    for (const mesh of [b, c]) {
      await pollUntil(() => mesh.registry.lookup('greeter') !== undefined);
      expect(mesh.registry.query({ capabilities: 'work' }).map(({ id }) => id)).toEqual(['greeter']);
      expect(await mesh.call('greeter', { name: 'you' })).toBe('Hello, you');
    }
  });

  it('what a call registers is visible to its caller when the call returns', async () => {
    const a = await node();
    const b = await beside([a]);
    await b.registry.register(
      'maker',
      async (id: string) => {
        await b.registry.register(id, () => id, work);
      },
      work,
    );
    await pollUntil(() => a.registry.lookup('maker') !== undefined);
    for (let n = 0; n < 20; n++) {
      await a.call('maker', `made-${n}`);
      expect(a.registry.lookup(`made-${n}`)?.node).toBe(b.id);
    }
  });

  it('a handler that stops reading its input can go on answering', async () => {
    const a = await node();
    const b = await beside([a]);
    await a.registry.register(
      'taker',
      async function* (_message: unknown, { input }: CallContext) {
        for await (const item of input) {
          yield item;
          break;
        }
        // What the caller had under way meanwhile is dropped, and is not its fault.
        await pollUntil(() => sent > 200);
        yield 'enough';
      },
      work,
    );
    await pollUntil(() => b.registry.lookup('taker') !== undefined);
    let sent = 0;
    const input = (async function* () {
      for (;;) yield `item ${sent++}`;
    })();
    const items: unknown[] = [];
    for await (const item of b.stream('taker', null, { input })) items.push(item);
    expect(items).toEqual(['item 0', 'enough']);
    expect(a.status().refused).not.toHaveProperty('messaging: an item without credit');
  });
});

describe('status', () => {
  it('tells mode, identity, addresses, peers, members, agents, feeds, lag and traffic', async () => {
    const a = await node({ mesh: 'told', name: 'red', zone: 'north' });
    const b = await beside([a], { mesh: 'told', name: 'blue', zone: 'south' });
    await meet(a, b);
    await a.registry.register('one', () => 1, work);
    await b.registry.register('two', () => 2, work);
    await pollUntil(() => a.status().agents.total === 2);
    const status = a.status();
    expect(status).toMatchObject({ mode: 'cluster', state: 'running', mesh: 'told', name: 'red', id: a.id });
    expect(status.addresses).toEqual([expect.stringMatching(new RegExp(`^/ip4/127.0.0.1/tcp/\\d+/p2p/${a.id}$`))]);
    expect(status.peers).toMatchObject([{ id: b.id, name: 'blue', state: 'alive', zone: 'south' }]);
    expect(status.members).toEqual({ alive: 2, suspect: 0, unreachable: 0, removed: 0, left: 0 });
    expect(status.agents).toEqual({ here: 1, total: 2 });
    const registries = status.feeds.filter(({ store }) => store === 'registry');
    expect(registries.map(({ author }) => author).sort()).toEqual([a.id, b.id].sort());
    expect(status.calls).toMatchObject({ pending: 0 });
    expect(status.traffic.bytesReceived).toBeGreaterThan(0);
    expect(status.lag.eventLoopMs).toBeGreaterThanOrEqual(0);
    expect(JSON.parse(JSON.stringify(status))).toMatchObject({ id: a.id });
  });

  it('of one process, without any network', async () => {
    await using mesh = await createMesh();
    expect(mesh.status()).toMatchObject({ mode: 'local', state: 'running', addresses: [], peers: [] });
  });
});

describe('stopping', () => {
  it('is idempotent, tells once, and refuses what comes after', async () => {
    const a = await node();
    const stopped = eventsOf(a, 'stopped');
    await Promise.all([a.stop(), a.stop()]);
    await a.stop();
    expect(stopped).toEqual([{ error: undefined }]);
    expect(a.status().state).toBe('stopped');
    await failure(a.call('anybody', 1), 'STOPPED');
    expect(() => a.registry.query()).toThrow(expect.objectContaining({ code: 'STOPPED' }));
  });

  it('happens at the end of a block with `await using`', async () => {
    const a = await node();
    let left = '';
    {
      await using b = await createMesh({ mode: 'cluster', bootstrap: [addressOf(a)], logger: quiet });
      left = b.id;
      await pollUntil(() => a.membership.get(b.id)?.state === 'alive');
    }
    await pollUntil(() => a.membership.members().some(({ id, state }) => id === left && state === 'left'));
  });

  it('lets tasks end, whose work still calls agents and keeps its locks', async () => {
    const a = await node({ coordination: { validators: ['self'], durable: false } });
    const b = await beside([a]);
    await a.registry.register('helper', () => 'helped', work);
    await pollUntil(() => b.registry.lookup('helper') !== undefined);
    const begun = Promise.withResolvers<void>();
    const stopping = Promise.withResolvers<void>();
    const working = b.coordination.tasks<number, unknown>('q').work(async ({ signal }) => {
      await using lock = await b.coordination.lock('l');
      begun.resolve();
      await stopping.promise;
      await pause(50); // What does not wait for it would have stopped by now.
      return [await b.call('helper', 1), signal.aborted, lock.signal.aborted];
    });
    working.catch(() => undefined);
    const tasks = a.coordination.tasks('q');
    const key = await tasks.add({ input: 1 });
    await begun.promise;
    const stop = b.stop();
    stopping.resolve();
    expect(await tasks.result(key)).toEqual(['helped', false, false]);
    await stop;
  });

  it('lets running calls end before it says goodbye, and frees the port', async () => {
    const a = await node();
    const b = await beside([a]);
    const finish = Promise.withResolvers<string>();
    const begun = Promise.withResolvers<void>();
    await b.registry.register(
      'slow',
      () => {
        begun.resolve();
        return finish.promise;
      },
      work,
    );
    await pollUntil(() => a.registry.lookup('slow') !== undefined);
    const call = a.call('slow', 1, { timeoutMs: 30_000 });
    await begun.promise;
    const socket = socketOf(b);
    const stop = b.stop();
    finish.resolve('done');
    expect(await call).toBe('done');
    await stop;
    await meet(a, await node({ listen: [socket], bootstrap: [addressOf(a)] }));
  });

  it('is known at once: the agents of a node that leaves are gone with one down event, and nobody suspects it', async () => {
    const a = await node();
    const b = await beside([a]);
    const c = await beside([a]);
    await meet(a, b, c);
    await b.registry.register('leaver', () => 1, work);
    await pollUntil(() => [a, c].every(({ registry }) => registry.lookup('leaver') !== undefined));
    const changes = [a, c].map((mesh) => eventsOf(mesh, 'member'));
    const downs: string[] = [];
    const watching = new AbortController();
    const watch = (async () => {
      for await (const event of a.registry.watch({ capabilities: 'work' }, { signal: watching.signal })) {
        if (event.type === 'down') downs.push(event.record.id);
      }
    })();
    await b.registry.register('last word', () => 1, work);
    await b.stop();
    await pollUntil(() => [a, c].every(({ membership }) => membership.get(b.id)?.state === 'left'));
    for (const { registry } of [a, c]) expect(registry.query().map(({ id }) => id)).toEqual([]);
    for (const seen of changes) {
      const states = seen.filter(({ member }) => member.id === b.id).map(({ member }) => member.state);
      expect(states.filter((state) => state !== 'alive')).toEqual(['left']);
    }
    await pollUntil(() => downs.length === 2);
    watching.abort();
    await watch;
    expect(downs.sort()).toEqual(['last word', 'leaver']);
  });

  it('and coming back with the same data directory: the old entries never show again', async () => {
    const dataDir = await directory();
    const a = await node();
    const b = await beside([a], { dataDir });
    await b.registry.register('mayfly', () => 1, work);
    await pollUntil(() => a.registry.lookup('mayfly') !== undefined);
    const seen: string[] = [];
    await b.stop();
    await pollUntil(() => a.registry.lookup('mayfly') === undefined);
    const watching = new AbortController();
    const watch = (async () => {
      for await (const event of a.registry.watch({}, { signal: watching.signal })) seen.push(event.record.id);
    })();
    const again = await beside([a], { dataDir });
    expect(again.id).toBe(b.id);
    await again.registry.register('phoenix', () => 2, work);
    await pollUntil(() => a.registry.lookup('phoenix') !== undefined);
    const c = await beside([a, again]);
    await meet(a, again, c);
    await pollUntil(() => c.registry.lookup('phoenix') !== undefined);
    expect(c.registry.lookup('mayfly')).toBeUndefined();
    expect(await c.call('phoenix', 1)).toBe(2);
    watching.abort();
    await watch;
    expect([...new Set(seen)]).toEqual(['phoenix']);
  });
});

describe('two islands that meet', () => {
  it('agree on one winner for an id, and the loser is told what it lost and to whom', async () => {
    const [a, b] = [await node(), await node()];
    await a.registry.register('planner', () => 'first', work);
    // Of two claims of one millisecond the smaller node id wins, which is right and not what is shown here.
    const claimedAt = Date.now();
    await pollUntil(() => Date.now() > claimedAt + 1);
    const second = await b.registry.register('planner', () => 'second', work);
    const lost: unknown[] = [];
    second.onLost((event) => lost.push(event));
    const bridge = await node({ bootstrap: [addressOf(a), addressOf(b)] });
    await meet(a, b, bridge);
    await pollUntil(() => lost.length > 0);
    expect(lost).toMatchObject([
      { id: 'planner', reason: 'conflict', record: { node: b.id }, winner: { id: 'planner', node: a.id } },
    ]);
    expect(second.active).toBe(false);
    for (const mesh of [a, b, bridge]) {
      await pollUntil(() => mesh.registry.lookup('planner')?.node === a.id);
      expect(await mesh.call('planner', 1)).toBe('first');
    }
  });
});
