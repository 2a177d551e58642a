import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { type Clock, seededRng } from '../../../src/base/runtime/clock.ts';
import { Emitter } from '../../../src/base/runtime/emitter.ts';
import type { NetworkEvents } from '../../../src/p2p/network.ts';
import { notQuorate, unanswered, undialable, unreachable } from '../../../src/p2p/network-errors.ts';
import { FoundPeers } from '../../../src/protocols/membership/found-peers.ts';

function finder(answer: (address: string) => Promise<unknown>) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  // Files share a worker, so its count of fake timers can include those of other code.
  const timers = new Set<unknown>();
  const clock: Clock = {
    now: Date.now,
    wallNow: Date.now,
    after(delayMs, fire) {
      const cancel = () => {
        clearTimeout(timer);
        timers.delete(timer);
      };
      const timer = setTimeout(() => {
        cancel();
        fire();
      }, Math.ceil(delayMs));
      timers.add(timer);
      return { cancel };
    },
  };
  const events = new Emitter<NetworkEvents>((error) => expect.unreachable(String(error)));
  const dialled: string[] = [];
  const members = new Set<string>();
  const found = new FoundPeers({
    clock,
    rng: seededRng(1),
    network: {
      on: (type, listener) => events.on(type, listener),
      isConnected: () => false,
      connect: (address) => {
        dialled.push(address);
        return answer(address) as Promise<NodeId>;
      },
    },
    isMember: (peer) => members.has(peer),
    onReached: (_, peer) => members.add(peer),
  });
  const report = (peer: string, ...addresses: string[]) =>
    events.emit('peer:found', { peer: peer as NodeId, addresses });
  /** Reports as mDNS does, for an hour. */
  const keepReporting = async (peer: string, ...addresses: string[]) => {
    for (let count = 0; count < 360; count++) {
      report(peer, ...addresses);
      await vi.advanceTimersByTimeAsync(10_000);
    }
  };
  return { found, dialled, timers, members, report, keepReporting };
}

it.each([
  ['is of another mesh', new QuorateError('WRONG_MESH', ''), 1],
  ['is not a Quorate node', unreachable('', notQuorate), 1],
  ['has only other transports', undialable(''), 1],
  ['never answers', unanswered('', ''), 6],
])('a peer that %s is given up, until it has another address', async (_, error, dials) => {
  const { found, dialled, keepReporting } = finder(() => Promise.reject(error));
  found.start();
  await keepReporting('peer', '/a');
  expect(dialled).toHaveLength(dials);
  await keepReporting('peer', '/b');
  expect(dialled).toHaveLength(2 * dials);
});

it('a peer that was reported once, before the start, is retried until it answers, and not dialled as a member', async () => {
  const { found, dialled, members, report, keepReporting } = finder(async (address) => {
    if (address === '/other-transport') throw undialable(address);
    if (dialled.length < 6) throw unanswered(address, '');
  });
  report('peer', '/other-transport', '/a');
  expect(dialled).toEqual([]);
  found.start();
  await vi.advanceTimersByTimeAsync(60_000);
  expect([...members]).toEqual(['peer']);
  await keepReporting('peer', '/other-transport', '/a');
  expect(dialled).toHaveLength(6);
});

it('a flood of reports makes four dials at a time, of the newest 1,024 peers and 16 addresses of each', async () => {
  const gate = Promise.withResolvers<void>();
  const { found, dialled, timers, report } = finder(() =>
    gate.promise.then(() => Promise.reject(unreachable('', notQuorate))),
  );
  found.start();
  for (let peer = 0; peer < 2_000; peer++) report(`${peer}`, ...'abcdefghijklmnopq');
  expect(dialled).toHaveLength(4);
  gate.resolve();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(dialled).toHaveLength(16 * (4 + 1_024));
  found.stop();
  expect(timers.size).toBe(0);
});

it('a stop ends the search and the wait for a retry', async () => {
  const { found, timers, report } = finder((address) => Promise.reject(unanswered(address, '')));
  found.start();
  report('peer', '/a');
  await vi.advanceTimersByTimeAsync(0);
  expect(timers.size).toBe(2);
  found.stop();
  expect(timers.size).toBe(0);
});
