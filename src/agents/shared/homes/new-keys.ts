/** Chooses the home of a new spread key. The choice is for good, so it asks each home whether it can store the key now. */
import { homesInWords } from '../../../base/absent-homes.ts';
import { ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { StorageUsage } from '../../../protocols/store/quota/usage.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import type { Groups } from '../../../work/homes/homes.ts';
import { rootName, unitOf } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Directory } from '../policy/directory.ts';
import { originOf } from './enrolment.ts';

/** The answer has to wait. */
export interface Delay {
  readonly why: string;
}

type Standing = StorageUsage['level'] | 'closed' | 'absent';

/** A shard that has not answered by then is passed over. Milliseconds. */
export const askMs = 2_000;

/** Yields homes in the order of their rendezvous hashes for a name. */
export function* ranked(name: string, homes: Iterable<string>): Generator<string> {
  const left = new Set(homes);
  for (let home = ownerOf(unitOf(name), left); home !== undefined; home = ownerOf(unitOf(name), left)) {
    yield home;
    left.delete(home);
  }
}

export class NewKeys {
  readonly #groups: Groups;
  readonly #directory: Directory;
  /** Keys that come together share one read of a home. */
  readonly #reads = new Map<string, Promise<Standing>>();

  constructor(groups: Groups, directory: Directory) {
    this.#groups = groups;
    this.#directory = directory;
  }

  /**
   * `hosting` are the homes with a live host of the kind. One that is nearly full comes last, because its agents need
   * the rest to grow. Rejects with `LIMIT_EXCEEDED` if only full homes are open.
   */
  async choose(name: string, hosting: readonly string[], signal: AbortSignal | undefined): Promise<string | Delay> {
    const passed: Record<Exclude<Standing, 'ok'>, string[]> = { warning: [], full: [], closed: [], absent: [] };
    for (const home of ranked(name, hosting)) {
      const standing = this.#directory.closed.has(home) ? 'closed' : await untilAborted(this.#ask(home), signal);
      if (standing === 'ok') return home;
      passed[standing].push(home);
    }
    const { warning, full, closed, absent } = passed;
    if (warning[0] !== undefined) return warning[0];
    const kind = kindAbove(name);
    if (full.length > 0 && absent.length === 0) {
      const text = `No home has room for the new key '${unitOf(name)}': the storage of ${homesInWords(full)} is full. Add a shard, raise a quota, or delete data. See 'quorate homes'.`;
      throw new QuorateError('LIMIT_EXCEEDED', text, { what: 'storage', kind, homes: full });
    }
    const why = `no live node hosts the kind '${kind}' in a home that is listed and has a quorum`;
    if (closed.length === 0) return { why };
    return { why: `${why}, except in ${homesInWords(closed)}, closed to new keys. See 'quorate homes open'` };
  }

  #ask(home: string): Promise<Standing> {
    return this.#reads.getOrInsertComputed(home, () => this.#read(home).finally(() => this.#reads.delete(home)));
  }

  /** Only a quorum answers this read. */
  async #read(name: string): Promise<Standing> {
    const home = name === rootName ? this.#groups.root : this.#groups.at(name);
    const usage = await home.coordination.storage({ timeoutMs: askMs }).catch(ignoring(isRetryable, 'TIMED_OUT'));
    const isListed = name === rootName || originOf(home) === this.#directory.homes.get(name)?.origin;
    return usage !== undefined && isListed ? usage.level : 'absent';
  }
}
