/**
 * Pages and counts a selection that names sites. The hub's own homes come first. The sites then share each page, because
 * one order over the whole fleet would take a page from every site for each page of the result.
 */
import { byText } from '../../../../base/collections/sorted.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { leftOutInWords, type SiteLeftOut } from '../../../../base/links/left-out.ts';
import type { Condition, Vocabulary, Where } from '../../../../base/selection/conditions.ts';
import type { Reach } from '../../../bulk/node/sites.ts';
import type { ScanOptions, SelectionCount, SelectionPage } from '../../../selections/api/selection.ts';
import { maxPageBytes, pathOf } from '../../../selections/node/scan.ts';
import type { Counting, SelectionReader } from '../../../selections/node/sites.ts';
import { Tally } from '../../../selections/node/tally.ts';
import { bothUnreadable } from '../../../selections/node/unreadable.ts';
import { askInTurns, maxSitesAsked } from '../calls/search.ts';
import { type Cursor, type Place, readCursor, writeCursor } from './cursor.ts';
import { leftOutFor } from './failures.ts';
import type { OperatingParts } from './parts.ts';
import { whereAt } from './reach.ts';
import { countFrom, type Item, pageFrom, type Speaker, speakerOf } from './replies.ts';
import { readCount, readPage } from './requests.ts';

export interface Selected {
  readonly vocabulary: Vocabulary;
  readonly conditions: readonly Condition[];
  readonly own: SelectionReader<Item> | undefined;
  readonly sites: NonNullable<Reach['sites']>;
}

type Limited = ScanOptions & { readonly limit: number };
type PageOptions = Limited & { readonly fields?: readonly string[]; readonly oldestFirst?: boolean };

/**
 * How long a site may take for a page or a count, unless `timeoutMs` is given. It is then left out. Milliseconds.
 * @limit Links
 */
const siteReadMs = 30_000;
/** A site sends at least this many groups, because one that is small there may be large in the sum. */
const leastGroups = 100;

export class FleetReader implements SelectionReader<Item> {
  readonly #parts: OperatingParts;
  readonly #selected: Selected;

  constructor(parts: OperatingParts, selected: Selected) {
    this.#parts = parts;
    this.#selected = selected;
  }

