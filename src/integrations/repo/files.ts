/**
 * Adds entries to the settings files of coding agents, and removes them again. Files are replaced atomically, so a
 * crash never leaves one half written.
 */
import { isUtf8 } from 'node:buffer';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { type Added, withoutAdded, withValue } from './json-text.ts';

/** An entry that a file should contain. */
export interface Entry {
  readonly file: string;
  /**
   * The entry's path in a JSON file. A final '' appends to a list. If absent, `value` is text to append to the file.
   */
  readonly at?: readonly string[];
  readonly value: unknown;
  /** Keeps the file's permissions. Otherwise the file is made private to the user. */
  readonly isPublic?: true;
}

/** A record of the changes to one file. */
export interface Edit {
  readonly file: string;
  readonly isNew: boolean;
  /** The file's original mode. */
  readonly mode: number;
  /** The outermost folder that was created for the file. */
  readonly folder?: string;
  readonly added: readonly (Added | string)[];
}

/**
 * Adds the missing entries to the file. Calls `save` with the edit before changing the file. Throws `INVALID_ARGUMENT`
 * if the file is not valid UTF-8, or is a JSON file that does not contain an object.
 */
export function addTo(file: string, entries: readonly Entry[], save: (edit: Edit) => void): void {
  const missing = entries.filter((entry) => !has(entry));
  if (missing.length === 0) return;
  const isNew = !existsSync(file);
  let text = isNew ? emptyFor(entries) : read(file);
  const added: (Added | string)[] = [];
  for (const { at, value } of missing) {
    if (at === undefined) {
      const line = `${text === '' || text.endsWith('\n') ? '' : '\n'}${value}`;
      added.push(line);
      text += line;
    } else {
      const next = withValue(text, at, value);
      added.push(...next.added);
      text = next.text;
    }
  }
  const folder = mkdirSync(dirname(file), { recursive: true });
  const mode = isNew ? 0o600 : statSync(file).mode;
  save({ file, isNew, added, mode, ...(folder && { folder }) });
  replace(file, text, missing.some(({ isPublic }) => isPublic) ? mode : mode & ~0o077);
}

/** Reports whether the file contains the entry. Throws `INVALID_ARGUMENT` like `addTo`. */
export const has = (entry: Entry): boolean => standing(entry) === 'this';

/** Returns what the file contains at the entry's position. Throws `INVALID_ARGUMENT` like `addTo`. */
export function standing({ file, at, value }: Entry): 'nothing' | 'this' | 'something else' {
  if (!existsSync(file)) return 'nothing';
  const text = read(file);
  if (at === undefined) return text.includes(String(value)) ? 'this' : 'nothing';
  let found: unknown = parse(file, text);
  for (const name of at) {
    if (found === undefined) return 'nothing';
    if (name === '' && Array.isArray(found)) {
      return found.some((item) => isDeepStrictEqual(item, value)) ? 'this' : 'nothing';
    }
    if (name === '' || !isObject(found)) return 'something else';
    found = Object.hasOwn(found, name) ? found[name] : undefined;
  }
  if (found === undefined) return 'nothing';
  return isDeepStrictEqual(found, value) ? 'this' : 'something else';
}

/**
 * Reverts an edit. Also deletes the file and the folders that the edit created, if they are now empty. Throws
 * `INVALID_ARGUMENT` like `addTo`.
 */
export function undo({ file, isNew, mode, folder, added }: Edit): void {
  if (existsSync(file)) {
    const text = read(file);
    if (added.some((one) => typeof one !== 'string')) parse(file, text);
    const left = added.reduceRight<string>(
      (rest, one) => (typeof one === 'string' ? withoutText(rest, one) : withoutAdded(rest, [one])),
      text,
    );
    if (isNew && ['', '{}'].includes(left.trim())) rmSync(file);
    else if (left !== text) replace(file, left, mode);
    if (added.some((one) => isAsking(left, typeof one === 'string' ? one : one.text))) {
      throw new QuorateError('INVALID_ARGUMENT', `${file} was edited after the setup, and still calls quorate.`, {
        file,
      });
    }
  }
  if (folder === undefined) return;
  for (let at = dirname(file); at.startsWith(folder) && isEmpty(at); at = dirname(at)) rmdirSync(at);
}

