/** Computes the expected result in one process, without the mesh, batches or merging. */
import type { Corpus } from './corpus.ts';
import { type RankedHit, rank, stopWords, type TermCounts, TermIndex } from './term-index.ts';

export class SingleProcessIndex {
  readonly #index = new TermIndex();
  readonly counts: TermCounts;

  constructor(corpus: Corpus) {
    for (const file of corpus.files) this.#index.add(file);
    this.counts = this.#index.counts();
  }

  search(terms: readonly string[]): RankedHit[] {
    const frequencies = terms.map((term) => this.#index.documentFrequency(term));
    return rank(this.#index.search(terms), frequencies, this.counts);
  }
}

/** Reports whether both rankings list the same files in the same order. Allows for rounding errors in the scores. */
export function sameRanking(a: readonly RankedHit[], b: readonly RankedHit[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ path, score }, i) => path === b[i]?.path && Math.abs(score - (b[i]?.score ?? 0)) < 1e-9)
  );
}

/** Matches two-word noun phrases after an article, such as "a rate limit" or "the command line of". */
const namedThings =
  /\b(?:an?|the) (\p{L}{4,} \p{L}{4,})(?=[.,:;)]|$| (?:and|as|at|by|for|has|in|is|of|on|or|to|with)\b)/gmu;
const anyTwoWords = /(\p{L}{4,} \p{L}{4,})/gu;

/** Returns the phrases that match `pattern`, most frequent first. */
function phrasesIn({ files }: Corpus, pattern: RegExp): (readonly string[])[] {
  const counts = new Map<string, number>();
  for (const { text } of files) {
    for (const [, phrase = ''] of text.toLowerCase().matchAll(pattern))
      counts.set(phrase, (counts.get(phrase) ?? 0) + 1);
  }
  return [...counts]
    .sort(([a, timesA], [b, timesB]) => timesB - timesA || (a < b ? -1 : 1))
    .map(([phrase]) => [...new Set(phrase.split(' '))])
    .filter((terms) => !terms.some((term) => stopWords.has(term)));
}

/**
 * Chooses realistic searches for the folder: two frequent phrases and, if possible, one that occurs only in
 * `lostPaths`. Those are the files whose index was lost in the kill.
 */
export function chooseSearches(
  corpus: Corpus,
  single: SingleProcessIndex,
  lostPaths: ReadonlySet<string>,
): { readonly terms: readonly string[]; readonly wasLost: boolean }[] {
  const most = Math.max(3, corpus.files.length / 2);
  const isTelling = (terms: readonly string[]): boolean => {
    const { length } = single.search(terms);
    return length > 0 && length <= most;
  };
  const named = phrasesIn(corpus, namedThings).filter(isTelling);
  const phrases = named.length >= 2 ? named : phrasesIn(corpus, anyTwoWords).filter(isTelling);
  const lost = phrases.find((terms) => single.search(terms).every(({ path }) => lostPaths.has(path)));
  const usual = phrases.filter((terms) => terms !== lost).slice(0, 2);
  return [
    ...usual.map((terms) => ({ terms, wasLost: false })),
    ...(lost === undefined ? [] : [{ terms: lost, wasLost: true }]),
  ];
}