  async start({ signal, timeoutMs, onAbsent }: ScanOptions): Promise<string> {
    return writeCursor({ own: await this.#selected.own?.start({ signal, timeoutMs, onAbsent }), last: '', open: [] });
  }

  async page(options: PageOptions): Promise<SelectionPage<Item>> {
    const { own, vocabulary } = this.#selected;
    for (const field of options.fields ?? []) pathOf(field, vocabulary);
    const { cursor, queue } = await this.#resume(options);
    const here = cursor.own === undefined ? undefined : await own?.page({ ...options, after: cursor.own });
    if (here?.next !== undefined) return { ...here, next: writeCursor({ ...cursor, own: here.next }) };

    const items = [...(here?.items ?? [])];
    let { last } = cursor;
    let unreadable = here?.unreadable;
    let bytes = encodeValue(items).length;
    // In one round, no site has two turns. So a quick one cannot crowd out the others.
    while (queue.length > 0 && items.length < options.limit && bytes < maxPageBytes) {
      const unserved: Place[] = [];
      const served: Place[] = [];
      for (const [place, page] of await this.#round(queue, { ...options, limit: options.limit - items.length })) {
        const [site] = place;
        if (site > last) last = site;
        if (page === undefined) continue;
        const isTooMuch = items.length + page.items.length > options.limit || bytes >= maxPageBytes;
        if (page.items.length > 0 && isTooMuch) unserved.push(place);
        else {
          unreadable = bothUnreadable(unreadable, page.unreadable);
          items.push(...page.items);
          bytes += encodeValue(page.items).length;
          if (page.next !== undefined) served.push([site, page.next]);
        }
      }
      queue.splice(queue.findLastIndex(([site]) => site <= last) + 1, 0, ...served);
      queue.unshift(...unserved);
    }
    const age = ({ startedAt = 0 }: Item): number => (options.oldestFirst ? startedAt : -startedAt);
    items.sort((a, b) => (vocabulary.sort === 'workflows' ? age(a) - age(b) : byText(a.id, b.id)));
    const open = queue.filter(([site]) => site <= last);
    const next = queue.length === 0 ? undefined : writeCursor({ last, open });
    return { items, next, ...(unreadable && { unreadable }) };
  }

  /** Asks sites for a share of a page each, until that is full. The result has them in the order of the queue. */
  async #round(queue: Place[], options: PageOptions): Promise<Map<Place, SelectionPage<Item> | undefined>> {
    const limit = Math.ceil(options.limit / Math.min(maxSitesAsked, queue.length));
    const pages = new Map<Place, SelectionPage<Item> | undefined>();
    let found = 0;
    const ask = async (place: Place): Promise<void> => {
      pages.set(place, undefined);
      const page = await this.#ask(place, readPage, { ...options, limit }, (speaker, sent) =>
        pageFrom(speaker, sent, this.#selected.vocabulary.sort, limit),
      );
      pages.set(place, page);
      found += page?.items.length ?? 0;
    };
    await askInTurns(queue, ask, { goesOn: () => found < options.limit });
    return pages;
  }

  async count({ onProgress, ...given }: Counting): Promise<SelectionCount> {
    const { own, vocabulary } = this.#selected;
    const options = { ...given, limit: Math.max(given.limit, leastGroups) };
    const { by, limit } = options;
    const tally = new Tally(by.map((field) => pathOf(field, vocabulary)));
    const { cursor, queue } = await this.#resume(options);
    // Otherwise a group that one home has folded into `others` may be among the groups of another.
    const areApart =
      queue.length + (own ? 1 : 0) === 1 || by.some((field) => ['home', ...vocabulary.placedBy].includes(field));
    const add = (part: SelectionCount | undefined): void => {
      if (part !== undefined) tally.merge({ ...part, isExact: part.isExact && (areApart || part.others === 0) });
      onProgress?.(tally.total);
    };
    if (cursor.own !== undefined) add(await own?.count({ ...options, onProgress, after: cursor.own }));
    await askInTurns(queue, async (place) =>
      add(await this.#ask(place, readCount, options, (speaker, sent) => countFrom(speaker, sent, by, limit))),
    );
    return tally.result(given.limit);
  }

  /** Resolves with the sites that are still to be read, and reports those of them that cannot be asked. */
  async #resume(options: ScanOptions): Promise<{ cursor: Cursor; queue: Place[] }> {
    const { names, leftOut } = this.#selected.sites;
    const cursor = readCursor(options.after ?? (await this.start(options)));
    const open = new Map(cursor.open);
    report(
      leftOut.filter(({ site }) => site > cursor.last || open.has(site)),
      options,
    );
    // A client may have written the cursor, so only the terms decide which sites are asked.
    const named = new Set(names);
    const begun = [...open].filter(([site]) => named.has(site) && site <= cursor.last);
    const later = names.filter((site) => site > cursor.last).map((site): Place => [site, undefined]);
    return { cursor, queue: [...begun, ...later] };
  }

  /** Resolves with undefined if the site is left out. */
  async #ask<Reply>(
    [site, after]: Place,
    request: typeof readPage,
    { signal, timeoutMs = siteReadMs, onAbsent, limit, after: _, ...options }: Limited,
    check: (speaker: Speaker, sent: unknown) => Reply,
  ): Promise<Reply | undefined> {
    const { peers, homes } = this.#parts;
    const { vocabulary, conditions } = this.#selected;
    const input = { of: vocabulary.sort, where: whereAt(site, vocabulary, conditions) as Where, after, limit, options };
    try {
      const sent = await peers.ask(site, request, input, { signal, timeoutMs });
      return check(speakerOf(homes, site, vocabulary.sort), sent);
    } catch (error) {
      report([leftOutFor(peers, site, error, signal)], { onAbsent });
      return undefined;
    }
  }
}

function report(leftOut: readonly SiteLeftOut[], { onAbsent }: ScanOptions): void {
  for (const why of leftOut) onAbsent?.(why.site, why);
  if (onAbsent !== undefined || leftOut.length === 0) return;
  const text = `The selection lacks linked sites. ${leftOutInWords(leftOut).join(' ')} A page or a count can go on with onAbsent.`;
  throw new QuorateError('NO_QUORUM', text, { absent: leftOut.map(({ site }) => site) });
}
