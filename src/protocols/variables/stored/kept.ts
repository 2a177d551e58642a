/**
 * A contribution outlives its node: it counts until the next `set` or `withdraw` on any node. So a stop changes no value,
 * and a node that is gone for good does not weigh on later ones. Pure.
 *
 * The *kept* entries are those that counted after the latest such change. Of two such lists, the later one wins, and
 * equally late ones are united.
 */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Value } from '../../../base/value.ts';
import { keyPart } from '../../sharing/entry-keys.ts';
import { node } from '../../store/declare.ts';

export const keptPrefix = '\tkept/';
/** The key among the agreements. Without a zone, it is also the prefix of the variable's keys in all zones. */
export const keptKeyOf = (variable: string, zone = ''): string => `${keptPrefix}${keyPart(variable)}/${keyPart(zone)}`;

export type NodeEntry = readonly [node: NodeId, entry: Value];

export interface Kept {
  /** The stamp of the latest entry. */
  readonly at: number;
  /** Ordered by node id. */
  readonly entries: readonly NodeEntry[];
}

export const nothingKept: Kept = { at: 0, entries: [] };

const keptSchema = v.object({
  at: v.pipe(v.number(), v.safeInteger()),
  value: v.array(v.tuple([node, v.custom<Value>((entry) => entry !== undefined)])),
});

/** Reads an agreement, or an entry of a feed. Any member can write those, so a malformed one counts as empty. */
export function readKept(given: unknown): Kept {
  const parsed = v.safeParse(keptSchema, given);
  return parsed.success ? { at: parsed.output.at, entries: parsed.output.value } : nothingKept;
}

/** Returns 0 for a malformed entry. */
export function stampOf(entry: Value): number {
  const stamp = fieldOf(entry, 't');
  return typeof stamp === 'number' && Number.isSafeInteger(stamp) ? stamp : 0;
}

/** The result does not depend on the order of the lists. */
export function unite(lists: readonly Kept[]): Kept {
  const at = Math.max(0, ...lists.map((list) => list.at));
  const entries = new Map<NodeId, Value>();
  for (const [node, entry] of lists.flatMap((list) => (list.at === at ? list.entries : []))) {
    const known = entries.get(node);
    if (known === undefined || (known !== entry && compare(entry, known) > 0)) entries.set(node, entry);
  }
  return { at, entries: [...entries] };
}

/** A report changes an entry without its stamp. */
const compare = (a: Value, b: Value): number =>
  stampOf(a) - stampOf(b) || Buffer.compare(encodeValue(a), encodeValue(b));

/** Adds to the entries of the live nodes those of the others that still count. */
export function withKept(live: readonly NodeEntry[], kept: Kept): Kept {
  const at = live.reduce((latest, [, entry]) => Math.max(latest, stampOf(entry)), kept.at);
  const entries = [...new Map(at > kept.at ? live : [...kept.entries, ...live])];
  return { at, entries: entries.sort(([a], [b]) => (a < b ? -1 : 1)) };
}
