/** The snapshot of the coordination machine: the state that is in memory, and the root of the rows. */
import * as v from 'valibot';
import { decodeValue } from '../../../base/encoding/codec.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { knownNode } from './shapes.ts';

/**
 * A released format is frozen: the same commands must lead to the same answers and snapshots (`stored-rows.test.ts`).
 * A group moves to a newer one when all its validators have declared it (`format-machine.ts`).
 */
export const newestFormat = 7;
/** The first format with rows. */
export const rowsFormat = 6;
/** The last format without rows. It only adds optional fields to format 4. */
export const memoryFormat = 5;
const readFormats = [4, memoryFormat, rowsFormat, newestFormat];

/** Thrown by `restore`. The owner of the machine then starts again with one that has these rules (`migrate/load.ts`). */
export class RulesNotLoadedError extends Error {
  override readonly name = 'RulesNotLoadedError';
  readonly format: number;

  constructor(format: number) {
    super(`The agreed state is in format ${format}, whose rules are not loaded.`);
    this.format = format;
  }
}

const count = v.number();
const schema = v.strictObject({
  format: count,
  time: count,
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
      refusedAt: count,
      refusedWith: count,
      announced: count,
      recent: v.array(v.strictTuple([count, knownNode, v.string(), v.string(), count, count])),
    }),
  ),
});
export type MachineSnapshot = v.InferOutput<typeof schema>;

function decoded(snapshot: Uint8Array): unknown {
  const found = decodeValue(snapshot);
  if (!found.ok) throw new Error(`This is not a snapshot of the coordination machine: ${found.reason}`);
  return found.value;
}

export function readSnapshot(snapshot: Uint8Array): MachineSnapshot {
  const value = decoded(snapshot);
  const { format } = v.parse(v.object({ format: v.optional(count, 1) }), value);
  if (format === 1) throw new RulesNotLoadedError(format);
  if (!readFormats.includes(format)) {
    throw new Error(
      `Another version of Quorate wrote the agreed state in format ${format}, and this one reads formats 1 and 4 to ${newestFormat}. Run that version, or see "Upgrading" in CHANGELOG.md.`,
    );
  }
  return v.parse(schema, value);
}

/** Returns the root of the rows that belong to a snapshot of any format, if it has rows. It decodes the snapshot. */
export const rowsRootOf = (snapshot: Uint8Array): Hash | undefined =>
  v.parse(v.object({ root: schema.entries.root }), decoded(snapshot)).root;
