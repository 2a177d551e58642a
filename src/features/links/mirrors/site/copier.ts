/** Keeps a site's mirror equal to the hub's listing. It runs on the device that holds the link. */

import { isDeepStrictEqual } from 'node:util';
import { whenSettled } from '../../../../base/catching.ts';
import { isQuorateError, messageOf } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { Fill } from '../../../../base/reporting/caps.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { delay } from '../../../../base/runtime/clock.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import { covers, intersection, type Pattern } from '../patterns.ts';
import {
  byId,
  checkCount,
  digestOfListing,
  type Head,
  headsRequest,
  idOf,
  type Listing,
  maxMirroredItems,
  mirroredItemsCap,
  tooManyText,
} from '../protocol.ts';
import { Wakeup } from '../wakeup.ts';
import { type Item, itemKey } from './catalog.ts';
import { HubReader } from './hub-reader.ts';
import { firstRetryMs, ItemCopier, longestRetryMs, never } from './item-copier.ts';
import { MapCopy } from './map-copy.ts';
import type { SiteParts } from './parts.ts';
import { bytesOfEditions, editionsCap } from './variable-copy.ts';

/** What the hub had at a date. */
interface Target {
  readonly date: number;
  readonly rules: readonly Pattern[] | undefined;
  readonly heads: ReadonlyMap<string, Head>;
}

export class Copier {
  readonly #parts: SiteParts;
  readonly #items = new Map<string, ItemCopier>();
  readonly #backoff: Backoff;
  #problem: string | undefined;
  #hasFailed = false;
  /** How full the mirror was after the last copy. */
  fills: readonly Fill[] = [];

  constructor(parts: SiteParts) {
    this.#parts = parts;
    this.#backoff = new Backoff(parts.home.store.rng, firstRetryMs, longestRetryMs);
  }

  /** Says why the mirror cannot catch up, if so. */
  get problem(): string | undefined {
    const [id, item] = this.#items.entries().find(([, { problem }]) => problem !== undefined) ?? [];
    return this.#problem ?? (item && `${JSON.stringify(id)}: ${item.problem}`);
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const failed = new AbortController();
      const halves = this.#session(firstOf(signal, failed.signal));
      await Promise.race(halves).catch((error: unknown) => {
        // The hub's errors arrive without their texts.
        const isTooMany =
          isQuorateError(error, 'LIMIT_EXCEEDED') && (error.data['limit'] ?? maxMirroredItems) === maxMirroredItems;
        // Health reports only a second failure in a row, because each change of the grant causes one.
        if (this.#hasFailed) this.#problem = isTooMany ? tooManyText : messageOf(error);
        this.#hasFailed = true;
      });
      failed.abort();
      this.#parts.age.onLost();
      await Promise.all(halves.map(whenSettled));
      await delay(this.#parts.home.store.clock, this.#backoff.next(), signal);
    }
  }

  /** Starts two loops: one receives listings, and one copies the latest. So a slow site skips those between. */
  #session(signal: AbortSignal): Promise<void>[] {
    const { links, catalog, age } = this.#parts;
    const wakeup = new Wakeup();
    const parts = { ...this.#parts, hub: new HubReader(links), onProgress: wakeup.wake };
    const held = catalog.items().filter(({ head, origin }) => head !== 0 && origin === links.origin);
    const heads = byId(held.map(({ sort, name, head }) => [sort, name, head]));
    let latest: Target = { date: 0, rules: catalog.get('rules'), heads };

    const listen = async (): Promise<void> => {
      const digest = digestOfListing(latest.rules, heads);
      for await (const listing of links.follow(hubName, headsRequest, { digest }, { signal })) {
        latest = withListing(latest, listing);
        age.onListing(listing.date);
        wakeup.wake();
      }
    };
    const copy = async (): Promise<void> => {
      for (let target: Target | undefined; ;) {
        await wakeup.wait(signal);
        if (target !== latest) {
          target = latest;
          await this.#updateCatalog(target, parts.hub, signal);
          for (const [id, [sort, name, head]] of target.heads) {
            this.#items
              .getOrInsertComputed(id, () => new ItemCopier(parts, sort, name))
              .aimAt({ head, date: target.date });
          }
        }
        signal.throwIfAborted();
        this.#backoff.reset();
        this.#hasFailed = false;
        this.#problem = undefined;
        const behind = [...this.#items.values()].filter(({ isCurrent }) => !isCurrent);
        const date = Math.min(target.date, ...behind.map(({ asOf }) => asOf));
        if (date > never) age.onCopied(date, target === latest && behind.length === 0);
        this.fills = await this.#measure(target);
      }
    };
    return [listen(), copy().finally(() => this.#stopItems([...this.#items.keys()]))];
  }

  async #stopItems(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.#items.get(id)?.stop()));
    for (const id of ids) this.#items.delete(id);
  }

  /** Gives each listed map and variable an item, and retires the others. */
  async #updateCatalog({ rules: patterns = [], heads }: Target, hub: HubReader, signal: AbortSignal): Promise<void> {
    const { catalog, links } = this.#parts;
    const origin = links.origin as string;
    const isGranted = ({ sort, name }: Item): boolean => patterns.some((pattern) => covers(pattern, sort, name));
    await this.#stopItems([...this.#items.keys()].filter((id) => !heads.has(id)));
    const unlisted = catalog.items().filter(({ sort, name }) => !heads.has(idOf(sort, name)));

    // A granted name without an item reads as empty. So a pattern is removed before its items, and added after them.
    const former = catalog.get('rules');
    if (!isDeepStrictEqual(former, patterns)) await this.#setPatterns(former && intersection(former, patterns));
    for (const [index, item] of unlisted.entries()) {
      const isKept = isGranted(item) && heads.size + index < maxMirroredItems;
      await this.#retire({ ...item, isReadable: item.isReadable && isKept }, hub, signal);
    }
    for (const [sort, name] of heads.values()) {
      const item = catalog.get(itemKey(sort, name));
      if (item?.origin === origin) continue;
      await catalog.write(itemKey(sort, name), { sort, name, isReadable: false, ...item, origin, head: 0 });
    }
    await this.#setPatterns(patterns);
  }

  async #measure({ heads }: Target): Promise<Fill[]> {
    const { catalog } = this.#parts;
    return [
      { ...mirroredItemsCap, used: heads.size },
      { ...editionsCap, used: bytesOfEditions(catalog.items()) },
      await catalog.fill(),
    ];
  }

  async #setPatterns(patterns: readonly Pattern[] | undefined): Promise<void> {
    const { catalog } = this.#parts;
    if (!isDeepStrictEqual(patterns, catalog.get('rules'))) await catalog.write('rules', patterns);
  }

  /** A variable that is still granted keeps its value while no node of the hub defines it, as during a deploy. */
  async #retire(item: Item, hub: HubReader, signal: AbortSignal): Promise<void> {
    const { catalog, home } = this.#parts;
    const key = itemKey(item.sort, item.name);
    if (item.sort === 'maps') await new MapCopy({ hub, catalog, client: home.store.client, signal }, item).remove();
    else if (!item.isReadable) await catalog.write(key, undefined);
    else if (item.head !== 0) await catalog.write(key, { ...item, head: 0 });
  }
}

function withListing(target: Target, { date, rules: patterns, heads: listed }: Listing): Target {
  const heads = byId([...(patterns === undefined ? target.heads.values() : []), ...listed]);
  for (const [id, [, , head]] of heads) if (head === 0) heads.delete(id);
  checkCount(heads.size);
  return { date, rules: patterns ?? target.rules, heads };
}
