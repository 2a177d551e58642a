/** Summarises the feeds that a node holds, and finds what another node lacks. Pure: replication does the I/O. */
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import { type NodeId, nodeIdFromPublicKey } from '../../base/identity/node-id.ts';
import type { AuthorKey } from './author-keys.ts';
import { bucketOf } from './digest.ts';
import { storeNames } from './envelope.ts';
import type { FeedLog } from './feed-log.ts';
import type { StoreName } from './feeds.ts';
import type { OwnFeed } from './own-feed.ts';
import { isBefore, type Position, type Replicas } from './replicas.ts';

export interface RemoteHead extends Position {
  readonly store: StoreName;
  /** The first 8 bytes of the head's content hash. Empty if the feed is not kept and only a position is known. */
  readonly hash: Uint8Array;
}

/** What a node holds of one author. */
export interface RemoteAuthor {
  /** Raw public key. */
  readonly key: Uint8Array;
  readonly quarantined: boolean;
  readonly heads: readonly RemoteHead[];
}

/** The bytes of a hash that a summary carries. */
export const summaryHashBytes = 8;

export interface SyncSource {
  readonly replicas: Replicas;
  readonly ownKey: AuthorKey;
  readonly ownEpoch: number;
  readonly own: ReadonlyMap<StoreName, OwnFeed>;
}

export function summarise(source: SyncSource, buckets: ReadonlySet<number>): RemoteAuthor[] {
  const { replicas, ownKey } = source;
  const summaries: RemoteAuthor[] = [];
  const add = (author: AuthorKey, head: (store: StoreName) => RemoteHead | undefined): void => {
    if (!buckets.has(bucketOf(author.raw))) return;
    const heads = storeNames.map(head).filter((known) => known !== undefined);
    summaries.push({ key: author.raw, quarantined: false, heads });
  };
  // Peers need not send this node its own feeds, because those of earlier epochs are no longer valid.
  add(
    ownKey,
    (store) => headOf(store, source.own.get(store)?.log) ?? notKept(store, { epoch: source.ownEpoch, seq: 0 }),
  );
  for (const author of replicas.authors()) {
    // If a forgotten author has returned, its other feeds are wanted even if they have not changed.
    const returned = replicas.hasReturned(author.id);
    add(author, (store) => {
      const log = replicas.log(author.id, store);
      // Request a dormant feed from its current position, so that newer envelopes can wake it.
      const floor = returned ? undefined : replicas.floor(author.id, store);
      return headOf(store, log) ?? notKept(store, floor);
    });
  }
  for (const author of replicas.forgotten()) add(author, (store) => notKept(store, replicas.floor(author.id, store)));
  for (const { key } of replicas.quarantines()) {
    if (buckets.has(bucketOf(key.raw))) summaries.push({ key: key.raw, quarantined: true, heads: [] });
  }
  return summaries;
}

function headOf(store: StoreName, log: FeedLog | undefined): RemoteHead | undefined {
  if (log === undefined) return undefined;
  const { epoch, seq, hash } = log.head;
  return { store, epoch, seq, hash: hash.subarray(0, summaryHashBytes) };
}

function notKept(store: StoreName, floor: Position | undefined): RemoteHead | undefined {
  return floor === undefined ? undefined : { store, epoch: floor.epoch, seq: floor.seq, hash: new Uint8Array(0) };
}

/** Returns the authors that this node keeps, and that the other has forgotten at the same position. */
export function forgottenBy({ replicas }: SyncSource, theirs: readonly RemoteAuthor[]): NodeId[] {
  return theirs.flatMap(({ key, heads }) => {
    const floor = heads.find(({ store, hash }) => store === 'members' && hash.length === 0);
    if (floor === undefined) return [];
    const id = nodeIdFromPublicKey(key);
    const ours = replicas.log(id, 'members')?.head;
    return ours?.epoch === floor.epoch && ours.seq === floor.seq ? [id] : [];
  });
}

export function* missingFeeds(
  source: SyncSource,
  theirs: readonly RemoteAuthor[],
  buckets: ReadonlySet<number>,
): Generator<Uint8Array> {
  const remote = new Map(theirs.map((author) => [Buffer.from(author.key).toString('latin1'), author]));
  const find = (author: AuthorKey) => remote.get(Buffer.from(author.raw).toString('latin1'));
  if (buckets.has(bucketOf(source.ownKey.raw))) {
    const known = find(source.ownKey);
    for (const [store, feed] of source.own) yield* missingOf(feed.log, known, store);
  }
  // Iterate over copies, because feeds are added and removed while a slow stream is being written.
  for (const { key, proof } of [...source.replicas.quarantines()]) {
    // Only a peer that holds feeds of that author can use the proof.
    const holds = buckets.has(bucketOf(key.raw)) && find(key)?.heads.some(({ hash }) => hash.length > 0) === true;
    if (holds && proof !== undefined) yield proof;
  }
  for (const author of [...source.replicas.authors()]) {
    if (!buckets.has(bucketOf(author.raw))) continue;
    const known = find(author);
    for (const store of storeNames) {
      if (source.replicas.isDormant(author.id, store)) continue;
      yield* missingOf(source.replicas.log(author.id, store), known, store);
    }
  }
}

function missingOf(log: FeedLog | undefined, known: RemoteAuthor | undefined, store: StoreName): Uint8Array[] {
  if (log === undefined || known?.quarantined === true) return [];
  const head = known?.heads.find((candidate) => candidate.store === store);
  if (head === undefined) return log.from(0);
  const ours = log.head;
  if (head.hash.length === 0) return isBefore(head, ours) ? log.from(0) : [];
  if (head.epoch !== ours.epoch) return isBefore(head, ours) ? log.from(0) : [];
  const kept = log.at(head.seq);
  // The peer has different content at the same seq. Send this version, so that it can prove the equivocation.
  if (kept !== undefined && !sameBytes(kept.hash.subarray(0, summaryHashBytes), head.hash)) return log.from(head.seq);
  return head.seq < ours.seq ? log.from(head.seq + 1) : [];
}
