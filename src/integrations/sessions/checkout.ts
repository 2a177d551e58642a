/**
 * A checkout of a repository, and the names that its files have in claims. A file has one name: the name of its tree,
 * then its real path in that tree. A tree is an outermost checkout or a linked worktree. Submodules and nested
 * repositories are part of the tree around them, so that a claim on a folder covers them.
 */

import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, isAbsolute, join, posix } from 'node:path';
import { isSystemError } from '../../base/catching.ts';
import { expandBraces, overlap, parsePatterns } from '../../base/checks/path-patterns.ts';
import { QuorateError } from '../../base/errors.ts';
import { createSync } from '../../storage/file-system.ts';
import { stateDirectory } from '../../storage/state-directory.ts';
import { type Disk, ownDisk } from './disk.ts';
import { decoded, filesEndingWith, isShared, maxPathLength, placesOf, readingsOf, withSlashes } from './spellings.ts';

/** The maximum length of a path in a claim. */
const maxNameLength = 256;
const maxLinks = 40;

/** Returns the folder for the user's repositories. It is next to the mesh folders, and is not a valid mesh name. */
export const repositoriesIn = (state: string): string => join(state, '@repositories');

/** How a host finds the file for a path, beyond what `readingsOf` allows for all. */
export interface PathLookup {
  /** It decodes escapes such as `%20`. */
  readonly decodes?: boolean;
  /** It searches the folders below for a path that leads nowhere. */
  readonly searches?: boolean;
}

/** An absolute path, and the part of a pattern that follows it. */
interface SplitPath {
  readonly path: string;
  readonly rest: string;
}

export class Checkout {
  readonly root: string;
  readonly #disk: Disk;
  /** The current folder of whoever works here. */
  readonly #folder: string;
  #name: string | undefined;
  #start: string | undefined;

  constructor(root: string, disk: Disk = ownDisk, folder: string = root) {
    this.root = root;
    this.#disk = disk;
    this.#folder = folder;
  }

