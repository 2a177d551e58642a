/** What a connection sends first, on links in virtual time. Like TCP's buffers, a link accepts any amount at once. */
import type { MessageStream, MessageStreamDirection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import { multiaddr } from '@multiformats/multiaddr';
import type { Uint8ArrayList } from 'uint8arraylist';
import { describe, expect, it } from 'vitest';
import type { MuxedStream } from '../../../src/p2p/libp2p/muxed-stream.ts';
import { hardenedYamux } from '../../../src/p2p/libp2p/muxer.ts';
import { silent } from '../../../src/p2p/libp2p/silent-log.ts';
import { Allowance } from '../../../src/p2p/limits/allowance.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { data, fedByHand, frame, window } from './yamux-wire.ts';

const bytesPerMs = (mbit: number): number => mbit * 125;
const megabyte = new Uint8Array(1 << 20);

class LinkEnd extends AbstractMultiaddrConnection {
  other: LinkEnd | undefined;
  mbit: number;
  readonly #world: SimulatedWorld;
  readonly #delayMs: number;
  #freeAt = 0;

  constructor(world: SimulatedWorld, direction: MessageStreamDirection, mbit: number, delayMs: number) {
    super({ direction, remoteAddr: multiaddr('/ip4/127.0.0.1/tcp/1'), log: silent });
    this.#world = world;
    this.mbit = mbit;
    this.#delayMs = delayMs;
  }

  sendData(list: Uint8ArrayList): SendResult {
    const [bytes, rate, { now, clock }] = [list.subarray(), bytesPerMs(this.mbit), this.#world];
    const packetBytes = Math.ceil(10 * rate);
    for (let at = 0; at < bytes.length; at += packetBytes) {
      const packet = bytes.subarray(at, at + packetBytes);
      this.#freeAt = Math.max(this.#freeAt, now) + packet.length / rate;
      clock.after(this.#freeAt - now + this.#delayMs, () => this.other?.onData(packet));
    }
    return { sentBytes: bytes.length, canSendMore: true };
  }

  async sendClose(): Promise<void> {}
  sendReset(): void {}
  sendPause(): void {}
  sendResume(): void {}
}

/** The two ends of a stream. */
type Pair = readonly [near: MuxedStream, far: MuxedStream];

/** Returns a function that opens a stream between the two ends of a connection. */
function multiplex(world: SimulatedWorld, ends: readonly [MessageStream, MessageStream]) {
  const factory = hardenedYamux({ clock: world.clock })();
  const [near, far] = [factory.createStreamMuxer(ends[0]), factory.createStreamMuxer(ends[1])];
  for (const muxer of [near, far]) muxer.admit(new Allowance(world.clock, 1_000, 1_000));
  far.addEventListener('stream', () => undefined);
  return async (isUrgent = false): Promise<Pair> => {
    const stream = (await near.createStream()) as MuxedStream;
    const other = () => far.streams.find(({ id }) => id === stream.id) as MuxedStream;
    await world.until(() => other() !== undefined, 10_000);
    for (const end of [stream, other()]) end.isUrgent = isUrgent;
    return [stream, other()];
  };
}

function link(mbit: number, roundTripMs: number, backMbit = mbit) {
  const world = new SimulatedWorld({ seed: 1 });
  const near = new LinkEnd(world, 'outbound', mbit, roundTripMs / 2);
  const far = new LinkEnd(world, 'inbound', backMbit, roundTripMs / 2);
  [near.other, far.other] = [far, near];
  return { world, near, open: multiplex(world, [near, far]) };
}

/** Keeps a stream full, and counts what arrives. */
function flood([from, to]: Pair): { bytes: number } {
  const arrived = { bytes: 0 };
  const fill = (): void => {
    if (from.writeBufferLength < megabyte.length) from.send(megabyte);
  };
  to.readDirectly(({ length }) => {
    arrived.bytes += length;
    fill();
  });
  fill();
  return arrived;
}

/** Has 200 bytes echoed four times a second, and returns the longest round trip. */
async function worstEcho(world: SimulatedWorld, [near, far]: Pair, forMs: number): Promise<number> {
  let [owed, worstMs] = [0, 0];
  far.readDirectly((bytes) => void far.send(bytes));
  near.readDirectly(({ length }) => {
    owed -= length;
  });
  for (const end = world.now + forMs; world.now < end; await world.run(250)) {
    const sentAt = world.now;
    owed = 200;
    near.send(new Uint8Array(owed));
    await world.until(() => owed === 0, 600_000);
    worstMs = Math.max(worstMs, world.now - sentAt);
  }
  return worstMs;
}

describe('beside bulk', () => {
  it.each([
    { mbit: 0.128, roundTripMs: 100, streams: 1, withinMs: 2_500 },
    { mbit: 1, roundTripMs: 2, streams: 1, withinMs: 400 },
    { mbit: 1, roundTripMs: 40, streams: 60, withinMs: 500 },
    { mbit: 10, roundTripMs: 600, streams: 2, withinMs: 1_700 },
    { mbit: 50, roundTripMs: 80, streams: 2, withinMs: 300 },
  ])('a small frame is quick, and the link is full: %o', async ({ mbit, roundTripMs, streams, withinMs }) => {
    const { world, open } = link(mbit, roundTripMs);
    const [small, pairs] = [await open(), [] as Pair[]];
    while (pairs.length < streams) pairs.push(await open());
    const floods = pairs.map(flood);
    expect(await worstEcho(world, small, 20 * roundTripMs)).toBeLessThan(withinMs);
    const since = world.now;
    for (const arrived of floods) arrived.bytes = 0;
    expect(await worstEcho(world, small, 12_000)).toBeLessThan(withinMs);
    const shares = floods.map(({ bytes }) => bytes / (world.now - since) / bytesPerMs(mbit));
    expect(shares.reduce((sum, share) => sum + share)).toBeGreaterThan(0.88);
    expect(Math.min(...shares) / Math.max(...shares)).toBeGreaterThan(0.7);
  });

  it.each([1, 20])('in both directions, with %i Mbit/s back, the queues do not grow', async (backMbit) => {
    const { world, open } = link(1, 20, backMbit);
    const [small, up, [to, from]] = [await open(), await open(), await open()];
    const [sent, received] = [flood(up), flood([from, to])];
    // An echo may find a full window ahead of it on each of its ways.
    expect(await worstEcho(world, small, 40_000)).toBeLessThan(900);
    expect(sent.bytes / world.now / bytesPerMs(1)).toBeGreaterThan(0.65);
    expect(received.bytes / world.now / bytesPerMs(backMbit)).toBeGreaterThan(0.65);
  });

  it('an urgent stream gets most of the link, and the others still move', async () => {
    const { world, open } = link(1, 20);
    const [urgent, other] = [await open(true), await open()];
    const [first, second] = [flood(urgent), flood(other)];
    await world.run(20_000);
    expect(first.bytes / second.bytes).toBeGreaterThan(8);
    expect(first.bytes / second.bytes).toBeLessThan(20);
  });

  it('a small frame is quick on a relayed connection, and on the one that carries it', async () => {
    const { world, open } = link(1, 20);
    const [carrier, outerBulk, outerSmall] = [await open(true), await open(), await open()];
    const openInner = multiplex(world, carrier);
    const [innerBulk, innerSmall] = [await openInner(), await openInner()];
    const floods = [flood(innerBulk), flood(outerBulk)];
    expect(await worstEcho(world, innerSmall, 10_000)).toBeLessThan(800);
    expect(await worstEcho(world, outerSmall, 5_000)).toBeLessThan(400);
    expect(floods.reduce((sum, { bytes }) => sum + bytes, 0) / world.now / bytesPerMs(1)).toBeGreaterThan(0.85);
  });

  it('a link that becomes slow is quick again once it has delivered what it had taken', async () => {
    const { world, near, open } = link(40, 10);
    const small = await open();
    flood(await open());
    await world.run(2_500);
    near.mbit = 1;
    await world.run(8_000);
    expect(await worstEcho(world, small, 5_000)).toBeLessThan(400);
  });

  it('a long trickle does not pass for a fast link', async () => {
    const { world, open } = link(1, 1);
    const [small, bulk] = [await open(), await open()];
    bulk[1].readDirectly(() => undefined);
    for (let sent = 0; sent < 1_000; sent++, await world.run(20)) bulk[0].send(new Uint8Array(500));
    flood(bulk);
    expect(await worstEcho(world, small, 2_000)).toBeLessThan(400);
  });
});

it('a long link carries a first megabyte in as few round trips as TCP needs to start', async () => {
  const { world, open } = link(1_000, 100);
  const arrived = flood(await open());
  const since = world.now;
  await world.until(() => arrived.bytes >= megabyte.length, 10_000);
  expect((world.now - since) / 100).toBeLessThan(Math.log2(megabyte.length / 14_600) + 1);
});

it.each([
  { mbit: 1, granted: 131_072 },
  { mbit: 10, granted: 131_072 + 786_432 },
])('a peer that fills every window gets a large one only on a fast link: %o', async ({ mbit, granted }) => {
  const world = new SimulatedWorld({ seed: 1 });
  const { muxer, streams, feed, answers } = fedByHand(hardenedYamux({ clock: world.clock })());
  muxer.admit(new Allowance(world.clock, 1_000, 1_000));
  feed(frame(window, data.open, 1, 0));
  (streams[0] as MuxedStream).readDirectly(() => undefined);
  for (let sent = 0; sent < 8; sent++) {
    await world.run(16_384 / bytesPerMs(mbit));
    feed(frame(data.type, 0, 1, 16_384, new Uint8Array(16_384)));
  }
  await expect.poll(answers).toEqual(frame(window, 2, 1, granted));
});
