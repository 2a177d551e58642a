/** Records which checkouts are set up for coding agents, and what was added to each settings file. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../base/errors.ts';
import { Checkout, isWithin } from '../sessions/checkout.ts';
import { excludeFile, isTracked, mainCheckout } from '../sessions/git.ts';
import type { Endpoint } from './background.ts';
import { addTo, clean, type Edit, type Entry, has, readOwn, replace, standing, undo } from './files.ts';
import { type Host, hosts, isInstalled, type Place } from './hosts.ts';

interface Kept {
  readonly root: string;
  readonly entries: readonly Entry[];
  readonly edits: readonly Edit[];
}

interface Plan {
  readonly hosts: readonly Host[];
  /** The reasons why some hosts were skipped. */
  readonly problems: readonly string[];
  readonly entries: readonly Entry[];
}

export interface SetUp extends Pick<Plan, 'hosts' | 'problems'> {
  readonly isChanged: boolean;
}

export interface Removed {
  /** The files that were restored. */
  readonly files: readonly string[];
  /** The reasons why some files could not be restored. */
  readonly problems: readonly string[];
}

export class Checkouts {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = join(folder, 'checkouts');
  }

  /** Returns the roots of all checkouts that are set up. Removes the records of deleted checkouts. */
  roots(): readonly string[] {
    if (!existsSync(this.#folder)) return [];
    const files = readdirSync(this.#folder).filter((name) => name.endsWith('.json'));
    const all = files.flatMap((name) => readOwn<Kept>(join(this.#folder, name))?.root ?? []);
    for (const root of all) if (!existsSync(root)) this.remove(root);
    return all.filter((root) => existsSync(root));
  }

  /** Installs the hooks and tools in `here` and in `others`. Leaves checkouts that are up to date unchanged. */
  setUp(here: string, endpoint: Endpoint, others: readonly string[] = []): SetUp {
    const roots = [...new Set([here, ...others])];
    const wrong = roots.filter((root) => {
      const { entries } = planFor(root, endpoint);
      return !isDeepStrictEqual(this.#kept(root)?.entries, entries) || !entries.every(has);
    });
    // Remove all old entries before writing new ones, because worktrees share a settings file.
    for (const root of wrong)
      if (this.remove(root) === undefined) clean(hosts.flatMap((host) => host.entries(placeOf(root, endpoint))));
    for (const root of wrong) this.#write(root, planFor(root, endpoint).entries);
    const { hosts: told, problems } = planFor(here, endpoint);
    return { hosts: told, problems, isChanged: wrong.includes(here) };
  }

  /** Removes the added entries from all files. Returns undefined if the checkout is not set up. */
  remove(root: string): Removed | undefined {
    const kept = this.#kept(root);
    if (kept === undefined) return undefined;
    const files: string[] = [];
    const problems: string[] = [];
    for (const edit of kept.edits.toReversed()) {
      try {
        undo(edit);
        files.push(edit.file);
      } catch (error) {
        problems.push(messageOf(error));
      }
    }
    rmSync(this.#fileOf(root));
    return { files, problems };
  }

  #write(root: string, entries: readonly Entry[]): void {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const edits: Edit[] = [];
    const save = (): void =>
      replace(this.#fileOf(root), JSON.stringify({ root, entries, edits } satisfies Kept), 0o600);
    save();
    for (const file of new Set(entries.map((entry) => entry.file))) {
      const own = entries.filter((entry) => entry.file === file);
      addTo(file, own, (edit) => {
        edits.push(edit);
        save();
      });
    }
  }

  #kept(root: string): Kept | undefined {
    return readOwn<Kept>(this.#fileOf(root));
  }

  #fileOf(root: string): string {
    return join(this.#folder, `${createHash('sha256').update(root).digest('hex').slice(0, 16)}.json`);
  }
}

const proxyProblem =
  'Coding agents would send requests to quorate, and its secret, to your HTTP proxy. Set NO_PROXY=127.0.0.1 where they are started.';

/** Reports whether programs would send loopback requests through a proxy. */
export function isProxied(env: NodeJS.ProcessEnv): boolean {
  const get = (name: string): string => env[name] || env[name.toUpperCase()] || '';
  const isSet = ['http_proxy', 'https_proxy', 'all_proxy'].some((name) => get(name) !== '');
  return isSet && !/(^|[\s,])(\*|127\.0\.0\.(1|0\/8))($|[\s,])/.test(get('no_proxy'));
}

const placeOf = (root: string, endpoint: Endpoint): Place => ({ endpoint, root, main: mainCheckout(root) });

/** Returns the entries that the checkout's and the user's settings files should contain. */
function planFor(root: string, endpoint: Endpoint): Plan {
  if (!isInstalled('curl')) {
    return {
      hosts: [],
      problems: ['The hooks of coding agents need curl. Install it, then run this again.'],
      entries: [],
    };
  }
  const place = placeOf(root, endpoint);
  const problems = isProxied(process.env) ? [proxyProblem] : [];
  const told = hosts.filter((host) => {
    if (!host.isHere()) return false;
    const problem = host.problem?.(place) ?? problemOf(root, host.entries(place));
    if (problem !== undefined) problems.push(`${host.name}: ${problem}`);
    return problem === undefined;
  });
  const entries = told.flatMap((host) => host.entries(place));
  return { hosts: told, problems, entries: [...ignoring(root, entries), ...entries] };
}

/** Returns the entry that makes git ignore the settings files in the checkout, because they contain the secret. */
function ignoring(root: string, entries: readonly Entry[]): readonly Entry[] {
  const files = new Set(entries.map(({ file }) => relative(root, file)).filter(isWithin));
  if (files.size === 0) return [];
  const lines = [...files].map((path) => `/${path}\n`);
  const value = `# quorate repo, for ${new Checkout(root).name}\n${lines.join('')}`;
  return [{ file: excludeFile(root), value, isPublic: true }];
}

function problemOf(root: string, entries: readonly Entry[]): string | undefined {
  try {
    for (const entry of entries) {
      const path = relative(root, entry.file);
      if (standing(entry) === 'something else') {
        const name = entry.at?.filter((one) => one !== '').join('.');
        return `${entry.file} already has a different '${name}'. Remove it, then run this again.`;
      }
      if (isWithin(path) && isTracked(root, entry.file)) {
        return `${path} is committed, and would get a secret. To keep it out of commits: git rm --cached ${path}`;
      }
    }
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