  /** The folder's name and a short hash. */
  get name(): string {
    this.#name ??= `${this.#disk.system.paths
      .basename(this.root)
      .replace(/[^\w.-]/g, '-')
      .slice(0, 40)}-${createHash('sha256').update(`${machine()}\n${this.root}`).digest('hex').slice(0, 6)}`;
    return this.#name;
  }

  /** Returns the checkout that a file is in: the nearest folder with `.git`. */
  static around(path: string, disk: Disk = ownDisk): Checkout | undefined {
    const { paths } = disk.system;
    if (disk.has(paths.join(path, '.git'))) return new Checkout(path, disk);
    const parent = paths.dirname(path);
    return parent === path ? undefined : Checkout.around(parent, disk);
  }

  /** Returns the checkout of somebody who has moved to `folder`. The root changes only in another tree. */
  movedTo(folder: string): Checkout {
    const disk = this.#disk;
    const real = realPath(folder, disk);
    const there = Checkout.around(real, disk)?.root;
    if (there === undefined) return this;
    const isSame = there === this.root || treeAround(there, disk) === treeAround(this.root, disk);
    return new Checkout(isSame ? this.root : there, disk, real);
  }

  /**
   * Returns the claim names of a path or pattern, which starts at the root or else in the current folder. Shared names
   * such as `port:3000` are returned unchanged. Throws `INVALID_ARGUMENT` for a path that leads into no checkout.
   */
  namesOf(text: string): readonly string[] {
    const names = this.namesFrom([this.root, this.#folder], text);
    if (names.length > 0) return names;
    throw new QuorateError('INVALID_ARGUMENT', `'${text}' is not in this repository, ${this.root}.`, { path: text });
  }

  /** Like `namesOf`, for a path that starts in one of `folders`. Returns no name if it leads into no checkout. */
  namesFrom(folders: readonly string[], text: string): readonly string[] {
    const disk = this.#disk;
    if (text.length > maxPathLength) return [];
    const isThere = (folder: string): boolean =>
      readingsOf(text, folder, disk).some((path) => disk.has(disk.system.paths.resolve(folder, path)));
    const isLiteral = folders.some(isThere);
    const shared = isShared(text, disk) ? [text] : [];
    if (shared.length > 0 && !isLiteral) return shared;
    const choices = isLiteral ? [text] : (expandBraces(text) ?? tooMany(text));
    const names = choices.map((one) => placesMeant(one, folders, disk).flatMap((place) => this.#nameOf(place) ?? []));
    return names.some(({ length }) => length === 0) ? [] : [...new Set([...shared, ...names.flat()])];
  }

  /** Returns the claim names of all files that a host in `folder` may write for `text`, which is never a pattern. */
  namesOfFile(text: string, folder: string, { decodes = false, searches = false }: PathLookup = {}): readonly string[] {
    const disk = this.#disk;
    if (text.length > maxPathLength) return [];
    const readings = readingsOf(text, folder, disk);
    const written = readings.flatMap((reading) => placesOf(reading, folder, disk));
    const isFound = readings.some((path) => disk.has(disk.system.paths.resolve(folder, path)));
    const files = [...written, ...(searches && !isFound ? filesEndingWith(readings, folder, disk) : [])];
    const names = [...files, ...(decodes ? files.map(decoded) : [])].map((path) => this.#nameOf({ path, rest: '' }));
    // No host edits a whole tree as one file.
    return [...new Set(names.filter((name) => name !== undefined))].filter((name) => !/^[^/]*\/\*\*$/.test(name));
  }

  /** Reports whether a claim name concerns this checkout, or is shared by all checkouts. */
  has(name: string): boolean {
    return isShared(name, this.#disk) || overlap(parsePatterns([name]) ?? [], parsePatterns([this.#prefix]) ?? []);
  }

  /** Converts a claim name to a path. Names from other checkouts are returned unchanged. */
  pathOf(name: string): string {
    return name.startsWith(this.#prefix) ? name.slice(this.#prefix.length) : name;
  }

  /** Returns today's form of a stored name. Earlier releases named nested repositories apart, and kept all case. */
  renamed(name: string): string {
    if (!name.startsWith(`${this.name}/`)) return name;
    return this.#nameOf({ path: this.root, rest: name.slice(this.name.length) }) ?? name;
  }

  /** What the names of this checkout's files begin with. */
  get #prefix(): string {
    this.#start ??= this.#nameOf({ path: this.root, rest: '/**' })?.slice(0, -2) ?? `${this.name}/`;
    return this.#start;
  }

  /** The one place where a file gets its name. Returns undefined if it is in no checkout. */
  #nameOf({ path, rest }: SplitPath): string | undefined {
    const disk = this.#disk;
    const real = realPath(path, disk);
    // Tools may be served for a folder that is no repository.
    const tree = treeAround(real, disk) ?? realPath(this.root, disk);
    const within = withSlashes(disk.system.paths.relative(tree, real), disk);
    if (!isWithin(within) || disk.system.paths.isAbsolute(within)) return undefined;
    // If the path contains a wildcard or is too long, the claim also covers some other files.
    const below = within === '' ? rest.replace(/^\/?$/, '/**') : `/${within.replace(/[*?{}]/g, '?')}${rest}`;
    const name = new Checkout(tree, disk).name + folded(below, tree, disk);
    return name.length <= maxNameLength ? name : `${posix.dirname(name.slice(0, maxNameLength - 2))}/**`;
  }
}

function tooMany(path: string): never {
  throw new QuorateError('INVALID_ARGUMENT', `'${path}' has too many choices in braces. Claim a folder instead.`, {
    path,
  });
}

/** Returns where a pattern may lead. Places that exist count rather than others, but the first folder always counts. */
function placesMeant(pattern: string, folders: readonly string[], disk: Disk): readonly SplitPath[] {
  const isThere = ({ path }: SplitPath): boolean => disk.has(path);
  const [first = [], ...others] = [...new Set(folders)].map((folder) =>
    readingsOf(pattern, folder, disk).flatMap((reading) => placesOfPattern(reading, folder, disk)),
  );
  const all = [first, ...others].flat();
  if (!all.some(isThere)) return all;
  return [...(first.some(isThere) ? [] : first), ...all.filter(isThere)];
}

/** Splits a pattern before its first segment with a wildcard. Only the part before that can be looked up. */
function placesOfPattern(pattern: string, folder: string, disk: Disk): readonly SplitPath[] {
  const wild = disk.has(disk.system.paths.resolve(folder, pattern)) ? -1 : pattern.search(/[*?]/);
  const at = wild < 0 ? pattern.length : pattern.lastIndexOf('/', wild) + 1;
  const tail = pattern.slice(at).replace(/\/(?:\.?\/)+/g, '/');
  const rest = tail !== '' || pattern.endsWith('/') ? `/${tail}` : '';
  return placesOf(pattern.slice(0, at), folder, disk).map((path) => ({ path, rest }));
}

/** Returns the root of the tree that a real path is in. */
function treeAround(path: string, disk: Disk): string | undefined {
  const { paths } = disk.system;
  const root = Checkout.around(path, disk)?.root;
  if (root === undefined) return undefined;
  // In a submodule and in a linked worktree, `.git` is a file that points to a folder. A worktree's has `commondir`.
  const own = disk.read(paths.join(root, '.git'))?.match(/^gitdir: (.+)/)?.[1];
  const isWorktree = own !== undefined && disk.has(paths.resolve(root, own, 'commondir'));
  const parent = paths.dirname(root);
  return isWorktree || parent === root ? root : (treeAround(parent, disk) ?? root);
}

/**
 * Removes the differences that the tree's disk ignores. The disk's own spelling would not do: a file has none before it
 * exists, and patterns have none at all.
 */
function folded(path: string, tree: string, disk: Disk): string {
  const { paths, name, ignoresCase: usually } = disk.system;
  const ignoresCase = disk.has(paths.join(tree, '.git')) ? disk.has(paths.join(tree, '.GIT')) : usually;
  const cased = ignoresCase ? path.toLowerCase().replaceAll('ς', 'σ') : path;
  return name === 'macos' || (ignoresCase && name !== 'windows') ? cased.normalize('NFC') : cased;
}

/**
 * Returns a random id for this machine, generated once per user. The host name can change at any time, which would let
 * two agents claim the same file. It is used only if the id cannot be stored.
 */
function machine(): string {
  const state = stateDirectory(undefined);
  if (state === undefined) return hostname();
  const file = join(repositoriesIn(state), 'machine');
  try {
    if (!existsSync(file)) {
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
      createSync(file, randomBytes(16).toString('hex'));
    }
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return hostname(); // A sandbox may not let this process write there.
  }
}

/** Reports whether a relative path stays inside its base folder. */
export const isWithin = (path: string): boolean => !/^\.\.([\\/]|$)/.test(path) && !isAbsolute(path);

/** Resolves symbolic links and letter case, even if the path or the target of a link does not exist yet. */
export function realPath(start: string, disk: Disk = ownDisk): string {
  const { paths } = disk.system;
  let links = 0;
  const follow = (path: string): string => {
    const real = disk.real(path);
    if (real !== undefined || paths.dirname(path) === path) return real ?? path;
    const folder = follow(paths.dirname(path));
    const here = paths.join(folder, paths.basename(path));
    const to = links < maxLinks ? disk.linkAt(here) : undefined;
    if (to === undefined) return here;
    links += 1;
    return follow(paths.isAbsolute(to) ? to : `${folder}${paths.sep}${to}`);
  };
  return follow(start);
}

/**
 * Returns the path as it was typed, which meets the claims of programs and of other machines, and then its names in a
 * checkout, which meet those of coding agents.
 */
export function namesOfTyped(text: string, folder: string, disk: Disk = ownDisk): readonly string[] {
  const around = (path: string): Checkout | undefined => Checkout.around(realPath(path, disk), disk);
  const checkout = text === '' ? undefined : (around(folder) ?? around(disk.system.paths.resolve(folder, text)));
  const names = checkout?.namesFrom([folder], text) ?? [];
  const typed = isShared(text, disk) ? text : withSlashes(text, disk);
  return names.length > 0 && parsePatterns([typed]) === undefined ? names : [typed, ...names];
}
