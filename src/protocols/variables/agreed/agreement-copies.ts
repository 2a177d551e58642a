/** Keeps agreed values in a hybrid member's own feed, so that it has them after a start without the validators. */
import * as v from 'valibot';
import { attempt } from '../../../base/catching.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { entryKeys } from '../../sharing/entry-keys.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { type Agreed, fromEntry, toEntry } from './agreements.ts';

const copyKey = entryKeys.agreedCopy;
const copySchema = v.tuple([v.number(), v.any()]);
/** Copies leave this much of the feed to entries that exist nowhere else. */
const reservedBytes = 2 ** 21;

export class AgreementCopies {
  readonly #entries: SharedEntries;

  constructor(entries: SharedEntries, former: readonly FormerFeed[]) {
    this.#entries = entries;
    const own = former.filter(({ store, author }) => store === 'variables' && author === entries.self);
    for (const [key, copy] of own.flatMap((feed) => [...feed.entries])) {
      if (key.startsWith(copyKey.prefix)) entries.set(copyKey(key.slice(copyKey.prefix.length)), copy);
    }
  }

  get(name: string): Agreed | undefined {
    const copy = this.#entries.own(copyKey(name));
    return v.is(copySchema, copy) ? fromEntry(copy[1], copy[0]) : undefined;
  }

  /** A value that does not fit into the feed has no copy. */
  set(name: string, agreed: Agreed | undefined): void {
    if (this.get(name)?.version === agreed?.version) return;
    this.#entries.delete(copyKey(name));
    if (agreed === undefined || this.#entries.roomBytes < reservedBytes) return;
    const copy = [agreed.version, toEntry(agreed)];
    attempt(() => this.#entries.set(copyKey(name), copy), 'PAYLOAD_TOO_LARGE', 'LIMIT_EXCEEDED');
  }
}