/** Removes entries whose record was lost. They may contain an earlier port and secret. */
export function clean(entries: readonly Entry[]): void {
  for (const file of new Set(entries.map((entry) => entry.file))) {
    if (!existsSync(file)) continue;
    try {
      const text = read(file);
      const left = entries.filter((entry) => entry.file === file).reduce(withoutLike, text);
      if (left !== text) replace(file, left, statSync(file).mode);
    } catch {
      // The file is not valid. Setup skips it too, and reports that to the user.
    }
  }
}

function withoutLike(text: string, { file, at, value }: Entry): string {
  const written = at === undefined ? String(value) : JSON.stringify(value);
  if (!asking.test(written) && at !== undefined) return text; // Another tool may have added the same entry.
  const escaped = written.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
  const like = new RegExp(escaped.replace(/(?<=1:)\d+(?=\/mcp)/, '\\d+').replace(/(?<=Bearer )[\w-]+/, '[\\w-]+'));
  if (at === undefined) return text.replace(like, '');
  const path = at.slice(0, -1);
  const found = path.reduce<unknown>((outer, name) => (isObject(outer) ? outer[name] : undefined), parse(file, text));
  const items = Array.isArray(found) ? found.entries() : isObject(found) ? Object.entries(found) : [];
  const wanted = at.at(-1);
  const old = [...items].filter(
    ([name, item]) => ['', name].includes(wanted as string) && like.test(JSON.stringify(item)),
  );
  const nameOf = (name: string | number): string => (typeof name === 'string' ? `${JSON.stringify(name)}: ` : '');
  return withoutAdded(
    text,
    old.map(([name, item]) => ({ path, text: nameOf(name) + JSON.stringify(item) })),
  );
}

/** Matches a reference to this program: its URL, or the path of its hook script. */
const asking = /http:\/\/127\.0\.0\.1:\d+\/mcp\/[^"']+|[^"']+@repositories\/hook/;

/** Reports whether `text` still contains the reference to this program that `added` introduced. */
function isAsking(text: string, added: string): boolean {
  const [found] = asking.exec(added) ?? [];
  return found !== undefined && text.includes(found);
}

const emptyFor = (entries: readonly Entry[]): string => (entries.some(({ at }) => at !== undefined) ? '{}\n' : '');
const isEmpty = (folder: string): boolean => existsSync(folder) && readdirSync(folder).length === 0;

function withoutText(text: string, part: string): string {
  const at = text.lastIndexOf(part);
  return at < 0 ? text : text.slice(0, at) + text.slice(at + part.length);
}

function read(file: string): string {
  const bytes = readFileSync(file);
  if (!isUtf8(bytes))
    throw new QuorateError('INVALID_ARGUMENT', `${file} is not changed: it is not valid UTF-8.`, { file });
  return bytes.toString();
}

type Fields = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function parse(file: string, text: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    value = undefined;
  }
  if (isObject(value)) return value;
  throw new QuorateError('INVALID_ARGUMENT', `${file} is not changed: it is not a JSON object.`, { file });
}

/** Reads one of this program's own JSON files. Returns undefined if it is missing. Throws `DATA_DIR_UNUSABLE`. */
export function readOwn<T>(file: string): T | undefined {
  if (!existsSync(file)) return undefined;
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as T;
  } catch (cause) {
    const message = `${file} cannot be read: ${messageOf(cause)}. Delete it, and remove the 'quorate' entries from the settings of your coding agents. Then try again.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { file }, { cause });
  }
}

/**
 * Replaces a file atomically, and preserves a symbolic link to it. Throws `DATA_DIR_UNUSABLE` if the write fails, for
 * example on a full disk.
 */
export function replace(file: string, text: string, mode: number): void {
  const target = existsSync(file) ? realpathSync(file) : file;
  const next = `${target}.${process.pid}.new`;
  try {
    // Create the file anew, because a write would follow a link, and a checkout may contain any link.
    rmSync(next, { force: true });
    writeFileSync(next, text, { mode: 0o600, flush: true, flag: 'wx' });
    chmodSync(next, mode);
    renameSync(next, target);
  } catch (cause) {
    rmSync(next, { force: true });
    const message = `${target} cannot be written, and stays as it was: ${messageOf(cause)}`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { file: target }, { cause });
  }
}
