/**
 * The contents of choices, by their digests. The validators store them, and a node keeps those of the present choices
 * in memory, where they outlive the handles that an observer opens for each call.
 */

import { hash } from 'node:crypto';
import { ignoring, reportUnless } from '../../../../base/catching.ts';
import type { Value } from '../../../../base/value.ts';
import type { StrongMap } from '../../../coordination/primitives/atoms/atoms.ts';
import { keyPart } from '../../../sharing/entry-keys.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { isExpected } from '../../../store/store.ts';
import { validatorsWaitMs } from '../replication/stored-entries.ts';
import { digestLength } from './stored.ts';

export const contentsMap = 'quorate/contents';
/**
 * The content of a choice. More is refused with `INVALID_ARGUMENT`.
 * @limit Settings
 */
export const maxContentBytes = 256 * 1024;

export const digestOfContent = (content: string): string => hash('sha256', content, 'base64url').slice(0, digestLength);
const keyOf = (variable: string, digest: string): string => `${keyPart(variable)}/${digest}`;

interface Held {
  content?: string | undefined;
  /** Callers wait only for the first attempt, so that trials stay fast without the validators. */
  first?: Promise<unknown>;
  isFetching?: boolean;
}

export class Contents {
  readonly #map: StrongMap<Value>;
  readonly #onError: (error: unknown, where: string) => void;
  readonly #held = new Map<string, Map<string, Held>>();

  constructor(map: StrongMap<Value>, onError: (error: unknown, where: string) => void) {
    this.#map = map;
    this.#onError = onError;
  }

  /** Returns the content if it is in memory. */
  at(variable: string, digest: string): string | undefined {
    return this.#held.get(variable)?.get(digest)?.content;
  }

  /** Keeps these contents of a variable in memory, in place of any others. Resolves when each was asked for once. */
  async hold(variable: string, digests: readonly string[]): Promise<void> {
    const held = this.#held.getOrInsertComputed(variable, () => new Map<string, Held>());
    for (const digest of held.keys()) if (!digests.includes(digest)) held.delete(digest);
    const missing = digests.filter((digest) => held.get(digest)?.content === undefined);
    await Promise.all(missing.map((digest) => this.#fetch(variable, digest, held.getOrInsert(digest, {}))));
  }

  /** Resolves with undefined if the validators lack the content. Any member can write their map. */
  async read(variable: string, digest: string, options?: OrderingOptions): Promise<string | undefined> {
    const content = this.at(variable, digest) ?? (await this.#map.get(keyOf(variable, digest), options))?.value;
    return typeof content === 'string' && digestOfContent(content) === digest ? content : undefined;
  }

  /** Call it between reading a roster and replacing it by one that names the content. Then no `sweep` deletes it. */
  async write(variable: string, content: string, options: OrderingOptions): Promise<void> {
    await this.#map.set(keyOf(variable, digestOfContent(content)), content, options);
  }

  /** Deletes the contents that were written before this version of the roster, and that it does not name. */
  async sweep(variable: string, kept: readonly string[], version: number, options: OrderingOptions): Promise<void> {
    const prefix = keyOf(variable, '');
    for await (const entry of this.#map.entries({ ...options, prefix, largeValues: false })) {
      if (entry.version > version || kept.includes(entry.key.slice(prefix.length))) continue;
      await this.#map.delete(entry.key, { ...options, ifVersion: entry.version }).catch(ignoring('CONFLICT'));
    }
  }

  #fetch(variable: string, digest: string, held: Held): Promise<unknown> | undefined {
    if (held.isFetching) return held.first;
    held.isFetching = true;
    const fetching = this.read(variable, digest, { timeoutMs: validatorsWaitMs })
      .catch(reportUnless(this.#onError, `reading a content of variable '${variable}'`, isExpected))
      .then((content) => Object.assign(held, { content, isFetching: false }));
    held.first ??= fetching;
    return held.first;
  }
}
