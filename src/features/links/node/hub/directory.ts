/** This node's copy of the hub's rows. An event makes it read the sites that have changed, and no others. */
import { reportUnless, whenSettled } from '../../../../base/catching.ts';
import { createIdentity, type Identity } from '../../../../base/identity/identity.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { type Following, isExpected, parseReply, type Store, unwrap } from '../../../../protocols/store/store.ts';
import { type Changes, changesAnswer, linksTopic, seedAnswer } from '../../validator/commands.ts';
import type { Hub, Site } from '../../validator/rows.ts';
import { keyOf } from '../keys.ts';

export interface Entry extends Site {
  readonly isBanned: boolean;
}

interface SigningHub extends Hub {
  readonly identity: Identity;
}

interface DirectoryEvents {
  onSite(name: string, before: Entry | undefined): void;
  onKey(): void;
}

/** This interval only makes up for a lost event. */
const rereadMs = 60_000;

export class Directory {
  /** All sites by name, including forgotten ones. */
  readonly sites = new Map<string, Entry>();
  hub: Hub | undefined;
  /** The copy has all changes from before this time, on the monotonic clock. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  readonly #store: Store;
  readonly #events: DirectoryEvents;
  readonly #following: Following;
  #signing: SigningHub | undefined;
  #cursor = 0;
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;

  constructor(store: Store, events: DirectoryEvents) {
    this.#store = store;
    this.#events = events;
    this.#following = store.client.follow({
      topics: [linksTopic],
      everyMs: rereadMs,
      read: () => this.refresh(),
      onError: reportUnless(store.onError, 'reading links', isExpected),
    });
  }

  stop(): void {
    this.#following.stop();
  }

  /** Callers without a timeout of their own share one read, which begins after they have asked. */
  refresh(options?: OrderingOptions): Promise<void> {
    if (options?.timeoutMs !== undefined) return this.#read(options);
    this.#next ??= whenSettled(this.#running).then(() => {
      this.#next = undefined;
      this.#running = this.#read();
      return this.#running;
    });
    return untilAborted(this.#next, options?.signal);
  }

  /** Fetches the hub's private key, which a node needs only to accept a site or to rotate. The hub must have one. */
  async signing(options?: OrderingOptions): Promise<SigningHub> {
    if (this.#signing === undefined || this.#signing.identity.id !== (this.hub && keyOf(this.hub))) {
      const answer = await this.#store.client.query({ kind: 'links.seed' }, options);
      const { hub, seed } = parseReply(seedAnswer, unwrap(answer));
      this.#signing = { ...hub, identity: createIdentity(seed) };
    }
    return this.#signing;
  }

  async #read(options?: OrderingOptions): Promise<void> {
    const { client, clock } = this.#store;
    const beganAt = clock.now();
    for (let hasMore = true; hasMore; ) {
      const answer = await client.query({ kind: 'links.changes', after: this.#cursor }, options);
      hasMore = this.#apply(parseReply(changesAnswer, unwrap(answer)));
    }
    this.confirmedAt = Math.max(this.confirmedAt, beganAt);
  }

  /** Returns true if there is more to read. Reads may overlap, so a page may be older than the copy. */
  #apply({ hub, changed, hasMore }: Changes): boolean {
    if (hub === undefined) return false;
    if (this.hub !== undefined && (hub.origin !== this.hub.origin || hub.restores !== this.hub.restores)) {
      this.#clear();
      return true;
    }
    if (hub.generation > (this.hub?.generation ?? -1)) {
      this.hub = hub;
      this.#events.onKey();
    }
    for (const { name, site, isBanned } of changed) {
      if (site.change <= this.#cursor) continue;
      const before = this.sites.get(name);
      this.#cursor = site.change;
      this.sites.set(name, { ...detached(site), isBanned });
      this.#events.onSite(name, before);
    }
    return hasMore;
  }

  /** Empties the copy after a restore of the hub, because no change reports the sites that it has lost. */
  #clear(): void {
    this.hub = undefined;
    this.#cursor = 0;
    for (const [name, before] of this.sites) {
      this.sites.delete(name);
      this.#events.onSite(name, before);
    }
  }
}

/** Copies the bytes of a site, which would otherwise keep their whole page in memory. */
const detached = ({ grant, device, ...rest }: Site): Site => ({
  ...rest,
  grant: grant && new Uint8Array(grant),
  device: device && { ...device, offer: new Uint8Array(device.offer) },
});
