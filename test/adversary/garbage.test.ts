/** Bytes that are nothing, on every protocol: counted, answered by the end of the stream, and by a ban when it goes on. */
import { describe, expect, it } from 'vitest';
import { encodeValue } from '../../src/base/encoding/codec.ts';
import { type Rng, seededRng } from '../../src/base/runtime/clock.ts';
import { controlProtocol } from '../../src/p2p/detector/frames.ts';
import { encodeHelloFrame, helloProtocol } from '../../src/p2p/handshake/hello.ts';
import { maxHeaderBytes, writeHeader } from '../../src/p2p/libp2p/frames.ts';
import { zoneProtocol } from '../../src/protocols/coordination/primitives/barrier/network-zone-link.ts';
import {
  bulkProtocol,
  callProtocol,
  encodeOpen,
  encodeRequest,
  sharedProtocol,
  streamProtocol,
} from '../../src/protocols/messaging/frames.ts';
import { encodeSync, syncProtocol } from '../../src/protocols/replication/sync-wire.ts';
import { groupProtocol } from '../../src/protocols/store/group/frames.ts';
import { pbftProtocol } from '../../src/protocols/store/group/traffic.ts';
import { pollUntil } from '../mesh/poll.ts';
import { Attacker } from './attacker.ts';
import { gossipProtocols, graftRpc, ihaveRpc, iwantRpc, publishRpc } from './gossip-wire.ts';
import { framed, type RawStream } from './raw-stream.ts';
import { besiege } from './siege.ts';

const siege = besiege('garbage');

/** 10,000 lists in each other: short, and deeper than any stack that reads it by recursion. */
const deep = new Uint8Array(10_000).fill(0x81);
/** A frame that says it will have 256 MB, and starts. */
const declared = Buffer.concat([Uint8Array.of(0xff, 0xff, 0xff, 0x7f), new Uint8Array(1_000)]);
/** A length that never ends. */
const endless = new Uint8Array(64).fill(0xff);
const plain = { method: '', callerAgent: undefined, idempotencyKey: undefined, trace: undefined };

/** A call frame whose message is replaced by other bytes. */
function requestWith(value: Uint8Array): Uint8Array {
  const request = encodeRequest(1, 1, 'worker-0', plain, 1_000, null, 100);
  return Buffer.concat([request.subarray(0, request.length - 1), value]);
}

/** The same for the frame that opens a stream. */
function openingWith(value: Uint8Array): Uint8Array {
  const opening = encodeOpen('worker-0', plain, 1_000, 1_000, null, 100);
  return Buffer.concat([opening.subarray(0, opening.length - 1), value]);
}

/** Opens lane 1 with a frame of a stream. */
const inLane = (frame: Uint8Array): Uint8Array => Buffer.concat([Uint8Array.of(1, 0, 0, 0, 1), frame]);

/** A frame that is longer than the limit by one. At most 5 MB of it are sent, which keeps the rounds short. */
function oversized(maxFrame: number): Uint8Array {
  const bytes = new Uint8Array(maxHeaderBytes + Math.min(maxFrame + 1, 5_000_000));
  return bytes.subarray(0, writeHeader(bytes, 0, maxFrame + 1) + bytes.length - maxHeaderBytes);
}

function withFlippedBits(bytes: Uint8Array, rng: Rng): Uint8Array {
  const copy = bytes.slice();
  for (let flips = 1 + rng.below(3); flips > 0; flips--) {
    const at = rng.below(copy.length);
    copy[at] = (copy[at] as number) ^ (1 << rng.below(8));
  }
  return copy;
}

interface Attack {
  readonly protocol: string;
  readonly maxFrame: number;
  /** Decodes, but for the depth of what is in it. */
  readonly deep: Uint8Array;
  readonly valid: Uint8Array;
}

const request = { deep: requestWith(deep), valid: requestWith(encodeValue({ a: [1, 'b'] })) };
const opening = { deep: openingWith(deep), valid: openingWith(encodeValue({ a: 1 })) };

const attacks: readonly Attack[] = [
  { protocol: controlProtocol, maxFrame: 64, deep, valid: Uint8Array.of(1, 0, 0, 0, 1, 0, 0) },
  {
    protocol: syncProtocol,
    maxFrame: 4_325_377,
    deep: encodeSync({ type: 'envelope', bytes: deep }),
    valid: encodeSync({ type: 'buckets', digests: new Uint8Array(512) }),
  },
  { protocol: callProtocol, maxFrame: 18_432, ...request },
  { protocol: bulkProtocol, maxFrame: 67_110_912, ...request },
  { protocol: streamProtocol, maxFrame: 67_110_912, ...opening },
  { protocol: sharedProtocol, maxFrame: 67_110_917, deep: inLane(opening.deep), valid: inLane(opening.valid) },
];

