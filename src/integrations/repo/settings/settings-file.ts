/** Reads and changes the settings files of coding agents, and remembers how each was, to give it back that way. */
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { decodeUtf8 } from '../../../base/encoding/text.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import { realPath } from '../../sessions/checkout.ts';
import { type Entry, readOwn, replace } from '../files.ts';
import { isEmpty, mentionsUs, ourPaths, reconciled, type Traces } from './entries.ts';
import { json, refuseComments } from './json.ts';
import type { Fields, Path, Syntax } from './syntax.ts';
import { toml } from './toml.ts';

const bom = '\ufeff';
const syntaxOf = (file: string): Syntax => (file.endsWith('.toml') ? toml : json);
const takesComments = (file: string): boolean =>
  file.endsWith('.toml') || ['.gemini', '.cursor'].includes(basename(dirname(file)));

function textOf(file: string): string {
  if (!existsSync(file)) {
    if (lstatSync(file, { throwIfNoEntry: false }) !== undefined) throw new Error('it is a link to a missing file');
    return '';
  }
  if (!statSync(file).isFile()) throw new Error('it is not a regular file');
  return decodeUtf8(readFileSync(file), 'it');
}

const withoutBom = (text: string): string => (text.startsWith(bom) ? text.slice(1) : text);

const parsed = (file: string, text: string): Fields => syntaxOf(file).read(syntaxOf(file).mend?.(text) ?? text);

function explained<T>(file: string, work: () => T): T {
  try {
    return work();
  } catch (cause) {
    const message = `${file} is not changed: ${messageOf(cause).replace(/[^.?]$/, '$&.')}`;
    throw new QuorateError('INVALID_ARGUMENT', message, { file }, { cause });
  }
}

/** Returns a file's settings, or none if it is missing. Throws `INVALID_ARGUMENT` if its agent could not read it. */
export function readSettings(file: string): Fields {
  return explained(file, () => {
    const text = withoutBom(textOf(file));
    if (!takesComments(file)) refuseComments(text);
    return parsed(file, text);
  });
}

/** Reports whether a file, valid or not, names our hook script or our server. */
export const callsUs = (file: string): boolean =>
  existsSync(file) && statSync(file).isFile() && mentionsUs(readFileSync(file, 'latin1').replaceAll('\0', ''));

/** Not every agent reads a file that begins with a byte order mark, so it is left out while the file has our entries. */
export const hasBom = (file: string): boolean => textOf(file).startsWith(bom);

/** How a file was before it got our entries. */
export interface Origin extends Traces {
  readonly isNew: boolean;
  readonly mode: number;
  /** The outermost folder that was created for the file. */
  readonly folder?: string | undefined;
  readonly hadBom?: boolean;
  /** Set if the file had no JSON value. */
  readonly wasBlank?: boolean;
}

function originOf(file: string, text: string): Origin {
  const isNew = !existsSync(file);
  const mode = isNew ? 0o600 : statSync(file).mode;
  const settings = parsed(file, withoutBom(text));
  if (mentionsUs(text)) {
    // The file was moved or copied, or the records are lost. If only our entries are in it, it is taken for ours.
    const extras = basename(dirname(file)) === '.cursor' ? [['version']] : [];
    const folder = basename(file).startsWith('.') ? undefined : dirname(file);
    return { isNew: true, mode, folder, empties: [], extras, wasEmpty: true };
  }
  const wasBlank = syntaxOf(file) === json && json.add(withoutBom(text), ['a'], 1).text.endsWith(withoutBom(text));
  const wasEmpty = isEmpty(settings);
  return { isNew, mode, hadBom: text.startsWith(bom), wasBlank, empties: [], extras: [], wasEmpty };
}

export class SettingsFiles {
  readonly #record: string;
  /** By real path, because worktrees and links share files. */
  readonly #origins: Map<string, Origin>;

  constructor(record: string) {
    this.#record = record;
    this.#origins = new Map(readOwn<[string, Origin][]>(record));
  }

  /** Adds to what is known of a file's origin. */
  learn(file: string, origin: Origin): void {
    const known = this.#origins.get(realPath(file));
    const first = known === undefined || origin.isNew ? origin : known;
    const empties = [...(known?.empties ?? []), ...origin.empties];
    const folder = first.folder ?? this.#folderOf(realPath(file));
    this.#keep(realPath(file), { ...first, folder, empties, mode: origin.mode | (known?.mode ?? 0) });
  }

  /**
   * Gives the file the wanted entries, and removes our others. Reports whether that changed it. Throws
   * `INVALID_ARGUMENT` if the file is not valid, and `DATA_DIR_UNUSABLE` if it cannot be written.
   */
  put(file: string, wanted: readonly Entry[], isSpared: (path: Path) => boolean): boolean {
    const real = realPath(file);
    const isSetUp = callsUs(file);
    if (!isSetUp && wanted.length === 0) {
      this.#keep(real, undefined);
      return false;
    }
    const { before, origin, text } = explained(file, () => {
      const old = textOf(file);
      const known = (isSetUp ? this.#origins.get(real) : undefined) ?? originOf(file, old);
      const next = reconciled(syntaxOf(file), withoutBom(old), known, wanted, isSpared);
      return { before: old, origin: { ...known, ...next.traces }, text: next.text };
    });
    if (ourPaths(syntaxOf(file).read(text)).length === 0)
      return text !== withoutBom(before) && this.#giveBack(real, text, origin);
    if (text === before) return false;
    const folder = mkdirSync(dirname(real), { recursive: true }) ?? origin.folder ?? this.#folderOf(real);
    this.#keep(real, { ...origin, folder });
    replace(real, text, origin.mode & ~0o077);
    return true;
  }

  #giveBack(real: string, text: string, { isNew, mode, folder, hadBom, wasBlank }: Origin): true {
    const left = wasBlank ? text.replace(/^\{\}\r?\n/, '') : text;
    if (isNew && ['', '{}'].includes(left.trim())) rmSync(real);
    else replace(real, (hadBom ? bom : '') + left, mode);
    for (let at = dirname(real); folder && at.startsWith(folder) && readdirSync(at).length === 0; at = dirname(at)) {
      rmdirSync(at);
    }
    this.#keep(real, undefined);
    return true;
  }

  /** Returns the folder that was created for another file next to this one. */
  #folderOf(real: string): string | undefined {
    return [...this.#origins].find(([file, { folder }]) => folder && dirname(file) === dirname(real))?.[1].folder;
  }

  #keep(real: string, origin: Origin | undefined): void {
    if (origin !== undefined) this.#origins.set(real, origin);
    else if (!this.#origins.delete(real)) return;
    mkdirSync(dirname(this.#record), { recursive: true, mode: 0o700 });
    replace(this.#record, JSON.stringify([...this.#origins]), 0o600);
  }
}
