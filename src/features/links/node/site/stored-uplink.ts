/** The rows in which a site keeps its link and its roster, and this node's copy of them. All its devices share them. */

import type * as v from 'valibot';
import { reportUnless } from '../../../../base/catching.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import {
  type CommandClient,
  type Following,
  isExpected,
  parseReply,
  type Store,
  unwrap,
} from '../../../../protocols/store/store.ts';
import { linksTopic, rememberedAnswer, rosterAnswer, uplinkAnswer } from '../../validator/commands.ts';
import type { Enrolment, Uplink } from '../../validator/rows.ts';
import { digestOfRoster, type Roster, readRoster } from '../../wire/roster.ts';

/** This interval only makes up for a lost event. */
const rereadMs = 600_000;

type Stored = v.InferOutput<typeof uplinkAnswer> & { readonly roster: Roster | undefined };

export class StoredUplink {
  row: Uplink | undefined;
  /** The site has banned its hub. */
  isBanned = false;
  roster: Roster | undefined;
  /** The neighbours that the site has banned. */
  banned: readonly string[] = [];
  isRead = false;
  readonly #store: Store;
  readonly #onChange: () => void;
  readonly #following: Following;
  #rosterDigest: string | undefined;
  #reads = 0;
  #applied = 0;

  constructor(store: Store, onChange: () => void) {
    this.#store = store;
    this.#onChange = onChange;
    this.#following = store.client.replica.follow({
      topics: [linksTopic],
      everyMs: rereadMs,
      read: async (signal) => {
        await this.readOwn({ signal });
        await this.read({ signal });
      },
      onError: reportUnless(store.onError, 'reading the link', isExpected),
    });
  }

  stop(): void {
    this.#following.stop();
  }

  /** Reads the row from a quorum. */
  async read(options?: OrderingOptions): Promise<Uplink | undefined> {
    const number = ++this.#reads;
    const stored = await this.#readWith(this.#store.client, options);
    this.#apply(number, stored);
    return stored.uplink;
  }

  /** Reads the row from this device's replica, without a quorum. That may be behind, so any `read` prevails. */
  async readOwn(options?: OrderingOptions): Promise<void> {
    if (this.#applied === 0) this.#apply(0, await this.#readWith(this.#store.client.replica, options));
  }

  async #readWith(client: CommandClient, options: OrderingOptions | undefined): Promise<Stored> {
    const stored = parseReply(uplinkAnswer, unwrap(await client.query({ kind: 'links.uplink' }, options)));
    if (stored.rosterDigest === undefined) return { ...stored, roster: undefined };
    if (stored.rosterDigest === this.#rosterDigest) return { ...stored, roster: this.roster };
    const signed = parseReply(rosterAnswer, unwrap(await client.query({ kind: 'links.roster' }, options)));
    return { ...stored, rosterDigest: signed && digestOfRoster(signed), roster: signed && readRoster(signed) };
  }

  #apply(number: number, { uplink, isBanned, banned, roster, rosterDigest }: Stored): void {
    if (number < this.#applied) return;
    const before = [this.isBanned, this.banned, this.#rosterDigest, this.row?.enrolment];
    const hasChanged = !isSame(before, [isBanned, banned, rosterDigest, uplink?.enrolment]);
    this.roster = roster;
    this.#rosterDigest = rosterDigest;
    this.banned = banned;
    this.#applied = number;
    this.row = uplink;
    this.isBanned = isBanned;
    this.isRead = true;
    if (hasChanged) this.#onChange();
  }

  whenEnrolled(
    error: () => Error,
    { signal, timeoutMs = this.#store.timeoutMs }: OrderingOptions = {},
  ): Promise<Enrolment> {
    return this.#store.client.until({
      topic: linksTopic,
      signal,
      deadline: { afterMs: timeoutMs, error },
      read: async (over) => (await this.read({ signal: over }))?.enrolment,
    });
  }

  /** Changes the row atomically, and writes nothing if it stays the same. `change` may be applied to its own result. */
  async update(change: (row: Uplink | undefined) => Uplink, options: OrderingOptions): Promise<Uplink> {
    for (;;) {
      const row = await this.read(options);
      const changed = change(row);
      if (isSame(changed, row)) return changed;
      const uplink = { ...changed, revision: changed.revision + 1 };
      if (unwrap(await this.#store.client.repeat({ kind: 'links.save', uplink }, options)) === false) continue;
      await this.read(options);
      return uplink;
    }
  }

  /** Like `update`, for the roster. */
  async updateRoster(revise: (held: Roster | undefined) => Roster | undefined): Promise<void> {
    const { client } = this.#store;
    for (;;) {
      await this.read();
      const roster = revise(this.roster)?.signed;
      if ((roster && digestOfRoster(roster)) === this.#rosterDigest) return;
      unwrap(await client.repeat({ kind: 'links.keepRoster', former: this.#rosterDigest, roster }));
    }
  }

  /** Resolves with the addresses at which the site has met its neighbours, by their names. It needs no quorum. */
  async remembered(options: OrderingOptions): Promise<Map<string, readonly string[]>> {
    if (this.roster === undefined) return new Map();
    const answer = await this.#store.client.replica.query({ kind: 'links.remembered' }, options);
    return new Map(parseReply(rememberedAnswer, unwrap(answer)));
  }

  async remember(name: string, addresses: readonly string[]): Promise<void> {
    unwrap(await this.#store.client.repeat({ kind: 'links.remember', name, addresses }));
  }
}

const isSame = (one: unknown, other: unknown): boolean => Buffer.compare(encodeValue(one), encodeValue(other)) === 0;
