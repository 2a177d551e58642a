/** Detects unknown option names, and suggests the name that was probably intended. */
import { QuorateError } from '../errors.ts';

/** Lists every option of a type by name. A missing name is a compile error. */
export type OptionNames<Options> = { readonly [Name in keyof Options]-?: true };

/**
 * Throws `INVALID_ARGUMENT` if `options` is not an object or has options that `taker` does not accept. `data.fields`
 * lists each of them.
 *
 * This checks only the names, so it is cheap enough for `call`, `query` and `tryAcquire`. Elsewhere use `checkCall`,
 * which calls this function and then validates the values.
 *
 * @example
 * refuseUnknown('lock', { leaseMS: 5_000 }, { leaseMs: true });
 * // lock has no option 'leaseMS' (Did you mean 'leaseMs'?).
 */
export function refuseUnknown(taker: string, options: object | undefined, known: Readonly<Record<string, true>>): void {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null) {
    const names = Object.keys(known).join(', ');
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `The options of ${taker} are an object with any of ${names}; not ${String(options)}.`,
      { fields: { options: 'must be an object' } },
    );
  }
  // Inherited properties are ignored, so that an AbortController can be passed in place of `{ signal }`.
  for (const name in options) {
    if (known[name] !== true && Object.hasOwn(options, name)) throw unknownOptions(taker, options, known);
  }
}

function unknownOptions(taker: string, options: object, known: Readonly<Record<string, true>>): QuorateError {
  const names = Object.keys(known);
  const unknown = Object.keys(options).filter((name) => known[name] !== true);
  const list = unknown.map((name) => `'${name}'${didYouMean(name, names)}`).join(', ');
  const fields = Object.fromEntries(unknown.map((name) => [name, `is not an option${didYouMean(name, names)}`]));
  return new QuorateError('INVALID_ARGUMENT', `${taker} has no option ${list}. It has ${names.join(', ')}.`, {
    fields,
  });
}

/** Returns a hint such as ` (Did you mean 'bootstrap'?)`, or an empty string if no known name is similar. */
export function didYouMean(typed: string, known: readonly string[]): string {
  const meant = nearest(typed, known);
  return meant === undefined ? '' : ` (Did you mean '${meant}'?)`;
}

/** Longer names are unlikely to be typos, and would be slow to compare. */
const maxLength = 40;

function nearest(typed: string, known: readonly string[]): string | undefined {
  if (typed.length > maxLength) return undefined;
  let best: string | undefined;
  let least = Number.POSITIVE_INFINITY;
  for (const name of known) {
    const edits = distance(plain(typed), plain(name));
    if (edits < least && edits <= Math.max(typed.length, name.length) / 3) {
      least = edits;
      best = name;
    }
  }
  return best;
}

/** Normalizes a name, so that `data-dir`, `data_dir` and `DataDir` all match `dataDir`. */
const plain = (name: string): string => name.replace(/[-_]/g, '').toLowerCase();

/** Returns the Damerau–Levenshtein distance: the number of insertions, deletions, substitutions and adjacent swaps. */
function distance(a: string, b: string): number {
  let before: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = (last[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1);
      let edits = Math.min(replaced, (last[j] as number) + 1, (row[j - 1] as number) + 1);
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) {
        edits = Math.min(edits, (before[j - 2] as number) + 1);
      }
      row.push(edits);
    }
    before = last;
    last = row;
  }
  return last[b.length] as number;
}
