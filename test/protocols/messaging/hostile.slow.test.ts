/** A peer that sends what it likes: counted, cut off, and of no effect on others. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { PayloadReader } from '../../../src/base/encoding/payload-reader.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import type { ClusterMessagingStatus } from '../../../src/protocols/messaging/cluster.ts';
import { decodeFrame } from '../../../src/protocols/messaging/frame-reader.ts';
import {
  encodeCancel,
  encodeCredit,
  encodeItem,
  encodeOpen,
  encodeReply,
  encodeRequest,
} from '../../../src/protocols/messaging/frames.ts';
import type { Invocation } from '../../../src/protocols/messaging/invocation.ts';
import { Mailbox } from '../../../src/protocols/messaging/mailbox.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import { ManualClock } from '../store/local-store.ts';
import { MemoryCluster, type MemoryNode } from './harness.ts';

const limit = 1_000_000;
const plain = { method: '', callerAgent: undefined, idempotencyKey: undefined, trace: undefined };
const turns = async (count = 20): Promise<void> => {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
};

let cluster: MemoryCluster;
afterEach(() => {
  cluster.stop();
  vi.restoreAllMocks();
});

/** Reading takes no time by the clock that they get, however slow the machine. */
function victimAndAttacker(limits = {}): { victim: MemoryNode; attacker: MemoryNode } {
  cluster = new MemoryCluster(new ManualClock());
  return { victim: cluster.node('victim', { limits }), attacker: cluster.node('attacker') };
}

const status = (node: MemoryNode): ClusterMessagingStatus => node.messaging.status() as ClusterMessagingStatus;

/** 30 kB, and 7 MB once it is read. */
const heavy = Array.from({ length: 30_000 }, () => new Uint8Array(0));

const reasons = (received: readonly Uint8Array[]): unknown[] =>
  received.map((frame) => decodeFrame(frame)).map((frame) => frame && 'error' in frame && frame.error.data['reason']);

const untilAborted = (_message: unknown, { signal }: CallContext): Promise<void> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve()));

async function open(from: MemoryNode, protocol: string) {
  const channel = await cluster.open(from, 'victim' as NodeId, protocol);
  const received: Uint8Array[] = [];
  let closed = false;
  channel.listen({
    onFrame: (frame) => received.push(frame),
    onClose: () => {
      closed = true;
    },
  });
  return { channel, received, closed: () => closed };
}

