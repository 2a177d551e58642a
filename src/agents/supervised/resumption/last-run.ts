/**
 * Decides whether a node that starts has the latest saved states, or must wait for other nodes. Pure.
 *
 * Intuition: a node that stops cleanly notes which nodes outlive it, because they may save later. Those note the same
 * when they stop. So the notes lead to the nodes that stopped last, and those have the latest states. This is how
 * Skeen (1985) determines the last process to fail.
 *
 * Invariant: a node becomes current only through a node that is current, or when every node that the notes lead to has
 * published what its disk holds. So no agent goes on from an older state than one that a stopped node has saved.
 */
import { createHash } from 'node:crypto';
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { directOnes } from '../../../base/identity/relayed-address.ts';
import type { Value } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { parseSelf, selfKey } from '../../../protocols/membership/entries.ts';
import type { MemberInfo } from '../../../protocols/membership/membership.ts';
import { reportKey } from '../../shared/hosts/entries.ts';

/** The most nodes that a report names. It keeps the entry small. */
export const maxAwaited = 100;

const label = v.optional(v.pipe(v.string(), v.maxLength(64)));
const survivorSchema = v.object({
  id: v.custom<NodeId>(isNodeId),
  /** Absent if another node had the same name. */
  name: label,
  /** A digest of the node's addresses. */
  place: label,
});
const reportSchema = v.object({
  /**
   * - `starting`: the node has not yet published what its disk holds.
   * - `waiting`: it has, but another node may hold later states.
   * - `current`: it has the latest states, and supervises agents.
   * - `stopping`: it is current, and is giving up its agents.
   * - `stopped`: it saves nothing any more.
   */
  phase: v.picklist(['starting', 'waiting', 'current', 'stopping', 'stopped']),
  /** The nodes that outlived this node's last run. */
  awaits: v.pipe(v.array(survivorSchema), v.maxLength(maxAwaited)),
  /** The node began with an empty disk, and has never been current. */
  isNew: v.boolean(),
  /** The node is new, and most addresses of its bootstrap list have not answered. */
  isSeeking: v.boolean(),
  /** The node has a disk, so it can come back. */
  isKept: v.boolean(),
  isHybrid: v.boolean(),
});

/** A node that outlived another one. A new node with its name or its addresses has replaced it. */
export type Survivor = v.InferOutput<typeof survivorSchema>;
export type Report = v.InferOutput<typeof reportSchema>;
/** What a node knows from its last run. */
export type LastRun = Pick<Report, 'awaits' | 'isNew'> & { readonly hasCrashed: boolean };

/** Another node whose disk this node can read. */
export interface StoppedNode {
  readonly id: NodeId;
  readonly feeds: readonly FormerFeed[];
  /** That node stopped after this one did. */
  readonly isLater: boolean;
}

export function readReport(value: Value): Report | undefined {
  const parsed = v.safeParse(reportSchema, value);
  return parsed.success ? parsed.output : undefined;
}

type Described = Pick<MemberInfo, 'name' | 'addresses'> & { readonly id: NodeId };

/** Describes a member so that its replacement can be recognised. `all` are the members at that time. */
export function survivorOf({ id, name, addresses }: Described, all: readonly Described[]): Survivor {
  const where = directOnes(addresses).map((address) => address.replace(/\/p2p\/[^/]+$/, ''));
  const place = createHash('sha256').update(where.toSorted().join()).digest('hex').slice(0, 16);
  const isUnique = all.every((other) => other.id === id || other.name !== name);
  return { id, ...(isUnique && { name }), ...(where.length > 0 && { place }) };
}

export const replaces = (fresh: Survivor, { name, place }: Survivor): boolean =>
  (name !== undefined && name === fresh.name) || (place !== undefined && place === fresh.place);

/** Returns the entries of an author's last run that a disk holds. */
export function entriesOf(
  feeds: readonly FormerFeed[],
  author: NodeId,
  store: FormerFeed['store'],
): FormerFeed['entries'] {
  const own = feeds.filter((feed) => feed.author === author);
  const epoch = Math.max(...own.map((feed) => feed.epoch));
  return own.findLast((feed) => feed.epoch === epoch && feed.store === store)?.entries ?? new Map();
}

export function membersIn(feeds: readonly FormerFeed[]): readonly (Described & { readonly left: boolean })[] {
  return [...new Set(feeds.map(({ author }) => author))].flatMap((id) => {
    const said = parseSelf(id, entriesOf(feeds, id, 'members').get(selfKey));
    return said === undefined ? [] : [{ id, left: said.left, ...said.info }];
  });
}

/** Describes those of these nodes that can come back, from the feeds on a disk. */
export function keptIn(feeds: readonly FormerFeed[], nodes: ReadonlySet<NodeId>): readonly Survivor[] {
  const members = nodes.size === 0 ? [] : membersIn(feeds);
  const isKept = (id: NodeId): boolean => readReport(entriesOf(feeds, id, 'entries').get(reportKey))?.isKept !== false;
  return members.filter(({ id }) => nodes.has(id) && isKept(id)).map((member) => survivorOf(member, members));
}

/** Reads how the last run of `node` ended, from the feeds on its disk. Returns undefined if they have no report. */
export function lastRunOf(node: NodeId, feeds: readonly FormerFeed[]): LastRun | undefined {
  const report = readReport(entriesOf(feeds, node, 'entries').get(reportKey));
  if (report === undefined) return undefined;
  const { phase, awaits, isNew } = report;
  return { awaits, isNew, hasCrashed: phase === 'current' || phase === 'stopping' };
}

/** Returns both lists as one that fits into a report. */
export const joined = (awaits: readonly Survivor[], more: readonly Survivor[]): Survivor[] =>
  [...new Map([...awaits, ...more].map((node) => [node.id, node])).values()].slice(0, maxAwaited);

/**
 * Follows the notes from `first`, and returns the nodes that are not back.
 * `awaitsOf` returns the notes of a node that is back, and undefined for any other.
 */
export function missingOf(
  self: NodeId,
  first: readonly Survivor[],
  awaitsOf: (node: Survivor) => readonly Survivor[] | undefined,
): readonly Survivor[] {
  const reached = new Map(first.map((node) => [node.id, node]));
  const missing: Survivor[] = [];
  for (const node of reached.values()) {
    const awaits = node.id === self ? [] : awaitsOf(node);
    if (awaits === undefined) missing.push(node);
    for (const next of awaits ?? []) if (!reached.has(next.id)) reached.set(next.id, next);
  }
  return missing;
}
