import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import {
  type FrameOwner,
  OutboundChannel,
  type OutboundChannelOptions,
} from '../../../src/p2p/channels/outbound-channel.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import { notConnected } from '../../../src/p2p/network-errors.ts';
import { ManualClock } from '../../manual-clock.ts';

const peer = 'peer' as NodeId;

/** A channel whose buffer is as full as the test says. */
class ScriptedChannel implements Channel {
  readonly peer = peer;
  readonly protocol = '/test/1';
  closed = false;
  /** `send` answers false once so many frames were taken since it drained last. */
  room = Number.POSITIVE_INFINITY;
  readonly sent: number[] = [];
  #receiver: Parameters<Channel['listen']>[0] | undefined;
  #drained = Promise.withResolvers<void>();

  send(frame: Uint8Array): boolean {
    this.sent.push(frame[0] as number);
    this.room -= 1;
    return this.room > 0;
  }
  drained(): Promise<void> {
    return this.#drained.promise;
  }
  drain(room: number): void {
    this.room = room;
    const { resolve } = this.#drained;
    this.#drained = Promise.withResolvers();
    resolve();
  }
  listen(receiver: Parameters<Channel['listen']>[0]): void {
    this.#receiver = receiver;
  }
  pause(): void {}
  resume(): void {}
  async close(): Promise<void> {
    this.abort();
  }
  abort(reason?: Error): void {
    if (this.closed) return;
    this.closed = true;
    this.#receiver?.onClose(reason);
  }
}

interface Attempt {
  readonly signal: AbortSignal;
  readonly resolve: (channel: Channel) => void;
  readonly reject: (error: Error) => void;
}

function harness(options: Partial<OutboundChannelOptions> = {}) {
  const clock = new ManualClock();
  const attempts: Attempt[] = [];
  const told: string[] = [];
  const outbound = new OutboundChannel({
    peer,
    clock,
    protocol: '/test/1',
    maxQueuedBytes: 3,
    drops: 'new',
    network: {
      open: (_peer, _protocol, { signal } = {}) =>
        new Promise<Channel>((resolve, reject) => {
          attempts.push({ signal: signal as AbortSignal, resolve, reject });
          signal?.addEventListener('abort', () => reject(signal.reason));
        }),
    },
    onFrame: () => undefined,
    onOpened: () => told.push('opened'),
    onUnreachable: () => told.push('unreachable'),
    onClosed: () => told.push('closed'),
    ...options,
  });
  /** Sends a frame of one byte, whose owner notes what becomes of it. */
  const send = (value: number): boolean => outbound.send(Uint8Array.of(value), owner(value));
  const owner = (value: number): FrameOwner => ({
    onSent: () => told.push(`${value} sent`),
    onUndelivered: (reason) => told.push(`${value} ${reason}`),
  });
  /** What was told since the last call. */
  const news = async (): Promise<string[]> => {
    await new Promise(setImmediate);
    return told.splice(0);
  };
  return { clock, attempts, outbound, send, owner, news };
}

test('frames wait for one attempt to open, and then leave in order', async () => {
  const { attempts, outbound, send, news } = harness();
  expect([send(1), send(2), send(3), send(4)]).toEqual([true, true, true, false]);
  expect(outbound.queuedBytes).toBe(3);
  const channel = new ScriptedChannel();
  attempts[0]?.resolve(channel);
  expect(await news()).toEqual(['opened', '1 sent', '2 sent', '3 sent']);
  send(5);
  expect([channel.sent, attempts.length, outbound.queuedBytes]).toEqual([[1, 2, 3, 5], 1, 0]);
});

test('while the peer does not read frames wait here, and only those are undelivered when the channel is lost', async () => {
  const { attempts, send, news } = harness({ maxQueuedBytes: 10 });
  for (const value of [1, 2, 3, 4]) send(value);
  const channel = new ScriptedChannel();
  channel.room = 2;
  attempts[0]?.resolve(channel);
  expect(await news()).toEqual(['opened', '1 sent', '2 sent']);
  send(5);
  channel.drain(1);
  expect(await news()).toEqual(['3 sent']);
  channel.abort();
  expect(await news()).toEqual(['4 connection-lost', '5 connection-lost', 'closed']);
  send(6);
  expect(attempts.length).toBe(2);
});

