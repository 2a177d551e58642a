/**
 * Brings the copy of one map up to date. It follows the hub's log, and compares ranges of keys where that has a gap: for
 * the first copy, after a long absence, and after a restore. Each page is stored with its progress, so it resumes anywhere.
 */

import type * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { maxLargeValueBytes, referenceIn, valueBytes } from '../../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { storedSchema } from '../../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { type CommandClient, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import type { LinkRequest, Links } from '../../wire/links.ts';
import { changesRequest, differenceRequest, digestOf, matchRequest, pieceBytes, valueRequest } from '../protocol.ts';
import { type Change, fingerprintsPage } from '../rows/requests.ts';
import { type Catalog, copyOf, type Item, itemKey } from './catalog.ts';

export interface CopyParts {
  readonly links: Pick<Links, 'ask' | 'follow'>;
  readonly catalog: Pick<Catalog, 'write' | 'checkRoom'>;
  readonly client: Pick<CommandClient, 'query'>;
  readonly signal: AbortSignal;
}

type OwnRange = v.InferOutput<typeof fingerprintsPage>;

export class MapCopy {
  readonly #parts: CopyParts;
  #item: Item;

  constructor(parts: CopyParts, item: Item) {
    this.#parts = parts;
    this.#item = item;
  }

  /** Resolves when the copy has all changes up to `head`. */
  async update(head: number): Promise<void> {
    try {
      await this.#catchUp(head);
    } catch (error) {
      if (!isQuorateError(error, 'LIMIT_EXCEEDED')) throw error;
      await this.#updateHeld();
      await this.#catchUp(head);
    }
  }

  async remove(): Promise<void> {
    for (;;) {
      const { keys } = await this.#ownRange(undefined);
      if (keys.length === 0) break;
      await this.#write(keys.map(deletionOf), { head: 0 });
    }
    await this.#parts.catalog.write(itemKey('maps', this.#item.name), undefined);
  }

  async #catchUp(head: number): Promise<void> {
    if (this.#item.head === 0) this.#item = { ...this.#item, head, comparing: {} };
    else if (this.#item.head !== head) await this.#followLog(head);
    while (this.#item.comparing !== undefined) {
      const { after } = this.#item.comparing;
      const { changes, next } = await this.#compare(after, await this.#ownRange(after));
      // Progress alone is not worth a write to the disk.
      if (changes.length === 0 && next !== undefined) this.#item = { ...this.#item, ...comparedUpTo(next) };
      else await this.#store(changes, comparedUpTo(next));
    }
  }

  /** Makes room in a full mirror, by applying the hub's changes only to the keys that the copy already has. */
  async #updateHeld(): Promise<void> {
    let after: string | undefined;
    for (let own = await this.#ownRange(after); own.keys.length > 0; own = await this.#ownRange(after)) {
      const { changes, next } = await this.#compare(after, { ...own, next: own.keys.at(-1) });
      const held = changes.filter(([key]) => own.keys.includes(key));
      for (const change of held) await this.#store([change]).catch(ignoring('LIMIT_EXCEEDED'));
      after = next;
    }
  }

  async #followLog(head: number): Promise<void> {
    for (;;) {
      const { name, head: cursor } = this.#item;
      const page = await this.#ask(changesRequest, { name, cursor });
      if (page.cursor === cursor && !page.hasGap) return;
      if (page.hasMore && page.cursor <= cursor) throw malformed('a page of changes that does not advance');
      await this.#store(page.changes, { head: page.cursor, ...(page.hasGap && { comparing: {} }) });
      // Stop at the listed head, or a map that keeps changing would hold up the others.
      if (!page.hasMore || page.cursor >= head) return;
    }
  }

  /** Deletes the entries that the hub lacks in a range, and returns those that differ, up to the key `next`. */
  async #compare(
    after: string | undefined,
    { keys, fingerprints, next: until }: OwnRange,
  ): Promise<{ readonly changes: readonly Change[]; readonly next: string | undefined }> {
    const range = { name: this.#item.name, after, until };
    if (keys.length > 0 && (await this.#ask(matchRequest, { ...range, digest: digestOf(fingerprints) })).isSame) {
      return { changes: [], next: until };
    }
    const { changes, unmatched, next = until } = await this.#ask(differenceRequest, { ...range, fingerprints });
    if (next !== undefined && after !== undefined && next <= after) throw malformed('a range that does not advance');
    const changed = new Map(changes);
    const gone = keys
      .filter((key, index) => unmatched.includes(fingerprints[index] as number) && !changed.has(key))
      .filter((key) => next === undefined || key <= next);
    if (gone.length > 0) await this.#write(gone.map(deletionOf));
    return { changes, next };
  }

  /** Stores changes in order. A reference from the hub is never stored, because it could name one of the site's values. */
  async #store(changes: readonly Change[], progress?: Partial<Item>): Promise<void> {
    let pending: Change[] = [];
    for (const [key, value] of changes) {
      if (value === undefined || referenceIn(value) === undefined) {
        pending.push([key, value]);
        continue;
      }
      if (pending.length > 0) await this.#write(pending);
      pending = [];
      await this.#storeLarge(key, value);
    }
    await this.#write(pending, progress);
  }

  /** A page may be sent many times, so a large value is fetched only if it is missing, and fits. */
  async #storeLarge(key: string, reference: Uint8Array): Promise<void> {
    const { client, catalog } = this.#parts;
    const found = unwrap(await client.query({ kind: 'map.get', name: copyOf(this.#item.name), key }));
    const [held] = found === undefined ? [new Uint8Array()] : parseReply(storedSchema, found);
    if (Buffer.compare(held, reference) === 0) return;
    await catalog.checkRoom(valueBytes(reference) - valueBytes(held));
    await this.#write([[key, await this.#fetch(key)]]);
  }

  /** Resolves with undefined if the entry was deleted meanwhile. */
  async #fetch(key: string): Promise<Uint8Array | undefined> {
    const { links, signal } = this.#parts;
    const pieces: Uint8Array[] = [];
    for await (const { piece } of links.follow(hubName, valueRequest, { name: this.#item.name, key }, { signal })) {
      if (pieces.push(piece) > maxLargeValueBytes / pieceBytes) throw malformed('a value that is too large');
    }
    const value = Buffer.concat(pieces);
    if (referenceIn(value) !== undefined) throw malformed('a reference in place of a value');
    return pieces.length === 0 ? undefined : value;
  }

  async #write(changes: readonly Change[], progress?: Partial<Item>): Promise<void> {
    const { catalog, signal } = this.#parts;
    signal.throwIfAborted();
    const item = { ...this.#item, ...progress };
    await catalog.write(itemKey('maps', item.name), item, { name: copyOf(item.name), changes });
    this.#item = item;
  }

  async #ownRange(after: string | undefined): Promise<OwnRange> {
    const { client, signal } = this.#parts;
    const answer = await client.query({ kind: 'map.fingerprints', name: copyOf(this.#item.name), after }, { signal });
    return parseReply(fingerprintsPage, unwrap(answer));
  }

  #ask<Input, Reply>(request: LinkRequest<Input, Reply>, input: Input): Promise<Reply> {
    return this.#parts.links.ask(hubName, request, input, { signal: this.#parts.signal });
  }
}

const deletionOf = (key: string): Change => [key, undefined];

const comparedUpTo = (after: string | undefined): Partial<Item> =>
  after === undefined ? { comparing: undefined, isReadable: true } : { comparing: { after } };

export const malformed = (what: string): QuorateError =>
  new QuorateError('UNSUPPORTED_VALUE', `The hub has sent ${what}. Check that it runs a release of Quorate.`);
