import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { FeedStore } from '../../../src/crdt/feeds/feed-store.ts';
import type { Channel, ChannelReceiver, Network } from '../../../src/p2p/network.ts';
import { anybody, Subscriptions } from '../../../src/protocols/replication/subscriptions.ts';
import { encodeSync } from '../../../src/protocols/replication/sync-wire.ts';
import { storeOf } from '../../crdt/feeds/feed-harness.ts';

/** Lets all pending promises settle. */
const idle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Connects one subscriber to `store`. Its request asks for the `members` feeds of all authors. */
function subscribe(store: FeedStore) {
  const sent: Uint8Array[] = [];
  const violations: string[] = [];
  let receiver: ChannelReceiver | undefined;
  const channel: Partial<Channel> = {
    peer: 'subscriber' as NodeId,
    closed: false,
    send: (frame) => sent.push(frame) > 0,
    abort: () => undefined,
    listen: (given) => {
      receiver = given;
    },
  };
  const network: Partial<Network> = { handle: (_protocol, _limits, onChannel) => onChannel(channel as Channel) };
  new Subscriptions({
    store,
    network: network as Network,
    allows: () => true,
    onCost: () => undefined,
    take: async () => true,
    onViolation: (_peer, reason) => void violations.push(reason),
    onError: (error) => void violations.push(String(error)),
  });
  const heads = [{ store: 'members' as const, epoch: 0, seq: 0, hash: new Uint8Array(0) }];
  const authors = [{ key: anybody, quarantined: false, heads }];
  const request = (): Promise<void> => {
    receiver?.onFrame(encodeSync({ type: 'heads', buckets: new Set(), authors }));
    return idle();
  };
  return { sent, violations, request };
}

describe('a source', () => {
  it('sends a change that is made just as it finishes sending the previous one', async () => {
    const store = storeOf('ada');
    const { sent, request } = subscribe(store);
    await request();
    for (let microtasks = 1; microtasks < 8; microtasks++) {
      sent.length = 0;
      store.set('members', 'first', microtasks);
      store.flush();
      for (let n = 0; n < microtasks; n++) await undefined;
      store.set('members', 'second', microtasks);
      store.flush();
      await idle();
      expect(sent, `after ${microtasks} microtasks`).toHaveLength(2);
    }
  });

  it('does not count the feeds of departed members against a subscriber', async () => {
    let member: NodeId | undefined;
    let onHead: (event: object) => void = () => undefined;
    const store = {
      limits: storeOf('ada').limits,
      on: (type: string, listener: typeof onHead) => {
        if (type === 'head') onHead = listener;
      },
      authors: () => [],
      head: (author: NodeId) => (author === member ? { epoch: 1, seq: 1 } : undefined),
      envelopesAfter: () => [new Uint8Array(1)],
    };
    const { violations, request } = subscribe(store as unknown as FeedStore);
    await request();
    for (let n = 0; n < 6_000; n++) {
      member = `member ${n}` as NodeId;
      onHead({ author: member, store: 'members' });
      await idle();
    }
    await request();
    expect(violations).toEqual([]);
  });
});
