/**
 * The merge rule of counters (docs/decisions/0128-a-counter-folds-late.md). Pure.
 *
 * Intuition: a counter is a sum of *tallies*. They lie on *sheets*, and only one `Y.Doc` at a time writes a sheet, so
 * tallies never conflict. Sheets would pile up. So at each start, a writer replaces its *checkpoint* with one of the
 * next level, which takes in its old sheets. A writer's history can fork, as when its disk is restored. Then it has two
 * checkpoints, and only the higher one counts. The other has lost nothing, because a sheet is folded on a schedule:
 * `foldAfter` levels after a checkpoint first listed it. What the lower checkpoint has folded was listed before the
 * fork, so the higher one has folded it too.
 *
 * Invariants: no add counts twice. Every add counts, unless a writer starts more than `foldAfter` times on one side of
 * a fork.
 */
import { fieldOf } from '../../../base/thrown-fields.ts';

/** For how many starts of its writer a sheet stays. It is part of the format: all writers must use the same. */
export const foldAfter = 16;

export type Tally = readonly [counter: string, amount: number];
type Listing = readonly [sheet: string, level: number];

export interface Checkpoint {
  readonly writer: string;
  readonly level: number;
  /** The sums of the sheets that were folded. */
  readonly tallies: readonly unknown[];
  /** The sheets that wait to be folded, each with the level of the checkpoint that first listed it. */
  readonly sheets: readonly unknown[];
}

/** Anyone with the right to write can put anything into a document. What has another shape is skipped. */
export const isTally = (entry: unknown): entry is Tally =>
  Array.isArray(entry) && typeof entry[0] === 'string' && Number.isSafeInteger(entry[1]);
const isListing: (entry: unknown) => entry is Listing = isTally;

export const isCheckpoint = (entry: unknown): entry is Checkpoint =>
  typeof fieldOf(entry, 'writer') === 'string' &&
  Number.isSafeInteger(fieldOf(entry, 'level')) &&
  Array.isArray(fieldOf(entry, 'tallies')) &&
  Array.isArray(fieldOf(entry, 'sheets'));

/** Returns the checkpoint that counts for each writer: the first of the highest level. All copies have one order. */
export function leadingCheckpoints(entries: readonly unknown[]): Map<string, Checkpoint> {
  const leading = new Map<string, Checkpoint>();
  for (const checkpoint of entries.filter(isCheckpoint)) {
    if (checkpoint.level > (leading.get(checkpoint.writer)?.level ?? 0)) leading.set(checkpoint.writer, checkpoint);
  }
  return leading;
}

/** Returns a writer's next checkpoint, and the ids of the sheets that it has folded. `sheets` are all of that writer. */
export function nextCheckpoint(
  writer: string,
  last: Checkpoint | undefined,
  sheets: ReadonlyMap<string, readonly unknown[]>,
): { readonly checkpoint: Checkpoint; readonly folded: ReadonlySet<string> } {
  const level = (last?.level ?? 0) + 1;
  const listed = new Map(last?.sheets.filter(isListing));
  for (const id of sheets.keys()) if (!listed.has(id)) listed.set(id, level);
  const folded = new Set([...listed].filter(([, since]) => level - since >= foldAfter).map(([id]) => id));
  const entries = [last?.tallies ?? [], ...[...folded].map((id) => sheets.get(id) ?? [])].flat();
  const waiting = [...listed].filter(([id]) => !folded.has(id));
  return { checkpoint: { writer, level, tallies: summed(entries.filter(isTally)), sheets: waiting }, folded };
}

/** Returns one tally for each counter, or more where their sum would not be exact. */
function summed(tallies: readonly Tally[]): Tally[] {
  const sums = new Map<string, number>();
  const full: Tally[] = [];
  for (const [counter, amount] of tallies) {
    const sum = (sums.get(counter) ?? 0) + amount;
    if (Number.isSafeInteger(sum)) sums.set(counter, sum);
    else full.push([counter, amount]);
  }
  return [...sums, ...full];
}
