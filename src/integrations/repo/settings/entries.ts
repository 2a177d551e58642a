/**
 * Brings the text of a settings file to a wanted state. Our entries are recognised by what they call, not by a record,
 * so they are found after a rename or in a copy, whichever release wrote them.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Entry } from '../files.ts';
import { type Empty, type Fields, isObject, type Path, type Syntax, valueAt } from './syntax.ts';

const hookMark = /@repositories[\\/]+hook/;
const serverMark = /http:\/\/127\.0\.0\.1:\d+\/mcp\/(claude|codex|gemini|cursor)\?in=/;

/** Reports whether a text names our hook script or our server. */
export const mentionsUs = (text: string): boolean => hookMark.test(text) || serverMark.test(text);
export const isServer = ({ at }: Entry): boolean => at.at(-1) === 'quorate';
const isOurs = (value: unknown): boolean => mentionsUs(JSON.stringify(value) ?? '');
const itemsOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const namesOf = (value: unknown): readonly string[] => (isObject(value) ? Object.keys(value) : []);

/** Returns the paths of our hooks and servers. */
export function ourPaths(settings: Fields): readonly Path[] {
  const hooks = namesOf(settings['hooks']).flatMap((event) =>
    itemsOf(valueAt(settings, 'hooks', event)).flatMap((group, index): Path[] => {
      if (!hookMark.test(JSON.stringify(group))) return [];
      const handlers = itemsOf(valueAt(group, 'hooks'));
      if (handlers.every(isOurs)) return [['hooks', event, index]];
      return handlers.flatMap((one, at) => (isOurs(one) ? [['hooks', event, index, 'hooks', at]] : []));
    }),
  );
  const projects = namesOf(settings['projects']).map((name) => ['projects', name, 'mcpServers']);
  const servers = [['mcpServers'], ['mcp_servers'], ...projects].map((path) => [...path, 'quorate']);
  return [...hooks, ...servers.filter((path) => serverMark.test(JSON.stringify(valueAt(settings, ...path)) ?? ''))];
}

/** Returns where the settings have the entry. A server may have further keys, which the user or the agent has added. */
export function pathOf(settings: Fields, { at, value }: Entry): Path | undefined {
  if (at.at(-1) === '') {
    const list = at.slice(0, -1);
    const index = itemsOf(valueAt(settings, ...list)).findIndex((item) => isDeepStrictEqual(item, value));
    return index < 0 ? undefined : [...list, index];
  }
  return includes(valueAt(settings, ...at), value) ? at : undefined;
}

const includes = (found: unknown, value: unknown): boolean =>
  isObject(value)
    ? Object.entries(value).every(([name, inner]) => includes(valueAt(found, name), inner))
    : isDeepStrictEqual(found, value);

/** Returns the key of a value of the user's that is in the entry's way. */
export function obstacle(settings: Fields, entry: Entry): string | undefined {
  const { at } = entry;
  for (const [depth, name] of at.entries()) {
    const found = valueAt(settings, ...at.slice(0, depth));
    if (found === undefined) return undefined;
    if (!(name === '' ? Array.isArray(found) : isObject(found))) return at.slice(0, depth).join('.');
  }
  const found = valueAt(settings, ...at);
  return found === undefined || isOurs(found) || pathOf(settings, entry) !== undefined ? undefined : at.join('.');
}

/** What it takes to give a text back as it was. */
export interface Traces {
  readonly empties: readonly Empty[];
  /** The entries that were added, and do not name us, such as Cursor's `version`. */
  readonly extras: readonly Path[];
  /** Whether the user had no settings in the text. Those added since then may need the extras. */
  readonly wasEmpty: boolean;
}

/** Returns the paths of our entries that are not wanted. Those that `isSpared` accepts belong to other checkouts. */
export function stalePaths(settings: Fields, wanted: readonly Entry[], isSpared: (path: Path) => boolean): Path[] {
  const current = wanted.map((entry) => pathOf(settings, entry));
  return ourPaths(settings).filter((path) => !isSpared(path) && !current.some((one) => isDeepStrictEqual(one, path)));
}

/**
 * Returns the text with the wanted entries, and no others of ours. Throws unless the result, parsed again, is what the
 * same steps make of the parsed settings.
 */
export function reconciled(
  syntax: Syntax,
  before: string,
  traces: Traces,
  wanted: readonly Entry[],
  isSpared: (path: Path) => boolean,
): { readonly text: string; readonly traces: Traces } {
  let text = syntax.mend?.(before) ?? before;
  let meant = syntax.read(text);
  const [empties, extras] = [[...traces.empties], [...traces.extras]];
  const drop = (path: Path): void => {
    text = syntax.drop(text, path, empties);
    meant = changed(meant, path, undefined) as Fields;
  };
  for (const path of stalePaths(meant, wanted, isSpared).toReversed()) drop(path);
  for (const entry of wanted) {
    if (pathOf(meant, entry) !== undefined) continue;
    const { text: longer, filled } = syntax.add(text, entry.at, entry.value);
    // A root that is empty only since our old entries were dropped is not the user's.
    if (filled !== undefined && (filled.path.length > 0 || text === before)) empties.push(filled);
    if (!isOurs(entry.value)) extras.push(entry.at);
    text = longer;
    meant = changed(meant, entry.at, entry.value) as Fields;
  }
  if (wanted.length === 0 && text !== before && ourPaths(meant).length === 0) {
    const present = extras.filter((path) => valueAt(meant, ...path) !== undefined);
    const rest = present.reduce<unknown>((left, path) => changed(left, path, undefined), meant);
    if (!traces.wasEmpty || isEmpty(rest))
      for (const path of present) if (valueAt(meant, ...path) !== undefined) drop(path);
  }
  if (!isDeepStrictEqual(pruned(syntax.read(text)), pruned(meant))) {
    throw new Error('an edit would change other settings too. Does it have the same key twice?');
  }
  return { text, traces: { ...traces, empties, extras } };
}

/** Returns a copy with the value at the path set, appended or, if undefined, removed. */
function changed(outer: unknown, [name, ...rest]: Path, value: unknown): unknown {
  if (name === undefined) return value;
  if (name === '' && rest.length === 0) return [...itemsOf(outer), value];
  const inner = changed(valueAt(outer, name), rest, value);
  if (typeof name === 'number') return itemsOf(outer).toSpliced(name, 1, ...(inner === undefined ? [] : [inner]));
  const { [name]: _, ...others } = (outer ?? {}) as Fields;
  return inner === undefined ? others : { ...others, [name]: inner };
}

/** Returns the value without empty objects and lists, which mean nothing to an agent. */
function pruned(value: unknown): unknown {
  if (Array.isArray(value)) return value.length === 0 ? undefined : value.map(pruned);
  if (!isObject(value)) return value;
  const members = Object.entries(value).map(([name, inner]) => [name, pruned(inner)] as const);
  const left = members.filter(([, inner]) => inner !== undefined);
  return left.length === 0 ? undefined : Object.fromEntries(left);
}

export const isEmpty = (settings: unknown): boolean => pruned(settings) === undefined;