test('a peer that takes too long to open counts as unreachable', async () => {
  const { clock, attempts, send, news } = harness();
  send(1);
  clock.turn(9_999);
  expect(await news()).toEqual([]);
  clock.turn(1);
  expect(await news()).toEqual(['1 unreachable', 'unreachable']);
  send(2);
  expect([attempts.length, clock.pending]).toEqual([2, 1]);
});

test('a connection that turns out to have ended is made anew, once', async () => {
  let connected = 0;
  const { attempts, send, news } = harness({
    ensureConnected: async () => {
      connected += 1;
    },
  });
  send(1);
  await news();
  attempts[0]?.reject(notConnected(peer));
  expect(await news()).toEqual([]);
  attempts[1]?.resolve(new ScriptedChannel());
  expect(await news()).toEqual(['opened', '1 sent']);
  expect([connected, attempts.length]).toEqual([2, 2]);
});

test('a peer that opens no channel at the second attempt either is unreachable', async () => {
  const { attempts, send, news } = harness({ ensureConnected: async () => undefined });
  send(1);
  await news();
  attempts[0]?.reject(notConnected(peer));
  await news();
  attempts[1]?.reject(notConnected(peer));
  expect(await news()).toEqual(['1 unreachable', 'unreachable']);
  expect(attempts).toHaveLength(2);
});

test('after failures the next attempt waits, longer each time, and then takes what was sent meanwhile', async () => {
  const { clock, attempts, outbound, send, news } = harness({ pauses: true });
  const fail = async (): Promise<void> => {
    attempts.at(-1)?.reject(new Error('refused'));
    await news();
  };
  send(1);
  await fail();
  send(2);
  outbound.open();
  clock.turn(49);
  expect(attempts.length).toBe(1);
  clock.turn(1);
  expect(attempts.length).toBe(2);
  await fail();
  send(3);
  clock.turn(99);
  expect(attempts.length).toBe(2);
  clock.turn(1);
  attempts.at(-1)?.resolve(new ScriptedChannel());
  expect(await news()).toEqual(['opened', '3 sent']);
});

test('an attempt that was aborted changes nothing any more, whatever comes of it', async () => {
  const { attempts, outbound, send, news } = harness({ ensureConnected: async () => undefined });
  send(1);
  await news();
  const late = new ScriptedChannel();
  attempts[0]?.resolve(late);
  outbound.abort(new Error('The peer left.'));
  send(2);
  expect(await news()).toEqual(['1 unreachable']);
  expect([late.closed, late.sent]).toEqual([true, []]);
  const channel = new ScriptedChannel();
  attempts[1]?.resolve(channel);
  expect(await news()).toEqual(['opened', '2 sent']);
  outbound.abort(new Error('The peer left.'));
  expect([await news(), channel.closed]).toEqual([['closed'], true]);
});

test('a frame can be withdrawn while it waits, and the oldest give way where the newest matter', async () => {
  const { attempts, outbound, send, owner, news } = harness({ drops: 'oldest' });
  const first = owner(1);
  outbound.send(Uint8Array.of(1), first);
  outbound.withdraw(first);
  for (const value of [2, 3, 4, 5]) send(value);
  expect(await news()).toEqual(['2 unreachable']);
  outbound.send(new Uint8Array(9), owner(6));
  expect([await news(), outbound.queuedBytes]).toEqual([['3 unreachable', '4 unreachable', '5 unreachable'], 9]);
  attempts[0]?.resolve(new ScriptedChannel());
  expect(await news()).toEqual(['opened', '6 sent']);
});

test('a channel that the peer opened meanwhile is used, and a failure to open another one costs nothing', async () => {
  const { attempts, outbound, send, news } = harness({ pauses: true });
  send(1);
  const theirs = new ScriptedChannel();
  theirs.room = 1;
  outbound.use(theirs);
  send(2);
  attempts[0]?.reject(new Error('refused'));
  expect(await news()).toEqual(['opened', '1 sent']);
  theirs.drain(9);
  expect([await news(), theirs.sent]).toEqual([['2 sent'], [1, 2]]);
});