describe('garbage', () => {
  for (const { protocol, maxFrame, deep: nested, valid } of attacks) {
    it(`on ${protocol}: any of it is refused, and going on with it leads to a ban`, async () => {
      const rng = seededRng(21);
      const once: readonly ((stream: RawStream) => void)[] = [
        (stream) => stream.frame(rng.bytes(40)),
        (stream) => stream.raw(declared),
        (stream) => stream.raw(endless),
        (stream) => stream.frame(nested),
        (stream) => stream.raw(oversized(maxFrame)),
        (stream) => stream.frame(new Uint8Array(0)),
        (stream) => stream.raw(framed(valid).subarray(0, 3)),
        (stream) => {
          // Each bad lane counts by itself, so twenty would lead to the ban within one round.
          const count = protocol === sharedProtocol ? 2 : 20;
          for (let i = 0; i < count; i++) stream.frame(withFlippedBits(valid, rng));
        },
      ];
      let refusedRounds = 0;
      // Some of it only meets a limit that siege.honest nodes meet too, so it takes as many rounds as it takes.
      for (let round = 0; round < 1_000 && siege.attacker.isConnected(siege.victim); round++) {
        const stream = await siege.attacker.open(siege.victim, protocol).catch(() => undefined);
        if (stream === undefined) break;
        once[round % once.length]?.(stream);
        if (round % once.length < 5) {
          // Garbage in a lane resets that lane, and leaves the others their channel.
          const isLaneReset = (): boolean => protocol === sharedProtocol && stream.frames.some(([type]) => type === 4);
          await pollUntil(() => stream.over || isLaneReset());
          refusedRounds += 1;
        }
        stream.abort();
      }
      expect(refusedRounds).toBeGreaterThan(10);
      await pollUntil(
        () => !siege.attacker.isConnected(siege.victim) && !siege.honest.isConnected(0, siege.attacker.id),
      );
      expect(siege.honest.refusals(0, siege.attacker.id)).toBeGreaterThan(0);
      expect(siege.honest.refusals(0, siege.attacker.id, /^banned/)).toBe(1);
    });
  }

  it('on the hello, before and after coming in: the connection is over at once', async () => {
    const rng = seededRng(22);
    const hello = encodeHelloFrame({ type: 'hello', hello: siege.attacker.greeting() });
    const bytes = [
      rng.bytes(50),
      deep.subarray(0, 1_000),
      hello.subarray(0, 50),
      encodeValue([1, { wireMin: -1 }]),
      deep,
    ];
    for (const each of bytes) {
      const stranger = await Attacker.start({ mesh: siege.honest.name });
      await stranger.dial(siege.honest.addresses[0] as string);
      const stream = await stranger.open(siege.victim, helloProtocol);
      stream.frame(each);
      await pollUntil(() => !stranger.isConnected(siege.victim));
      expect(siege.honest.refusals(0, stranger.id)).toBeGreaterThan(0);
      await stranger.stop();
    }
    const second = await siege.attacker.open(siege.victim, helloProtocol);
    await second.whenOver();
    expect(siege.honest.refusals(0, siege.attacker.id, /second hello stream/)).toBe(1);
    siege.attacker.hello(siege.victim).frame(hello);
    await pollUntil(() => !siege.attacker.isConnected(siege.victim));
    expect(siege.honest.refusals(0, siege.attacker.id, /second hello$/)).toBe(1);
  });

  it('on the gossip stream: no harm, and invalid messages lead to a ban', async () => {
    const rng = seededRng(23);
    const other = siege.honest.node(1).id;
    const { topic } = siege.attacker;
    const ids = Array.from({ length: 5_000 }, () => rng.bytes(20));
    for (let round = 0; round < 10; round++) {
      const stream = await siege.attacker.open(other, gossipProtocols);
      stream.frame(rng.bytes(200));
      stream.frame(ihaveRpc(topic, ids));
      stream.frame(iwantRpc(ids));
      for (let i = 0; i < 100; i++) stream.frame(graftRpc(`${topic}/${rng.below(1_000)}`));
      stream.frame(publishRpc('another topic', [rng.bytes(100)]));
      stream.frame(withFlippedBits(publishRpc(topic, [rng.bytes(300)]), rng));
      stream.raw(declared);
    }
    // Messages of a version that does not exist yet are nobody's fault; those of this one are.
    for (let i = 0; i < 40; i++)
      siege.attacker.publishTo(siege.victim, Buffer.concat([Uint8Array.of(1, 9), rng.bytes(170 + i)]));
    await pollUntil(() => !siege.attacker.isConnected(siege.victim));
    expect(siege.honest.refusals(0, siege.attacker.id, /^banned/)).toBe(1);
    expect(siege.honest.counted(0, /^invalid/)).toBeGreaterThanOrEqual(20);
  });

  it('on protocols that nobody asked for, and before the hello: nothing is answered', async () => {
    await expect(siege.attacker.open(siege.victim, '/quorate/gossip/9')).rejects.toThrow();
    const stranger = await Attacker.start({ mesh: siege.honest.name });
    await stranger.dial(siege.honest.addresses[0] as string);
    const coordination = [pbftProtocol, groupProtocol, zoneProtocol];
    for (const protocol of [
      controlProtocol,
      syncProtocol,
      callProtocol,
      bulkProtocol,
      streamProtocol,
      sharedProtocol,
      ...coordination,
      ...gossipProtocols,
    ]) {
      const stream = await stranger.open(siege.victim, protocol).catch(() => undefined);
      stream?.frame(requestWith(encodeValue('hello?')));
    }
    await pollUntil(() => !stranger.isConnected(siege.victim)); // It has had its time for a hello.
    expect(stranger.inbound.size).toBe(0);
    await stranger.stop();
  });
});
