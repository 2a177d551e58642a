/**
 * A checkout of a repository, and the mapping between its paths and the names used in claims. Files of different
 * checkouts never conflict, so each checkout has its own prefix: its folder name and a short hash.
 */
import { createHash, randomBytes } from 'node:crypto';
import {
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { stateDirectory } from '../../storage/state-directory.ts';

/** The maximum length of a path in a claim. */
const maxNameLength = 256;
const wild = /[*?{}]/g;
/** Matches names that all checkouts share, such as `port:3000`. */
const isForAll = /^[\w-]+:/;

/** Returns the folder for the user's repositories. It is next to the mesh folders, and is not a valid mesh name. */
export const repositoriesIn = (state: string): string => join(state, '@repositories');

export class Checkout {
  readonly root: string;
  #name: string | undefined;

  constructor(root: string) {
    this.root = root;
  }

  get name(): string {
    this.#name ??= `${basename(this.root)
      .replace(/[^\w.-]/g, '-')
      .slice(0, 40)}-${createHash('sha256').update(`${machine()}\n${this.root}`).digest('hex').slice(0, 6)}`;
    return this.#name;
  }

  /** Returns the checkout that a file is in: the nearest folder with `.git`. */
  static around(path: string): Checkout | undefined {
    const parent = dirname(path);
    if (existsSync(join(path, '.git'))) return new Checkout(path);
    return parent === path ? undefined : Checkout.around(parent);
  }

  /**
   * Returns the claim name of a path or pattern. Shared names such as `port:3000` are returned unchanged. Throws
   * `INVALID_ARGUMENT` for a path outside the checkout.
   */
  nameOf(path: string): string {
    if (isForAll.test(path)) return path;
    const full = resolve(this.root, path);
    const within = relative(this.root, path.search(wild) < 0 ? realPath(full) : full);
    if (!isWithin(within)) {
      throw new QuorateError('INVALID_ARGUMENT', `'${path}' is not in this repository, ${this.root}.`, { path });
    }
    if (within === '') return `${this.name}/**`;
    return `${this.name}/${within}${path.endsWith('/') ? '/' : ''}`;
  }

  /** Returns the claim name of a literal file path. */
  nameOfFile(path: string): string {
    // If the name contains a wildcard or is too long, the claim also covers some other files.
    const name = join(this.name, relative(this.root, path)).replace(wild, '?');
    return name.length <= maxNameLength ? name : `${dirname(name.slice(0, maxNameLength - 2))}/**`;
  }

  /** Reports whether a claim name belongs to this checkout, or is shared by all checkouts. */
  has(name: string): boolean {
    return name.startsWith(`${this.name}/`) || isForAll.test(name);
  }

  /** Converts a claim name to a path. Names from other checkouts are returned unchanged. */
  pathOf(name: string): string {
    return name.startsWith(`${this.name}/`) ? name.slice(this.name.length + 1) : name;
  }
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
    if (!existsSync(file)) draw(file);
    return readFileSync(file, 'utf8');
  } catch {
    return hostname(); // A sandbox may not let this process write there.
  }
}

/** Creates the id file atomically. If several processes race, the first one wins. */
function draw(file: string): void {
  const drawn = `${file}.${process.pid}.new`;
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  writeFileSync(drawn, randomBytes(16).toString('hex'), { mode: 0o600, flush: true });
  try {
    linkSync(drawn, file);
  } catch (error) {
    if (!existsSync(file)) throw error;
  } finally {
    rmSync(drawn);
  }
}

/** Reports whether a relative path stays inside its base folder. */
export const isWithin = (path: string): boolean => path !== '..' && !path.startsWith('../') && !isAbsolute(path);

/** Returns the claim name of a file that is about to be written, or undefined if it is not in a checkout. */
export function claimedFile(file: string): string | undefined {
  const path = realPath(file);
  return Checkout.around(dirname(path))?.nameOfFile(path);
}

/** Resolves symbolic links and letter case, even if the path or the target of a link does not exist yet. */
export function realPath(path: string, links = 40): string {
  try {
    return realpathSync.native(path);
  } catch {
    const parent = dirname(path);
    const to = links > 0 ? linkAt(path) : undefined;
    if (to !== undefined) return realPath(resolve(parent, to), links - 1);
    return parent === path ? path : join(realPath(parent, links), basename(path));
  }
}

/** Returns the target of a symbolic link, or undefined if the path is not a link. */
function linkAt(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}
