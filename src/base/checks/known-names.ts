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
