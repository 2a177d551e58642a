/**
 * What the outbox of releases up to 0.6.0 has stored. Its entries are tasks that no worker takes, in one queue of the
 * zone for each node. That node's feed has a note for each receiver: the number of the first entry that has not ended,
 * followed by the nodes that it may have reached.
 */

import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import type { Value } from '../../base/value.ts';
import { version } from '../../base/version.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { TaskQueueStatus } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import { selfKey } from '../../protocols/membership/entries.ts';
import { type EntryKey, entryKeys, type KeyFamily } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';

export const noteKey: KeyFamily = entryKeys.deliveryNote;

/** Returns the number of unsent entries of each node that has some. The name of a queue may have a zone's prefix. */
export function unsentIn(queues: readonly TaskQueueStatus[]): Map<NodeId, number> {
  const unsent = new Map<NodeId, number>();
  for (const { queue, tasks } of queues) {
    const node = ownerOfOutbox(queue);
    if (node !== undefined && tasks.ready > 0) unsent.set(node, (unsent.get(node) ?? 0) + tasks.ready);
  }
  return unsent;
}

export function ownerOfOutbox(queue: string): NodeId | undefined {
  const node = /(?:^|\/)outbox\/(\w+)$/.exec(queue)?.[1];
  return isNodeId(node) ? node : undefined;
}

/**
 * Carries the notes over from the previous process, and returns whether that may have left entries. An entry was
 * confirmed before its note was on disk. So an upgrade adds a note without a receiver, until the zone has been asked.
 */
export function restoreNotes(entries: SharedEntries, former: readonly FormerFeed[]): boolean {
  const notes = formerEntries(entries, former, noteKey);
  const own = former.filter(({ author, store }) => author === entries.self && store === 'members');
  if (own.some((feed) => fieldOf(feed.entries.get(selfKey), 'version') !== version)) notes.push([noteKey(''), true]);
  for (const [key, note] of notes) entries.set(key, note);
  return notes.length > 0;
}

export function deleteNotes(entries: SharedEntries): void {
  for (const key of [...entries.keys()]) if (key.startsWith(noteKey.prefix)) entries.delete(key);
}

/** Returns the entries that the previous process of this node wrote under the keys of a family. */
export function formerEntries(
  { self }: SharedEntries,
  former: readonly FormerFeed[],
  { prefix }: KeyFamily,
): [EntryKey, Value][] {
  const ours = former.filter(({ author, store }) => author === self && store === 'entries');
  return ours
    .flatMap((feed) => [...feed.entries])
    .filter((entry): entry is [EntryKey, Value] => entry[0].startsWith(prefix));
}
