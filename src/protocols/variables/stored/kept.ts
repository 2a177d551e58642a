/**
 * A contribution outlives its node: it counts until the next `set` or `withdraw` on any node. So a stop changes no value,
 * and a node that is gone for good does not weigh on later ones. Pure.
 *
 * The *kept* entries are those that counted after the latest such change. Of two such lists, the later one wins.
 */

import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Value } from '../../../base/value.ts';
import { keyPart } from '../../sharing/entry-keys.ts';
import { node } from '../../store/declare.ts';
import type { Agreed } from '../agreed/agreements.ts';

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

const entriesSchema = v.array(v.tuple([node, v.custom<Value>(() => true)]));

/** Any member can write the map, so a malformed list counts as empty. */
export function readKept(agreed: Agreed | undefined): Kept {
  const parsed = v.safeParse(entriesSchema, agreed?.value);
  return agreed !== undefined && parsed.success ? { at: agreed.at, entries: parsed.output } : nothingKept;
}

/** Returns 0 for a malformed entry. */
export function stampOf(entry: Value): number {
  const stamp = fieldOf(entry, 't');
  return typeof stamp === 'number' && Number.isSafeInteger(stamp) ? stamp : 0;
}

/** Adds to the entries of the live nodes those of the others that still count. */
export function withKept(live: readonly NodeEntry[], kept: Kept): Kept {
  const at = live.reduce((latest, [, entry]) => Math.max(latest, stampOf(entry)), kept.at);
  const entries = [...new Map(at > kept.at ? live : [...kept.entries, ...live])];
  return { at, entries: entries.sort(([a], [b]) => (a < b ? -1 : 1)) };
}
