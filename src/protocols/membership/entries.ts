/**
 * The entries of the `members` feed, and their validation. Each author writes two kinds:
 *
 * - Key `self`: its own description (`MemberInfo`), with `left: true` when it leaves.
 * - Key `accuse/<node id>`: a report that the named node does not answer.
 *
 * Entries are signed by their author, but may still be false or malformed. Parsing returns a value within the limits,
 * or undefined.
 */

import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { releaseSchema } from '../../base/reporting/release.ts';
import type { Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import type { Accusation, MemberInfo } from './membership.ts';

export const selfKey = 'self';
const accusePrefix = 'accuse/';

/** The size limits of one entry. */
export const entryLimits = {
  addresses: 16,
  addressBytes: 256,
  /** Sixteen roles of the application, and two of Quorate. */
  roles: 18,
  capacityNames: 32,
  versionLength: 64,
  unreadyChecks: 8,
  detailLength: 256,
} as const;

const label = v.pipe(v.string(), v.regex(/^[\w.-]{1,64}$/));
const address = v.pipe(v.string(), v.startsWith('/'), v.maxBytes(entryLimits.addressBytes));
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
/** Limited to the range of `Date`, because the dashboard would throw when formatting a later time. */
const time = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15));

const selfSchema = v.object({
  addresses: v.pipe(v.array(address), v.maxLength(entryLimits.addresses)),
  // A node must not use another node's id as its name.
  name: v.pipe(
    label,
    v.check((name) => !isNodeId(name)),
  ),
  zone: label,
  home: v.exactOptional(label),
  roles: v.pipe(v.array(label), v.maxLength(entryLimits.roles)),
  capacity: v.pipe(
    v.custom<Record<string, unknown>>(isPlainObject),
    v.record(label, v.pipe(v.number(), v.finite())),
    v.maxEntries(entryLimits.capacityNames),
  ),
  version: v.pipe(v.string(), v.maxLength(entryLimits.versionLength)),
  commit: v.exactOptional(label),
  release: v.exactOptional(releaseSchema),
  formats: v.exactOptional(v.object({ wire: count, state: count })),
  unready: v.exactOptional(
    v.pipe(v.array(v.pipe(v.string(), v.regex(/^[\w -]{1,32}$/))), v.maxLength(entryLimits.unreadyChecks)),
  ),
  incarnation: count,
  startedAt: time,
  left: v.optional(v.boolean(), false),
});

const accusationSchema = v.object({
  incarnation: count,
  accuserIncarnation: count,
  evidence: v.picklist(['connection-reset', 'missed-probes']),
  at: time,
  detail: v.pipe(v.string(), v.maxLength(entryLimits.detailLength)),
});

export interface SelfEntry {
  readonly info: MemberInfo;
  readonly left: boolean;
}

export interface ActiveAccusation extends Accusation {
  /**
   * The accuser's incarnation when it last confirmed the accusation. If outdated, the accuser has been accused itself
   * since.
   */
  readonly accuserIncarnation: number;
}

export function accuseKey(accused: NodeId): string {
  return accusePrefix + accused;
}

/** Returns the member that an `accuse/` key is about; undefined for every other key. */
export function accusedOfKey(key: string): NodeId | undefined {
  if (!key.startsWith(accusePrefix)) return undefined;
  const id = key.slice(accusePrefix.length);
  return isNodeId(id) ? id : undefined;
}

export function selfValue(info: MemberInfo, left: boolean): Value {
  return { ...info, left };
}

export function accusationValue(accusation: ActiveAccusation): Value {
  const { incarnation, accuserIncarnation, evidence, at, detail } = accusation;
  return { incarnation, accuserIncarnation, evidence, at, detail: detail.slice(0, entryLimits.detailLength) };
}

/**
 * Parses a `self` entry. Addresses that do not end in the author's id are dropped, so that it cannot direct dials to
 * other nodes.
 */
export function parseSelf(author: NodeId, value: Value): SelfEntry | undefined {
  const parsed = v.safeParse(selfSchema, value);
  if (!parsed.success) return undefined;
  const { left, ...info } = parsed.output;
  const addresses = info.addresses.filter((one) => one.endsWith(`/p2p/${author}`));
  return { info: { ...info, addresses }, left };
}

export function parseAccusation(accuser: NodeId, accused: NodeId, value: Value): ActiveAccusation | undefined {
  const parsed = v.safeParse(accusationSchema, value);
  return parsed.success && accuser !== accused ? { accuser, accused, ...parsed.output } : undefined;
}

export const isAddress = (value: unknown): value is string => v.is(address, value);

/** Returns the `self` entries of the other members, as stored when this node last ran. */
export function formerMembers(feeds: readonly FormerFeed[], self: NodeId): Map<NodeId, SelfEntry> {
  const members = new Map<NodeId, SelfEntry>();
  for (const { author, store, entries } of feeds) {
    const announced = store === 'members' && author !== self ? parseSelf(author, entries.get(selfKey)) : undefined;
    if (announced !== undefined && announced.info.addresses.length > 0) members.set(author, announced);
  }
  return members;
}

/** Returns the authors of former feeds that belonged to a home. */
export const formerNodesOf = (feeds: readonly FormerFeed[], home: string): NodeId[] =>
  feeds.flatMap(({ author, store, entries }) =>
    store === 'members' && parseSelf(author, entries.get(selfKey))?.info.home === home ? [author] : [],
  );
