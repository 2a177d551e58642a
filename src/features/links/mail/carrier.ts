/** Carries the channels of a group across links, and leaves the others to the carrier of its mesh. */

import { defaultLimits } from '../../../base/access/grant.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Deadline } from '../../../base/runtime/waiting.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { Carrier, Courier, LinkState, Receiver, SendingGroup } from '../../messages/channels/carrier.ts';
import type { Batch, ChannelKey, Lane, Mark } from '../../messages/channels/commands.ts';
import { endsOf } from '../../messages/channels/former-names.ts';
import { beginning } from '../../messages/channels/history.ts';
import { digestOf } from '../wire/keys.ts';
import type { Links } from '../wire/links.ts';
import { type Departure, exportBatch, largestValue } from './border.ts';
import { type FarGroup, farGroupOf, type Side } from './far-groups.ts';
import type { SealedMail } from './sealed-mail.ts';
import { type Delivery, deliverRequest, type Receipt, type WireBatch } from './wire.ts';

/** Messages grow when the peer translates them, and their batch must still fit into one command. */
const batchBytes = 16 * 1024;
/** Each batch with large values takes a round trip of its own, so they share one up to this size. */
const largeBytes = 2 << 20;
/** A peer has this long to answer, and more for large values, as on a link of 64 kbit/s. Milliseconds. */
const answerMs = 60_000;
const slowestBytesPerMs = 8;

export interface LinkCarrierParts {
  readonly links: Links;
  readonly homes: Pick<Homes, 'isLinked'>;
  readonly side: Side;
  readonly clock: Clock;
  readonly couriers: SealedMail;
  readonly inner: Carrier;
  readonly from: SendingGroup;
}

export class LinkCarrier implements Carrier {
  readonly #parts: LinkCarrierParts;
  /** How often each peer's link has changed, such as by a new connection or grant. */
  readonly #changes = new Map<string, number>();
  /** The far homes that seem to have been replaced. Each is asked for its origin before the next delivery. */
  readonly #doubted = new Set<string>();

  constructor(parts: LinkCarrierParts) {
    this.#parts = parts;
  }

  homeOf(unit: string, signal: AbortSignal): Promise<string> {
    return this.#parts.inner.homeOf(unit, signal);
  }

  async isUnknown(unit: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#parts.inner.isUnknown?.(unit, signal)) === true;
  }

