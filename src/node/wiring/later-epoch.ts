/**
 * Notices that another process has had this node's key with a later epoch, so that peers ignore the feeds of this one.
 * That happens to an older copy of a disk whose clock is behind.
 */

import { type Finding, unready } from '../../base/reporting/finding.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';

/** Returns a function that returns the findings. */
export function watchForLaterEpoch<Custom>(
  { lifecycle, onError }: Assembly<Custom>,
  host: Host,
  feeds: FeedStore,
): () => Finding[] {
  let latest = host.epoch;
  let storing: Promise<unknown> = Promise.resolve();
  const unsubscribe = feeds.on('ownFeedConflict', ({ epoch }) => {
    if (epoch <= latest) return;
    latest = epoch;
    storing = storing.then(() => host.passEpoch?.(epoch)).catch((error) => onError(error, 'storing a later epoch'));
  });
  lifecycle.add('later epochs', async () => {
    unsubscribe();
    await storing;
  });
  const found = 'another process has run with the key of this node, so the others ignore what this one announces';
  const advice = 'If that process still runs, give it a data directory of its own. Then restart this node.';
  return () => (latest === host.epoch ? [] : [unready('identity', found, advice)]);
}
