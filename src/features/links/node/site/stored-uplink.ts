/** The row in which a site keeps its link, and this node's copy of it. All devices of the site share it. */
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
import { linksTopic, uplinkAnswer } from '../../validator/commands.ts';
import type { Enrolment, Uplink } from '../../validator/rows.ts';

/** This interval only makes up for a lost event. */
const rereadMs = 600_000;

type Stored = v.InferOutput<typeof uplinkAnswer>;

export class StoredUplink {
  row: Uplink | undefined;
  /** The site has banned its hub. */
  isBanned = false;
  isRead = false;
  readonly #store: Store;
  readonly #onChange: () => void;
  readonly #following: Following;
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
    const stored = await readWith(this.#store.client, options);
    this.#apply(number, stored);
    return stored.uplink;
  }

  /** Reads the row from this device's replica, without a quorum. That may be behind, so any `read` prevails. */
  async readOwn(options?: OrderingOptions): Promise<void> {
    if (this.#applied === 0) this.#apply(0, await readWith(this.#store.client.replica, options));
  }

  #apply(number: number, { uplink, isBanned }: Stored): void {
    if (number < this.#applied) return;
    const hasChanged = isBanned !== this.isBanned || !isSame(uplink?.enrolment, this.row?.enrolment);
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
}

const readWith = async (client: CommandClient, options: OrderingOptions | undefined): Promise<Stored> =>
  parseReply(uplinkAnswer, unwrap(await client.query({ kind: 'links.uplink' }, options)));

const isSame = (one: unknown, other: unknown): boolean => Buffer.compare(encodeValue(one), encodeValue(other)) === 0;
