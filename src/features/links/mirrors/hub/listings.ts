/** Tells each site the heads of what it mirrors. Sites with the same pattern share its listing, and a change wakes only those. */
import { type Clock, pause } from '../../../../base/runtime/clock.ts';
import type { Pattern, Sort } from '../patterns.ts';
import { byId, checkCount, digestOfListing, type Head, type Listing } from '../protocol.ts';
import { Wakeup } from '../wakeup.ts';

/** Changes that follow each other within this time travel together. */
const gatherMs = 1_000;

interface Shared {
  readonly rule: Pattern;
  readonly sites: Set<Wakeup>;
  heads?: Promise<readonly Head[]> | undefined;
}

const keyOf = ([sort, name, isPrefix]: Pattern): string => `${sort} ${isPrefix} ${name}`;

export class Listings {
  readonly #clock: Clock;
  readonly #list: (pattern: Pattern) => Promise<readonly Head[]>;
  readonly #byPattern = new Map<string, Shared>();

  constructor(clock: Clock, list: (pattern: Pattern) => Promise<readonly Head[]>) {
    this.#clock = clock;
    this.#list = list;
  }

  onChange(sort: Sort, name: string): void {
    outdate(this.#byPattern.get(keyOf([sort, name, false])));
    for (let length = 0; length <= name.length; length++) {
      outdate(this.#byPattern.get(keyOf([sort, name.slice(0, length), true])));
    }
  }

  onGap(): void {
    for (const shared of this.#byPattern.values()) outdate(shared);
  }

  /** Yields a full listing, unless `digest` shows that the site has it, and then each change. */
  async *follow(patterns: readonly Pattern[], digest: number, signal: AbortSignal): AsyncGenerator<Listing> {
    checkCount(patterns.length);
    const wakeup = new Wakeup();
    const all = patterns.map((pattern) =>
      this.#byPattern.getOrInsertComputed(keyOf(pattern), () => ({ rule: pattern, sites: new Set<Wakeup>() })),
    );
    for (const { sites } of all) sites.add(wakeup);
    try {
      let sent = await this.#read(all);
      yield this.#dated(
        digestOfListing(patterns, sent) === digest ? { heads: [] } : { rules: patterns, heads: [...sent.values()] },
      );
      for (;;) {
        await wakeup.wait(signal);
        const present = await this.#read(all);
        const heads = [...differences(sent, present)];
        sent = present;
        if (heads.length === 0) continue;
        yield this.#dated({ heads });
        await pause(this.#clock, gatherMs, signal);
      }
    } finally {
      for (const { rule: pattern, sites } of all) {
        sites.delete(wakeup);
        if (sites.size === 0) this.#byPattern.delete(keyOf(pattern));
      }
    }
  }

  #dated(listing: Omit<Listing, 'date'>): Listing {
    return { ...listing, date: Math.floor(this.#clock.wallNow()) };
  }

  async #read(all: readonly Shared[]): Promise<Map<string, Head>> {
    const listed = all.map((shared) => {
      shared.heads ??= this.#list(shared.rule).catch((error: unknown) => {
        shared.heads = undefined;
        throw error;
      });
      return shared.heads;
    });
    const heads = byId((await Promise.all(listed)).flat());
    checkCount(heads.size);
    return heads;
  }
}

function outdate(shared: Shared | undefined): void {
  if (shared?.heads === undefined) return;
  shared.heads = undefined;
  for (const site of shared.sites) site.wake();
}

function* differences(sent: ReadonlyMap<string, Head>, present: ReadonlyMap<string, Head>): Generator<Head> {
  for (const [id, head] of present) if (sent.get(id)?.[2] !== head[2]) yield head;
  for (const [id, [sort, name]] of sent) if (!present.has(id)) yield [sort, name, 0];
}
