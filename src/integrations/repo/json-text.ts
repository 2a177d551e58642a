/** Adds values to a user's JSON text and removes them again, preserving every other byte. */
import { isDeepStrictEqual } from 'node:util';

/** An added item, as it appears in the text. */
export interface Added {
  /** The path of the object or list that contains the item. */
  readonly path: readonly string[];
  readonly text: string;
  /** The original whitespace between the brackets, if the container was empty. */
  readonly gap?: string;
}

/** Matches a JSON token: a string, a literal, a bracket, a colon or a comma. */
const token = /"(?:[^"\\]|\\.)*"|[{}[\]:,]|[^\s"{}[\]:,]+/g;

interface Item {
  readonly from: number;
  readonly to: number;
}

interface Place {
  readonly start: number;
  readonly end: number;
  readonly isList: boolean;
  /** The ranges of the items, without surrounding whitespace. */
  readonly items: readonly Item[];
}

/** Returns the range between the brackets of the object or list at `path`. */
function placeIn(text: string, path: readonly string[]): Place | undefined {
  const trail: string[] = [];
  const open: { start: number; from: number; to: number; items: Item[] }[] = [];
  let key = '';
  let last = '';
  for (const { 0: word, index } of text.matchAll(token)) {
    const to = index + word.length;
    const isClosing = word === '}' || word === ']';
    const inside = open.at(-1);
    if (inside !== undefined && (isClosing || word === ',')) {
      if (inside.to > 0) inside.items.push({ from: inside.from, to: inside.to });
      inside.to = 0;
    } else if (inside !== undefined) {
      if (inside.to === 0) inside.from = index;
      inside.to = to;
    }
    if (word === ':') key = JSON.parse(last) as string;
    if (word === '{' || word === '[') {
      trail.push(key);
      open.push({ start: to, from: 0, to: 0, items: [] });
    }
    if (isClosing) {
      const { start, items } = open.pop() as (typeof open)[number];
      const isMeant = trail.length === path.length + 1 && path.every((name, depth) => trail[depth + 1] === name);
      if (isMeant) return { start, end: index, isList: word === ']', items };
      trail.pop();
      const outer = open.at(-1);
      if (outer !== undefined) outer.to = to;
    }
    if (word !== ':') key = '';
    last = word;
  }
  return undefined;
}

/** Appends a value to a list, or adds it as an object member, at `path`. Creates any missing containers. */
export function withValue(
  text: string,
  path: readonly string[],
  value: unknown,
): { readonly text: string; readonly added: readonly Added[] } {
  const depth = path.findLastIndex((_, index) => placeIn(text, path.slice(0, index)) !== undefined);
  const { start, end, items } = placeIn(text, path.slice(0, depth)) as Place;
  const at = items.at(-1)?.to;
  const indent = /^[ \t]+(?=")/m.exec(text)?.[0] ?? '  ';
  const outer = `\n${indent.repeat(depth)}`;
  const name = path[depth] as string;
  const isWhole = depth === path.length - 1;
  const next = path[depth + 1] === '' ? '[]' : '{}';
  const written = isWhole ? JSON.stringify(value, undefined, indent).replaceAll('\n', outer + indent) : next;
  const item = name === '' ? written : `${JSON.stringify(name)}: ${written}`;
  const now =
    at === undefined
      ? `${text.slice(0, start)}${outer}${indent}${item}${outer}${text.slice(end)}`
      : `${text.slice(0, at)},${outer}${indent}${item}${text.slice(at)}`;
  const added = {
    path: path.slice(0, depth),
    text: item,
    ...(at === undefined ? { gap: text.slice(start, end) } : {}),
  };
  if (isWhole) return { text: now, added: [added] };
  const rest = withValue(now, path, value);
  return { text: rest.text, added: [added, ...rest.added] };
}

/** Removes the added items in reverse order, even if the file was reformatted. Keeps items that were modified. */
export function withoutAdded(text: string, added: readonly Added[]): string {
  return added.reduceRight((left, { path, text: item, gap = '' }) => {
    const place = placeIn(left, path);
    if (place === undefined) return left;
    const { start, end, isList, items } = place;
    const parsed = (one: string): unknown => JSON.parse(isList ? `[${one}]` : `{${one}}`);
    const at = items.findLastIndex(({ from, to }) => isDeepStrictEqual(parsed(left.slice(from, to)), parsed(item)));
    const found = items[at];
    if (found === undefined) return left;
    const before = items[at - 1];
    const after = items[at + 1];
    if (before !== undefined) return left.slice(0, before.to) + left.slice(found.to);
    return (
      left.slice(0, start) +
      (after === undefined ? gap + left.slice(end) : left.slice(start, found.from) + left.slice(after.from))
    );
  }, text);
}
