/**
 * Parses path patterns and tests whether two of them can match the same path. A name such as `port:3000` is a path of
 * one segment.
 *
 * - `*` matches any characters within a segment, and `?` matches one character.
 * - `**` as a whole segment matches zero or more segments.
 * - `{a,b}` matches `a` or `b`.
 * - A path without wildcards, or with a trailing slash, also matches everything below it.
 *
 * Nothing else is special, because real file names contain brackets, and braces without a comma.
 */

/**
 * Paths or patterns in one call of a claim, after braces are expanded. More are refused with `INVALID_ARGUMENT`.
 * @limit Coordination
 */
export const maxPatterns = 64;

/** A pattern without braces. */
export interface Pattern {
  readonly segments: readonly string[];
  /**
   * The segments before the first wildcard, each followed by a slash. Two patterns can overlap only if one head is a
   * prefix of the other.
   */
  readonly head: string;
  readonly isPath: boolean;
  /** An upper bound on the cost of comparing this pattern. It grows with the length of the part after the head. */
  readonly size: number;
}

/**
 * Expands braces and parses the patterns. Returns undefined if there are more than `most` patterns, or if one is empty
 * or contains a `..` segment.
 */
export function parsePatterns(texts: readonly string[], most = maxPatterns): readonly Pattern[] | undefined {
  const open = [...texts];
  const patterns: Pattern[] = [];
  for (let text = open.pop(); text !== undefined; text = open.pop()) {
    const alternatives = alternativesOf(text);
    const pattern = alternatives.length === 0 ? parsePattern(text) : undefined;
    if (pattern !== undefined) patterns.push(pattern);
    else if (alternatives.length === 0) return undefined;
    if (open.length + alternatives.length + patterns.length > most) return undefined;
    open.push(...alternatives);
  }
  return patterns;
}

/** Returns the texts that the braces of a pattern stand for, or undefined if they are more than `maxPatterns`. */
export function expandBraces(pattern: string): readonly string[] | undefined {
  const open = [pattern];
  const texts: string[] = [];
  for (let text = open.shift(); text !== undefined; text = open.shift()) {
    const alternatives = alternativesOf(text);
    if (alternatives.length === 0) texts.push(text);
    if (open.length + alternatives.length + texts.length > maxPatterns) return undefined;
    open.unshift(...alternatives);
  }
  return texts;
}

/** Reports whether some path matches a pattern in each list. */
export const overlap = (some: readonly Pattern[], others: readonly Pattern[]): boolean =>
  some.some((one) => others.some((other) => haveCommonPath(one, other)));

function haveCommonPath(one: Pattern, other: Pattern): boolean {
  const isLonger = one.head.length > other.head.length;
  if (isLonger ? !one.head.startsWith(other.head) : !other.head.startsWith(one.head)) return false;
  if (one.isPath && other.isPath) return true;
  return haveCommon(one.segments, other.segments, '**', haveCommonText);
}

const isWild = (segment: string): boolean => segment.includes('*') || segment.includes('?');

function haveCommonText(one: string, other: string): boolean {
  if (one === other) return true;
  if (!isWild(one) && !isWild(other)) return false;
  return haveCommon([...one], [...other], '*', (a, b) => a === b || a === '?' || b === '?');
}

type Meets = (one: string, other: string) => boolean;

/**
 * Reports whether some sequence matches both lists. `any` matches any number of items, and `meets` reports whether two
 * items can match the same item.
 *
 * If both lists contain `any`, only their fixed prefixes and suffixes matter. The middle parts can always be
 * concatenated into one sequence that matches both.
 */
function haveCommon(one: readonly string[], other: readonly string[], any: string, meets: Meets): boolean {
  const shorter = Math.min(one.length, other.length);
  const areFixed = (a: string | undefined, b: string | undefined): boolean => a !== any && b !== any;
  let start = 0;
  for (; start < shorter && areFixed(one[start], other[start]); start++) {
    if (!meets(one[start] as string, other[start] as string)) return false;
  }
  let end = 0;
  for (; end < shorter - start && areFixed(one.at(-1 - end), other.at(-1 - end)); end++) {
    if (!meets(one.at(-1 - end) as string, other.at(-1 - end) as string)) return false;
  }
  const [some, others] = [one.slice(start, one.length - end), other.slice(start, other.length - end)];
  if (!some.includes(any)) return others.includes(any) ? isIn(some, others, any, meets) : some.length === others.length;
  return others.includes(any) || isIn(others, some, any, meets);
}

/**
 * Reports whether a list without `any` matches a pattern. Either the pattern begins and ends with `any`, or the list is
 * empty. Each run of items is matched at its earliest position, which leaves the most room for the next.
 */
function isIn(list: readonly string[], pattern: readonly string[], any: string, meets: Meets): boolean {
  let from = 0;
  for (let at = 0; at < pattern.length; at++) {
    if (pattern[at] === any) continue;
    const next = pattern.indexOf(any, at);
    const run = pattern.slice(at, next < 0 ? undefined : next);
    const last = list.length - run.length;
    while (from <= last && !run.every((item, n) => meets(item, list[from + n] as string))) from++;
    if (from > last) return false;
    from += run.length;
    at += run.length;
  }
  return true;
}

function parsePattern(text: string): Pattern | undefined {
  const segments = text.split('/').filter((segment) => segment !== '' && segment !== '.');
  if (segments.length === 0 || segments.includes('..')) return undefined;
  const isPath = !segments.some(isWild);
  if (isPath || text.endsWith('/')) segments.push('**');
  const wild = segments.findIndex(isWild);
  const head = segments
    .slice(0, wild)
    .map((segment) => `${segment}/`)
    .join('');
  return { segments, head, isPath, size: isPath ? 1 : 1 + segments.slice(wild).join('/').length };
}

/** Expands the first brace group that has alternatives. Returns an empty list if there is none. */
function alternativesOf(text: string): string[] {
  const open: number[][] = [];
  for (let at = 0; at < text.length; at++) {
    if (text[at] === '{') open.push([at]);
    if (text[at] === ',') open.at(-1)?.push(at);
    if (text[at] !== '}') continue;
    const places = open.pop() ?? [];
    if (places.length < 2) continue;
    const [start = 0] = places;
    const ends = [...places.slice(1), at];
    return ends.map((end, n) => text.slice(0, start) + text.slice((places[n] ?? 0) + 1, end) + text.slice(at + 1));
  }
  return [];
}
