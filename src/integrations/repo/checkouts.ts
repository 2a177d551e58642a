/** Sets checkouts up for coding agents, undoes that, and records which ones are set up. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../base/errors.ts';
import { type EarlierEdit, isOfSettings, originFrom } from '../../migrate/repo-settings.ts';
import { mainCheckout } from '../sessions/git.ts';
import type { Endpoint } from './background.ts';
import { type Entry, readOwn, replace } from './files.ts';
import { hosts, type SetupTarget } from './hosts.ts';
import { ignore, stopIgnoring } from './settings/ignoring.ts';
import { filesOf, type Inspection, inspect, plansFor, wantedBy } from './settings/inspection.ts';
import { callsUs, SettingsFiles } from './settings/settings-file.ts';
import type { Path } from './settings/syntax.ts';

interface CheckoutRecord {
  readonly root: string;
  readonly entries: readonly Entry[];
  /** Only earlier releases have any. */
  readonly edits: readonly EarlierEdit[];
}

export interface Changes {
  /** The files that were changed. */
  readonly files: readonly string[];
  /** The reasons why some files could not be changed. */
  readonly problems: readonly string[];
}

/** For finding where entries lie, which does not depend on the endpoint. */
const nowhere: Endpoint = { port: 0, secret: '', hook: '' };
const setupTargetOf = (root: string, endpoint: Endpoint): SetupTarget => ({ endpoint, root, main: mainCheckout(root) });
const entriesAt = (target: SetupTarget): readonly Entry[] => hosts.flatMap((host) => host.entries(target));
const settingsOf = (kept: CheckoutRecord | undefined): readonly Entry[] => kept?.entries.filter(isOfSettings) ?? [];

/** Inspects the set-up of each agent that the user has. `again` is the command that sets a checkout up. */
export function inspectCheckout(root: string, endpoint: Endpoint, again: string): readonly Inspection[] {
  const target = setupTargetOf(root, endpoint);
  return plansFor(target).map((plan) => inspect(plan, target, again));
}

export class Checkouts {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = join(folder, 'checkouts');
  }

  /** Returns the roots of all checkouts that are set up. Removes the records of deleted checkouts. */
  roots(): readonly string[] {
    const all = this.#all().map(({ root }) => root);
    for (const root of all) if (!existsSync(root)) this.remove(root);
    return all.filter((root) => existsSync(root));
  }

  /** Reports whether the checkout was set up, here or under another name. */
  has(root: string): boolean {
    const own = filesOf(entriesAt({ endpoint: nowhere, root, main: root }).filter(({ at }) => at[0] !== 'projects'));
    return existsSync(this.#fileOf(root)) || own.some(callsUs);
  }

  /** Gives the checkout's agents the current hooks and tools, in the place of any earlier ones. */
  setUp(root: string, endpoint: Endpoint): Changes {
    const files = this.#files();
    const target = setupTargetOf(root, endpoint);
    const entries = plansFor(target).flatMap(wantedBy);
    const known = [...settingsOf(this.#kept(root)), ...entriesAt(target)];
    this.#keep({ root, entries, edits: [] });
    // Git must ignore a file before it has the secret.
    ignore(filesOf(entries));
    return this.#put(files, root, known, entries);
  }

  /** Removes our entries, whatever folder they name. Returns undefined if the checkout is not set up. */
  remove(root: string): Changes | undefined {
    const kept = this.#kept(root);
    // With a record, git is not asked: it fails in a worktree whose main checkout has moved.
    const main = kept === undefined ? mainCheckout(root) : root;
    const known = [...settingsOf(kept), ...entriesAt({ endpoint: nowhere, root, main })];
    const changes = this.#put(this.#files(), root, known, []);
    rmSync(this.#fileOf(root), { force: true });
    return kept === undefined && changes.files.length + changes.problems.length === 0 ? undefined : changes;
  }

  /** Removes our entries from the places of the `known` ones, unless they are wanted here or by another checkout. */
  #put(files: SettingsFiles, root: string, known: readonly Entry[], wanted: readonly Entry[]): Changes {
    const others = this.#all().filter((kept) => kept.root !== root && existsSync(kept.root));
    const projects = known.flatMap(({ at }) => (at?.[0] === 'projects' ? [at[1]] : []));
    // Claude Code has the servers of all repositories in one file.
    const isSpared = ([first, project]: Path): boolean =>
      first === 'projects' && !projects.includes(project as string) && existsSync(project as string);
    const changed: string[] = [];
    const problems: string[] = [];
    for (const file of filesOf(known)) {
      const isHere = (entry: Entry): boolean => entry.file === file && entry.at !== undefined && !isSpared(entry.at);
      const own = wanted.filter(isHere);
      // Worktrees share some files.
      const shared = callsUs(file) ? others.map(({ entries }) => entries.filter(isHere)) : [];
      try {
        if (files.put(file, [own, ...shared].find((some) => some.length > 0) ?? [], isSpared)) changed.push(file);
      } catch (error) {
        problems.push(messageOf(error));
      }
    }
    try {
      stopIgnoring(filesOf(known));
    } catch (error) {
      problems.push(messageOf(error));
    }
    return { files: changed, problems };
  }

  /** Takes over what earlier releases have recorded about the files. */
  #files(): SettingsFiles {
    const files = new SettingsFiles(join(this.#folder, 'origins'));
    for (const kept of this.#all().filter(({ edits }) => edits.length > 0)) {
      const edits = kept.edits.filter(({ file }) => filesOf(settingsOf(kept)).includes(file));
      for (const edit of edits) files.learn(edit.file, originFrom(edit));
      this.#keep({ ...kept, edits: [] });
    }
    return files;
  }

  #keep(kept: CheckoutRecord): void {
    if (isDeepStrictEqual(this.#kept(kept.root), kept)) return;
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    replace(this.#fileOf(kept.root), JSON.stringify(kept), 0o600);
  }

  #all(): readonly CheckoutRecord[] {
    const names = existsSync(this.#folder) ? readdirSync(this.#folder).filter((name) => name.endsWith('.json')) : [];
    return names.flatMap((name) => readOwn<CheckoutRecord>(join(this.#folder, name)) ?? []);
  }

  #kept(root: string): CheckoutRecord | undefined {
    return readOwn<CheckoutRecord>(this.#fileOf(root));
  }

  #fileOf(root: string): string {
    return join(this.#folder, `${createHash('sha256').update(root).digest('hex').slice(0, 16)}.json`);
  }
}

export const proxyProblem =
  'Coding agents would send requests to quorate, and its secret, to your HTTP proxy. Set NO_PROXY=127.0.0.1 where they are started.';

/** Reports whether programs would send loopback requests through a proxy. */
export function isProxied(env: NodeJS.ProcessEnv): boolean {
  const get = (name: string): string => env[name] || env[name.toUpperCase()] || '';
  const isSet = ['http_proxy', 'https_proxy', 'all_proxy'].some((name) => get(name) !== '');
  return isSet && !/(^|[\s,])(\*|127\.0\.0\.(1|0\/8))($|[\s,])/.test(get('no_proxy'));
}
