/** Releases before 40d65591 wrote no report of the supervisor. Their members and kinds show which nodes outlived one. */
import { isKindKey } from '../agents/shared/hosts/entries.ts';
import { entriesOf, joined, keptIn, type LastRun, membersIn } from '../agents/supervised/resumption/last-run.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { FormerFeed } from '../crdt/feeds/feed-file.ts';
import { accuseKey } from '../protocols/membership/entries.ts';

/** Infers how the last run of `node` ended, from a disk without its report. An empty disk is that of a new node. */
export function inferLastRun(node: NodeId, feeds: readonly FormerFeed[]): LastRun {
  const members = membersIn(feeds);
  const own = members.find(({ id }) => id === node);
  const accused = entriesOf(feeds, node, 'members');
  const survivors = members.filter(
    ({ id, left }) => !left && !accused.has(accuseKey(id)) && entriesOf(feeds, id, 'entries').keys().some(isKindKey),
  );
  const awaits = own?.left === true ? keptIn(feeds, new Set(survivors.map(({ id }) => id))) : [];
  return { awaits: joined([], awaits), isNew: own === undefined, hasCrashed: own?.left === false };
}
