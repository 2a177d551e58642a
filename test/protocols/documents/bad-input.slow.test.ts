/** One simulated node sends bad frames on its own channel to another. */
import { afterEach, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import type { Mesh } from '../../../src/index.ts';
import { rejectionsTolerated } from '../../../src/p2p/limits/reputation.ts';
import { SimulatedChannel } from '../../../src/p2p/simulated/channel.ts';
import { encodeFrame } from '../../../src/protocols/documents/frames.ts';
import { documentsProtocol, pieceBytes } from '../../../src/protocols/documents/limits.ts';
import { simulateMesh } from '../../../src/testing.ts';

afterEach(() => void vi.restoreAllMocks());

async function pair() {
  const send = vi.spyOn(SimulatedChannel.prototype, 'send');
  const mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [sender, receiver] = mesh.nodes;
  const [mine, theirs] = [await sender.documents.open('plan'), await receiver.documents.open('plan')];
  mine.getText('body').insert(0, 'Ship');
  await mesh.advance(1_000);
  const channel = () =>
    (send.mock.contexts as SimulatedChannel[]).findLast(
      ({ protocol, peer }) => protocol === documentsProtocol && peer === receiver.id,
    ) as SimulatedChannel;
  const counted = () => Object.entries(receiver.status().refused).filter(([reason]) => reason.startsWith('documents'));
  return {
    mesh,
    sender,
    receiver,
    mine,
    theirs,
    channel,
    counted,
    [Symbol.asyncDispose]: () => mesh[Symbol.asyncDispose](),
  };
}

function cutUpdate(): Uint8Array {
  const doc = new Y.Doc();
  doc.getText('body').insert(0, 'half');
  return Y.encodeStateAsUpdate(doc).subarray(0, -1);
}

const awareness = (json: string) => (node: Mesh) =>
  encodeFrame('plan', { type: 'awareness', state: { owner: node.id, stamp: 1, client: 1, clock: 1, json } });
const piece = (total: number, length: number) => () =>
  encodeFrame('plan', { type: 'piece', total, offset: 0, bytes: new Uint8Array(length) });

it.each<[string, string, (sender: Mesh) => Uint8Array]>([
  ['an unknown type', 'frame', () => Uint8Array.of(99, 1, 97)],
  ['an update that is cut short', 'update', () => encodeFrame('plan', { type: 'update', bytes: cutUpdate() })],
  [
    'a state vector that is cut short',
    'state vector',
    () => encodeFrame('plan', { type: 'step1', bytes: Uint8Array.of(9) }),
  ],
  ['awareness that is not JSON', 'frame', awareness('{')],
  ['awareness that is not an object', 'frame', awareness('7')],
  ['awareness that is too deep', 'frame', awareness(`${'['.repeat(9_000)}${']'.repeat(9_000)}`)],
  ['awareness that is too large', 'frame', awareness(JSON.stringify({ photo: 'x'.repeat(40_000) }))],
  ['an answer that is too large', 'frame', piece(2 ** 40, pieceBytes)],
  ['a piece that is too small', 'frame', piece(2 ** 20, 1)],
])('counts %s, and the document goes on', async (_, what, frameOf) => {
  await using nodes = await pair();
  const { mesh, sender, mine, theirs, channel, counted } = nodes;
  channel().send(frameOf(sender));
  await mesh.advance(100);
  expect(counted()).toEqual([[`documents: malformed ${what}`, 1]]);
  mine.getText('body').insert(4, ' it');
  await mesh.advance(5_000);
  expect(theirs.getText('body').toString()).toBe('Ship it');
  expect(theirs.awareness.getStates().size).toBe(2);
});

it('bans a peer that keeps sending malformed messages', async () => {
  await using nodes = await pair();
  const { mesh, receiver, channel } = nodes;
  for (let round = 0; round < 2 * rejectionsTolerated && !channel().closed; round++) {
    channel().send(encodeFrame('plan', { type: 'join' }));
    channel().send(encodeFrame('plan', { type: 'step1', bytes: Uint8Array.of(9) }));
    await mesh.advance(30);
  }
  expect(receiver.status().peers).toEqual([]);
});

it('reads a flood more slowly, and loses nothing behind it', async () => {
  await using nodes = await pair();
  const { mesh, mine, theirs, channel, counted } = nodes;
  // Each is charged 0.65 ms, and the burst is 5 s.
  const junk = piece(pieceBytes, pieceBytes)();
  const wire = channel();
  vi.restoreAllMocks();
  const began = mesh.now;
  for (let sent = 0; sent < 9_000; sent++) wire.other?.receive(junk);
  mine.getText('body').insert(4, ' it');
  await mine.synced();
  expect(mesh.now - began).toBeGreaterThan(1_500);
  expect([theirs.getText('body').toString(), counted()]).toEqual(['Ship it', []]);
});
