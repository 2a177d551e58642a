/** TOML. The parser gives the positions for each edit. */

import { type AST, ParseError, parseTOML } from 'toml-eslint-parser';
import { withoutDoubledTables } from '../../../migrate/repo-settings.ts';
import {
  type Fields,
  isObject,
  lineEndOf,
  type Path,
  type Range,
  type Syntax,
  spliced,
  withoutItem,
} from './syntax.ts';

function programOf(text: string): AST.TOMLProgram {
  try {
    return parseTOML(text, { tomlVersion: '1.1' });
  } catch (cause) {
    if (!(cause instanceof ParseError)) throw cause;
    const where = `line ${cause.lineNumber}, column ${cause.column + 1}`;
    throw new Error(`it is not valid TOML (${where}: ${cause.message})`, { cause });
  }
}

type Definition = AST.TOMLTable | AST.TOMLKeyValue;

/** Yields each table and each key with its full path, in the order of the text. */
function* definitions(body: readonly Definition[], outer: Path = []): Generator<readonly [Path, Definition]> {
  for (const node of body) {
    const names = node.key.keys.map((key) => (key.type === 'TOMLBare' ? key.name : key.value));
    const path = node.type === 'TOMLTable' ? node.resolvedKey : [...outer, ...names];
    yield [path, node];
    if (node.type === 'TOMLTable') yield* definitions(node.body, path);
    else if (node.value.type === 'TOMLInlineTable') yield* definitions(node.value.body, path);
  }
}

/** The parser's own conversion is not used, because a key `__proto__` makes it change `Object.prototype`. */
function tableOf(body: readonly Definition[]): Fields {
  const root: Record<string, unknown> = Object.create(null);
  for (const [path, node] of definitions(body)) {
    const outer = path.slice(0, -1).reduce((table, name, depth) => {
      table[name] ??= typeof path[depth + 1] === 'number' ? [] : Object.create(null);
      return table[name] as Record<string, unknown>;
    }, root);
    const isTable = node.type === 'TOMLTable' || node.value.type === 'TOMLInlineTable';
    outer[path.at(-1) as string] ??= isTable ? Object.create(null) : contentOf(node.value);
  }
  return root;
}

function contentOf(node: AST.TOMLContentNode): unknown {
  if (node.type === 'TOMLInlineTable') return tableOf(node.body);
  return node.type === 'TOMLArray' ? node.elements.map(contentOf) : node.value;
}

const startsWith = (path: Path, start: Path): boolean => start.every((name, depth) => path[depth] === name);
const keyOf = (name: string): string => (/^[\w-]+$/.test(name) ? name : JSON.stringify(name));
const pairsOf = (table: Fields): string[] =>
  Object.entries(table).map(([name, value]) => `${keyOf(name)} = ${written(value)}`);
const written = (value: unknown): string =>
  isObject(value) ? `{ ${pairsOf(value).join(', ')} }` : JSON.stringify(value);

/** Removes a range, and its line unless that has a comment. */
function withoutLine(text: string, [from, to]: Range): string {
  const [rest] = /^[ \t]*(\r?\n|$)/.exec(text.slice(to)) ?? [];
  if (rest === undefined) return spliced(text, [from, to]);
  const start = text.slice(0, from).lastIndexOf('\n') + 1;
  const left = spliced(text, [start, to + rest.length]);
  return rest.endsWith('\n') ? left : left.replace(/\r?\n$/, '');
}

export const toml: Syntax = {
  mend: withoutDoubledTables,

  read: (text) => structuredClone(tableOf(programOf(text).body[0].body)),

  /** The value must be a table. */
  add(text, path, value) {
    const around = [...definitions(programOf(text).body[0].body)].findLast(
      ([at, node]) => node.type === 'TOMLKeyValue' && startsWith(path, at),
    );
    if (around?.[1].type === 'TOMLKeyValue' && around[1].value.type === 'TOMLInlineTable') {
      // An inline table cannot be extended from outside.
      const { body, range } = around[1].value;
      const at = body.at(-1)?.range[1] ?? range[0] + 1;
      const key = path.slice(around[0].length).map(keyOf).join('.');
      return { text: spliced(text, [at, at], `${body.length > 0 ? ',' : ''} ${key} = ${written(value)}`) };
    }
    const end = lineEndOf(text);
    const table = [`[${path.map(keyOf).join('.')}]`, ...pairsOf(value as Fields)].join(end);
    return { text: text === '' || text.endsWith('\n') ? text + table + end : text + end + table };
  },

  drop(text, path, kept) {
    const { body, tokens } = programOf(text);
    const [, node] = [...definitions(body[0].body)].findLast(([at]) => startsWith(at, path)) ?? [];
    if (node === undefined) return text;
    if (node.parent.type !== 'TOMLInlineTable') return toml.drop(withoutLine(text, node.range), path, kept);
    const before = tokens.findLast(({ range }) => range[1] <= node.range[0]) as AST.Token;
    const after = tokens.find(({ range }) => range[0] >= node.range[1]) as AST.Token;
    return toml.drop(withoutItem(text, node.range, before.range[0], after.range[0]), path, kept);
  },
};
