/** The snapshot of the coordination machine: the state that is in memory, and the root of the rows. */

import * as v from 'valibot';
import { decodeValue } from '../../../base/encoding/codec.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { requireReadable } from './formats.ts';
import { historySchema } from './quota.ts';
import { recentSharesSchema } from './recent-shares.ts';
import { knownNode } from './shapes.ts';

const count = v.number();
const schema = v.strictObject({
  format: count,
  time: count,
  /** The next three fields are missing until the date is corrected. */
  dateOffset: v.optional(count),
  peakOffset: v.optional(count),
  setBack: v.optional(v.strictTuple([count, count])),
  token: count,
  revision: count,
  deadlines: v.array(v.strictTuple([count, v.string(), v.string()])),
  weights: v.array(v.strictTuple([v.string(), count, count, count])),
  reducers: v.array(v.strictTuple([v.string(), v.unknown()])),
  /** Missing while there are no rows. */
  root: v.optional(v.string()),
  totals: v.optional(
    v.strictObject({
      bytes: count,
      nodes: count,
      lastAccount: count,
      quota: count,
      forgotten: count,
      forgottenAt: count,
      keyForgottenAt: v.exactOptional(count),
      refusedAt: count,
      refusedWith: count,
      history: v.exactOptional(historySchema),
      announced: count,
      recent: v.array(v.strictTuple([count, knownNode, v.string(), v.string(), count, count])),
    }),
  ),
  /** Missing while the rows of all subjects are up to date. */
  recentShares: v.optional(recentSharesSchema),
});
export type MachineSnapshot = v.InferOutput<typeof schema>;

function decoded(snapshot: Uint8Array): unknown {
  const found = decodeValue(snapshot);
  if (!found.ok) throw new Error(`This is not a snapshot of the coordination machine: ${found.reason}`);
  return found.value;
}

export function readSnapshot(snapshot: Uint8Array): MachineSnapshot {
  const value = decoded(snapshot);
  requireReadable(v.parse(v.object({ format: v.optional(count) }), value).format);
  return v.parse(schema, value);
}

/** Returns the root of the rows that belong to a snapshot of any format, if it has rows. It decodes the snapshot. */
export const rowsRootOf = (snapshot: Uint8Array): Hash | undefined =>
  v.parse(v.object({ root: schema.entries.root }), decoded(snapshot)).root;