  linkTo(home: string): LinkState | undefined {
    const { links, couriers } = this.#parts;
    const peer = this.#groupOf(home)?.peer;
    if (peer === undefined || links.isForgotten(peer)) return undefined;
    const isUp = links.isUp(peer);
    const courierNews = isUp ? undefined : couriers.newsOf(peer);
    return { peer, isUp, changes: this.#changes.get(peer) ?? 0, grant: links.grantAt(peer), courierNews };
  }

  courierFor([name, lane]: ChannelKey): Courier | undefined {
    const { couriers } = this.#parts;
    const group = this.#groupOf(name);
    if (group === undefined || !couriers.serves(group.peer)) return undefined;
    const channel = { ...this.#endsOf(name, group), lane };
    const id = digestOf('stream', channel).slice(0, 22);
    return {
      batchBytes,
      read: async (signal) => {
        const { answer, ...known } = await couriers.read(group.peer, id, signal);
        if (answer === undefined) return known;
        const { origin, cursor } = answer.receipt;
        return { ...known, receipt: { version: answer.version, cursor, ...(origin && this.#originsOf(origin)) } };
      },
      hand: ({ version, origin, run, batch, marks }, signal) => {
        const delivery = { ...channel, expected: origin?.split(' ')[0], batch: this.#exported(group, batch) };
        return couriers.hand(group.peer, id, run, { version, delivery, marks }, signal);
      },
    };
  }

  onLinkChange(listener: (peer: string) => void): () => void {
    const { links, couriers } = this.#parts;
    const ofLinks = links.onChange((peer) => {
      this.#changes.set(peer, (this.#changes.get(peer) ?? 0) + 1);
      listener(peer);
    });
    const ofCouriers = couriers.onNews(listener);
    return () => {
      ofLinks();
      ofCouriers();
    };
  }

  async reach(home: string, former: string | undefined, signal: AbortSignal): Promise<Receiver | undefined> {
    const { links, inner } = this.#parts;
    const group = this.#groupOf(home);
    if (group === undefined) return inner.reach(home, former, signal);
    // The name may have been invited again since this node has read the links.
    if (links.isForgotten(group.peer)) await links.refresh({ signal });
    if (links.isForgotten(group.peer)) return undefined;

    if (!links.isUp(group.peer)) throw new QuorateError('NOT_DELIVERED', 'The link is down.');
    const [known, hub = links.origin] = former?.split(' ') ?? [];
    // This site has moved to another hub, which takes over only the channel to the former hub's root.
    if (hub !== links.origin && group.home !== rootName) return undefined;
    const isSure = known !== undefined && !this.#doubted.has(home);
    const origin = isSure ? known : (await this.#ask(home, group, { lane: 'calls' }, signal)).origin;
    if (origin === known) this.#doubted.delete(home);
    return origin === undefined ? undefined : this.#receiver(home, group, origin, signal);
  }

  #receiver(name: string, group: FarGroup, origin: string, signal: AbortSignal): Receiver {
    const { links } = this.#parts;
    const exchange = async (lane: Lane, batch?: WireBatch): Promise<Mark | undefined> => {
      const receipt = await this.#ask(name, group, { lane, expected: origin, batch }, signal);
      if (receipt.origin === origin) return receipt.cursor;
      this.#doubted.add(name);
      throw new QuorateError('CONFLICT', 'The receiver has been replaced. The channel turns to its successor.');
    };
    const exported = (batch: Batch): WireBatch => this.#exported(group, batch);
    return {
      ...this.#originsOf(origin),
      batchBytes,
      largeBytes: Math.floor(Math.min(largeBytes, largestValue(this.#limitsAt(group)))),
      allowsTurns: true,
      async preload(envelope, stop) {
        // Only what the border lets out may go ahead.
        const { values } = exported({ after: beginning, end: beginning, envelopes: [envelope] });
        for (const value of values) await links.preload(group.peer, value, { signal: stop });
      },
      cursor: (lane) => exchange(lane),
      async deliver(lane, batch) {
        const cursor = await exchange(lane, exported(batch));
        if (cursor === undefined)
          throw new QuorateError('WRONG_VERSION', 'The receiver has answered without a cursor.');
        return cursor;
      },
    };
  }

  async #ask(
    channel: string,
    group: FarGroup,
    part: Pick<Delivery, 'lane' | 'expected' | 'batch'>,
    stop: AbortSignal,
  ): Promise<Receipt> {
    const { links, clock } = this.#parts;
    stop.throwIfAborted();
    const bytes = part.batch?.values.reduce((sum, value) => sum + value.length, 0) ?? 0;
    const late = (): QuorateError => new QuorateError('TIMED_OUT', 'The other side of the link does not answer.');
    using deadline = new Deadline(clock, answerMs + bytes / slowestBytesPerMs, late);
    const delivery = { ...this.#endsOf(channel, group), ...part };
    return await links.ask(group.peer, deliverRequest, delivery, { signal: deadline.signal, inOrder: true });
  }

  #endsOf(channel: string, { home: to }: FarGroup): Pick<Delivery, 'from' | 'origin' | 'to'> {
    const { from } = this.#parts;
    const { origin = from.origin() as string } = endsOf(channel);
    return { from: from.name, origin, to };
  }

  /** All roots have the same origin, so a site adds its hub's id. A new hub then counts as a new receiver. */
  #originsOf(stated: string): Pick<Receiver, 'origin' | 'formerOrigin'> {
    const { links } = this.#parts;
    return { origin: links.site === undefined ? stated : `${stated} ${links.origin}`, formerOrigin: stated };
  }

  #limitsAt({ peer }: FarGroup): Departure['limits'] {
    return { ...defaultLimits, ...this.#parts.links.grantAt(peer)?.limits };
  }

  #exported(group: FarGroup, batch: Batch): WireBatch {
    const { from, side } = this.#parts;
    const isPartner = side.site !== undefined && side.hasRoot;
    return exportBatch(batch, { home: from.name, limits: this.#limitsAt(group), isPartner });
  }

  #groupOf(home: string): FarGroup | undefined {
    const { links, homes, side } = this.#parts;
    return farGroupOf(side, home, (name) => homes.isLinked(name) || links.isForgotten(name));
  }
}