describe('a hostile peer', () => {
  test.each(['/quorate/call/2', '/quorate/bulk/2', '/quorate/stream/2'])(
    'garbage on %s ends that channel and is counted',
    async (protocol) => {
      const { victim, attacker } = victimAndAttacker();
      const rng = seededRng(7);
      for (let round = 1; round <= 50; round++) {
        const { channel, closed } = await open(attacker, protocol);
        const garbage = rng.bytes(1 + rng.below(100));
        garbage[0] = 200; // no frame begins so
        channel.send(garbage);
        await turns(5);
        expect(closed()).toBe(true);
        expect(status(victim).malformed).toBe(round);
      }
      expect(victim.misbehaviour.length).toBe(50);
      expect(victim.errors).toEqual([]);
    },
  );

  test.each(['/quorate/call/2', '/quorate/bulk/2', '/quorate/stream/2'])(
    'a channel of %s that was reset before it was handed over leaves nothing behind',
    (protocol) => {
      const { victim, attacker } = victimAndAttacker();
      const dead: Channel = {
        peer: attacker.self,
        protocol,
        closed: true,
        send: () => false,
        drained: () => Promise.reject(new Error('closed')),
        listen: (receiver) => receiver.onClose(new Error('reset')),
        pause: () => undefined,
        resume: () => undefined,
        close: () => Promise.resolve(),
        abort: () => undefined,
      };
      expect(() => victim.protocols.get(protocol)?.onChannel(dead)).not.toThrow();
    },
  );

  test('frames that decode but have no place end the channel', async () => {
    const { victim, attacker } = victimAndAttacker();
    victim.register('agent', () => new Promise(() => undefined));
    const request = encodeRequest(1, 5, 'agent', plain, 60_000, 1, limit);
    for (const [protocol, ...frames] of [
      ['/quorate/call/2', encodeItem(1, limit)],
      ['/quorate/call/2', Uint8Array.of(7)],
      ['/quorate/call/2', request, request], // one id twice
      ['/quorate/stream/2', encodeCredit(20, 1)], // before it opens
      ['/quorate/stream/2', encodeOpen('agent', plain, 1_000, 0xffff_ffff, 1, limit)], // absurd credit
    ] as const) {
      const { channel, closed } = await open(attacker, protocol);
      for (const frame of frames) channel.send(frame);
      await turns();
      expect(closed(), protocol).toBe(true);
    }
    expect(status(victim).malformed).toBe(5);
  });

  test.each([
    ['/quorate/bulk/2', encodeRequest(1, 1, 'agent', plain, 60_000, 1, limit)],
    ['/quorate/stream/2', encodeOpen('agent', plain, 60_000, 1_000, 1, limit)],
  ])('is not suspected on %s when its first frame takes minutes to arrive', async (protocol, frame) => {
    const clock = new ManualClock();
    cluster = new MemoryCluster(clock);
    const [callee, caller] = [cluster.node('victim'), cluster.node('caller')];
    const handler = vi.fn(() => 'fine');
    callee.register('agent', handler);
    const { channel } = await open(caller, protocol);
    await clock.advance(300_000);
    channel.send(frame);
    await turns();
    expect(callee.misbehaviour).toEqual([]);
    expect(handler).toHaveBeenCalledOnce();
  });

  test('a channel that was cut off gives its calls up', async () => {
    const { victim, attacker } = victimAndAttacker();
    const signals: AbortSignal[] = [];
    victim.register('agent', (_message: unknown, { signal }: CallContext) => {
      signals.push(signal);
      return new Promise(() => undefined);
    });
    const { channel } = await open(attacker, '/quorate/call/2');
    for (let id = 0; id < 10; id++) channel.send(encodeRequest(1, id, 'agent', plain, 60_000, id, limit));
    channel.send(Uint8Array.of(99));
    await turns();
    expect(signals.length).toBe(10);
    expect(signals.every((signal) => signal.aborted)).toBe(true);
  });

  test('answers nobody asked for are counted and nothing else', async () => {
    const { victim, attacker } = victimAndAttacker();
    const other = cluster.node('other');
    const release = Promise.withResolvers<string>();
    other.register('agent', () => release.promise);
    const call = victim.messaging.call('agent', 1, { timeoutMs: 60_000 });
    await turns();
    const { channel } = await open(attacker, '/quorate/bulk/2');
    // The attacker guesses the id of a call that was made to somebody else.
    for (let slot = 0; slot < 4; slot++) {
      for (let generation = 0; generation < 50; generation++) {
        channel.send(encodeReply(generation * 65_536 + slot, undefined, 'forged', limit));
      }
    }
    await turns();
    expect(status(victim).stray).toBe(200);
    release.resolve('true');
    expect(await call).toBe('true');
  });

  test('a storm of cancels is nothing', async () => {
    const { victim, attacker } = victimAndAttacker();
    victim.register('agent', () => 'fine');
    const { channel, received } = await open(attacker, '/quorate/call/2');
    for (let id = 0; id < 10_000; id++) channel.send(encodeCancel(id));
    channel.send(encodeRequest(1, 3, 'agent', plain, 60_000, 1, limit));
    await turns();
    expect(received.map((frame) => decodeFrame(frame))).toEqual([{ type: 4, id: 3, head: undefined, value: 'fine' }]);
  });

  test('a flood of requests is refused above the limits, and memory of it is freed', async () => {
    const { victim, attacker } = victimAndAttacker({ maxInboundCallsPerPeer: 50, concurrency: 10, mailboxSize: 1_000 });
    let runs = 0;
    victim.register('agent', () => {
      runs += 1;
      return new Promise(() => undefined);
    });
    const { channel, received } = await open(attacker, '/quorate/call/2');
    for (let id = 0; id < 2_000; id++) channel.send(encodeRequest(1, id, 'agent', plain, 60_000, id, limit));
    await turns();
    expect(runs).toBe(10);
    expect(received.length).toBe(1_950);
    expect(status(victim).mailboxes).toEqual([{ agent: 'agent', running: 10, queued: 40 }]);
    channel.abort(new Error('gone'));
    await turns();
    expect(status(victim).mailboxes).toEqual([{ agent: 'agent', running: 10, queued: 0 }]);
  });

  test('a request with a byte limit in flight is refused by size', async () => {
    const { victim, attacker } = victimAndAttacker({ maxInboundBytesPerPeer: 100_000 });
    victim.register('agent', () => new Promise(() => undefined));
    const { channel, received } = await open(attacker, '/quorate/bulk/2');
    for (let id = 0; id < 5; id++) {
      channel.send(encodeRequest(1, id, 'agent', plain, 60_000, new Uint8Array(40_000), limit));
    }
    await turns();
    const refused = received.map((frame) => decodeFrame(frame));
    expect(refused.length).toBe(3);
    expect(refused.every((frame) => frame?.type === 5 && frame.error.data['reason'] === 'overloaded')).toBe(true);
  });

  test('what is small to send and large to keep is refused by the memory it takes', async () => {
    const { victim, attacker } = victimAndAttacker({ maxInboundBytesPerPeer: 10_000_000 });
    victim.register('agent', untilAborted);
    const call = await open(attacker, '/quorate/bulk/2');
    const stream = await open(attacker, '/quorate/stream/2');
    stream.channel.send(encodeOpen('agent', plain, Number.POSITIVE_INFINITY, 1_000, 1, limit));
    for (let id = 0; id < 3; id++) call.channel.send(encodeRequest(1, id, 'agent', plain, 60_000, heavy, limit));
    await turns();
    expect(reasons(call.received)).toEqual(['overloaded', 'overloaded']);
    stream.channel.send(encodeItem(heavy, limit));
    await turns();
    expect(reasons(stream.received).at(-1)).toBe('overloaded');
    // Once the first call is gone there is room for another.
    call.channel.abort(new Error('gone'));
    await turns();
    const again = await open(attacker, '/quorate/bulk/2');
    again.channel.send(encodeRequest(1, 9, 'agent', plain, 60_000, heavy, limit));
    await turns();
    expect(again.received).toEqual([]);
  });

  test.each(['cancelled', 'with a key, and its channel gone'])(
    'a message stays in the share of its sender while a handler has it: %s',
    async (way) => {
      const { victim, attacker } = victimAndAttacker({ maxInboundBytesPerPeer: 10_000_000 });
      const ended = Promise.withResolvers<void>();
      victim.register('slow', () => ended.promise);
      victim.register('agent', () => 'fine');
      const first = await open(attacker, '/quorate/bulk/2');
      const header = way === 'cancelled' ? plain : { ...plain, idempotencyKey: 'key' };
      first.channel.send(encodeRequest(1, 1, 'slow', header, 60_000, heavy, limit));
      if (way === 'cancelled') first.channel.send(encodeCancel(1));
      await turns();
      first.channel.abort(new Error('gone'));
      await turns();
      const { channel, received } = await open(attacker, '/quorate/bulk/2');
      channel.send(encodeRequest(1, 2, 'agent', plain, 60_000, heavy, limit));
      await turns();
      expect(reasons(received)).toEqual(['overloaded']);
      ended.resolve();
      await turns();
      channel.send(encodeRequest(1, 3, 'agent', plain, 60_000, heavy, limit));
      await turns();
      expect(decodeFrame(received[1] as Uint8Array)).toMatchObject({ id: 3, value: 'fine' });
    },
  );

  test.each(['unread', 'being read'])(
    'an item that is %s stays in the share of its sender while the handler runs',
    async (way) => {
      const { victim, attacker } = victimAndAttacker({ maxInboundBytesPerPeer: 10_000_000 });
      const ended = Promise.withResolvers<void>();
      victim.register('slow', async (_message: unknown, { input }: CallContext) => {
        if (way === 'being read') for await (const _item of input) break;
        await ended.promise;
      });
      victim.register('agent', () => 'fine');
      const stream = await open(attacker, '/quorate/stream/2');
      stream.channel.send(encodeOpen('slow', plain, 60_000, 1_000, 1, limit));
      stream.channel.send(encodeItem(heavy, limit));
      await turns();
      stream.channel.abort(new Error('gone'));
      await turns();
      const { channel, received } = await open(attacker, '/quorate/bulk/2');
      channel.send(encodeRequest(1, 2, 'agent', plain, 60_000, heavy, limit));
      await turns();
      expect(reasons(received)).toEqual(['overloaded']);
      ended.resolve();
      await turns();
      channel.send(encodeRequest(1, 3, 'agent', plain, 60_000, heavy, limit));
      await turns();
      expect(decodeFrame(received[1] as Uint8Array)).toMatchObject({ id: 3, value: 'fine' });
    },
  );

  test('a message that is given up while it waits is not kept', async () => {
    const { victim, attacker } = victimAndAttacker({ concurrency: 1 });
    victim.register('agent', () => new Promise(() => undefined));
    const offered = vi.spyOn(Mailbox.prototype, 'tryAdd');
    const { channel } = await open(attacker, '/quorate/bulk/2');
    for (const id of [1, 2]) channel.send(encodeRequest(1, id, 'agent', plain, 60_000, 'message', limit));
    channel.send(encodeCancel(2));
    await turns();
    expect(offered.mock.calls.map(([item]) => (item as Invocation).message)).toEqual(['message', undefined]);
  });

  test('agents whose handlers hang leave something of the share of their caller to others', async () => {
    const { victim, attacker } = victimAndAttacker({ maxInboundBytesPerPeer: 60_000_000 });
    for (const agent of ['hanging', 'hanging too']) victim.register(agent, () => new Promise(() => undefined));
    victim.register('agent', () => 'fine');
    const { channel, received } = await open(attacker, '/quorate/bulk/2');
    for (let id = 1; id <= 40; id++) {
      channel.send(encodeRequest(1, id, id <= 20 ? 'hanging' : 'hanging too', plain, 60_000, heavy, limit));
      channel.send(encodeCancel(id));
    }
    channel.send(encodeRequest(1, 99, 'agent', plain, 60_000, heavy, limit));
    await turns();
    expect(decodeFrame(received.at(-1) as Uint8Array)).toMatchObject({ id: 99, value: 'fine' });
  });

  test('a large message to an agent that is not here is refused unread', async () => {
    const { attacker } = victimAndAttacker();
    const { channel, received } = await open(attacker, '/quorate/bulk/2');
    const read = vi.spyOn(PayloadReader.prototype, 'value');
    channel.send(encodeRequest(1, 1, 'nobody', plain, 60_000, heavy, limit));
    await turns();
    expect(read).not.toHaveBeenCalled();
    expect(reasons(received)).toEqual(['no-such-agent']);
  });

  test('a peer whose messages take long to read is heard later, and others at once', async () => {
    const clock = new ManualClock();
    cluster = new MemoryCluster(clock);
    const [victim, attacker, other] = [cluster.node('victim'), cluster.node('attacker'), cluster.node('other')];
    victim.register('agent', () => 'fine');
    const { value } = PayloadReader.prototype;
    vi.spyOn(PayloadReader.prototype, 'value').mockImplementation(function (this: PayloadReader) {
      if (this.remaining > 10_000) clock.sleep(100);
      return value.call(this);
    });
    const { channel, received } = await open(attacker, '/quorate/bulk/2');
    for (let id = 0; id < 10; id++) channel.send(encodeRequest(1, id, 'agent', plain, 60_000, heavy, limit));
    await turns();
    const atOnce = received.length;
    expect(atOnce).toBeLessThan(5);
    expect(await other.messaging.call('agent', 'x'.repeat(5_000))).toBe('fine');
    expect(received.length).toBe(atOnce);
    for (let second = 0; second < 10; second++) {
      await clock.advance(1_000);
      await turns();
    }
    expect(received.length).toBe(10);
  });

  test('items beyond the credit end the stream', async () => {
    const { victim, attacker } = victimAndAttacker({ streamWindowBytes: 1_000 });
    victim.register('agent', () => new Promise(() => undefined));
    const { channel, closed } = await open(attacker, '/quorate/stream/2');
    channel.send(encodeOpen('agent', plain, Number.POSITIVE_INFINITY, 1_000, 1, limit));
    for (let item = 0; item < 20; item++) channel.send(encodeItem('x'.repeat(100), limit));
    await turns();
    expect(closed()).toBe(true);
    expect(status(victim).malformed).toBe(1);
  });

  test('a reader of a stream that grants nothing gets nothing, and holds no more than its window', async () => {
    const { victim, attacker } = victimAndAttacker();
    let made = 0;
    victim.register('agent', async function* () {
      for (;;) {
        made += 1;
        yield 'x'.repeat(1_000);
      }
    });
    const { channel, received } = await open(attacker, '/quorate/stream/2');
    channel.send(encodeOpen('agent', plain, Number.POSITIVE_INFINITY, 10_000, 1, limit));
    await turns();
    expect(made).toBeLessThanOrEqual(11);
    expect(received.filter((frame) => frame[0] === 17).length).toBeLessThanOrEqual(10);
    channel.abort(new Error('gone'));
    await turns();
    expect(status(victim).active).toBe(0);
  });

  test('a caller is believed about its agent, never about its node', async () => {
    const { victim, attacker } = victimAndAttacker();
    const seen: unknown[] = [];
    victim.register('agent', (_message: unknown, { callerNode, callerAgent }: CallContext) => {
      seen.push([callerNode, callerAgent]);
    });
    await attacker.messaging.call('agent', 1, { from: 'president' });
    expect(seen).toEqual([['attacker', 'president']]);
  });
});
