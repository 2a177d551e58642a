/** One connected device of a neighbour, under one grant: its card, and this device's side of the meetings with it. */
import { isOneOf, reportUnless } from '../../../../base/catching.ts';
import { QuorateError, stopped } from '../../../../base/errors.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { sharedRun } from '../../../../base/runtime/shared-run.ts';
import { intersection, isWithin, type Names } from '../../../../crdt/documents/names.ts';
import type { Ask, Request } from '../../../../protocols/documents/closed/meeting.ts';
import { Reconciler } from '../../../../protocols/documents/closed/reconciler.ts';
import type { LinkPeer, Links } from '../../wire/links.ts';
import { documentsIn } from '../../wire/readable.ts';
import { PacedLink } from '../paced-link.ts';
import { type Card, cardRequest, meetRequest, newsRequest } from '../requests.ts';
import { GuardedMeeting, type GuardParts } from './guarded-meeting.ts';
import { isAmong } from './scope.ts';

export interface DeviceParts extends Runtime, GuardParts {
  readonly links: Links;
  /** What the device is called within its site. */
  readonly device: string;
  readonly onCard: () => void;
}

/** Stands for the card of a device that gives none. It has not kept anything yet, and sends news when it does. */
const noCard: Card = { revision: -1, keeps: [], reaches: [] };

/** A meeting holds the digests of its last comparison, so it is replaced after this time without one. */
const idleMs = 10_000;

export const idOf = (site: string | undefined, device: string): string => `${site}/${device}`;

export const isAway = (error: unknown): boolean =>
  isOneOf(error, 'NOT_DELIVERED', 'UNKNOWN_OUTCOME', 'REJECTED', 'RATE_LIMITED', 'STOPPED');

export class Device {
  readonly id: string;
  readonly peer: LinkPeer;
  readonly readable: readonly Names[];
  readonly writable: readonly Names[];
  readonly reconciler: Reconciler;
  /** It has read this device's card since the last news. */
  isWatching = false;
  readonly #parts: DeviceParts;
  readonly #sender: { readonly device: string };
  readonly #stopping = new AbortController();
  readonly #link: PacedLink;
  readonly #idle: Alarm;
  #meeting: GuardedMeeting;
  #card: Card | undefined;
  /** Undefined while the card is missing or outdated, and nobody has needed it. */
  #reading: Promise<Card> | undefined;
  /** What it keeps, by its card or by its latest comparison. */
  #keeps: readonly Names[] = [];
  /** The names for which it is a partner. */
  #partnerFor: readonly Names[] = [];
  /** Describes what the two shared at the last comparison. */
  #compared: string | undefined;

  constructor(parts: DeviceParts) {
    const { peer, device, links } = parts;
    this.#parts = parts;
    this.id = idOf(peer.name, device);
    this.peer = peer;
    this.readable = documentsIn(peer.grant, 'read');
    this.writable = documentsIn(peer.grant, 'write');
    this.#sender = { device: links.nearby?.device as string };
    this.#link = new PacedLink(parts, peer.name, { device, signal: this.#stopping.signal });
    const meet = (): GuardedMeeting => new GuardedMeeting(this.id, parts, (name) => isAmong(this.#keeps, name));
    this.#meeting = meet();
    this.#idle = new Alarm(parts.clock, () => (this.#meeting = meet()));
    this.reconciler = new Reconciler(
      { differences: () => this.#differences(), exchange: (name) => this.#exchange(name), isAway },
      parts,
    );
  }

  /** What this device keeps, as far as the other may know. */
  get shared(): Names[] {
    return intersection(this.#parts.scope.shared, this.readable);
  }

  /** Returns the devices to which it passes on the changes of all these names, or undefined without its card. */
  reachedFor(names: Names): readonly string[] | undefined {
    const hasAll = (some: readonly Names[]): boolean => some.some((outer) => isWithin(names, outer));
    if (!hasAll(this.writable)) return [];
    return this.#card && (hasAll(this.#card.keeps) ? this.#card.reaches : []);
  }

  /** Compares with a partner that is new, or with which this device now shares other documents. */
  setPartnerFor(names: readonly Names[]): void {
    this.#partnerFor = names;
    if (names.length === 0) this.#compared = undefined;
    else this.#readCard().then(() => this.#compareIfChanged(), this.#report);
  }

  /** Its card may have changed. */
  onNews(): void {
    this.#reading = undefined;
    this.reconciler.resume();
  }

  /** News is lost only with its connection or its grant, and the other side then reads the card anyway. */
  sendNews(): void {
    this.isWatching = false;
    this.#link.ask(newsRequest, this.#sender).catch(this.#report);
  }

  answer(request: Request, keeps: readonly Names[] | undefined): Promise<unknown> {
    this.#keeps = keeps ?? this.#keeps;
    if (request.kind === 'compare') this.#idle.set(this.#parts.clock.now() + idleMs);
    return this.#meeting.answer(request);
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#idle.cancel();
    this.reconciler.stop();
  }

  #compareIfChanged(): void {
    const shared = JSON.stringify([this.#partnerFor, this.#card?.revision, this.#parts.scope.revision]);
    if (shared !== this.#compared) this.reconciler.compare();
    this.#compared = shared;
  }

  async *#differences(): AsyncGenerator<string> {
    const { keeps } = await this.#readCard();
    if (intersection(keeps, this.shared).length > 0) yield* this.#meeting.differences(this.#ask);
  }

  async #exchange(name: string): Promise<void> {
    if (isAmong((await this.#readCard()).keeps, name)) await this.#meeting.exchange(name, this.#ask);
  }

  #readCard(): Promise<Card> {
    this.#reading ??= this.#fetchCard();
    return this.#reading;
  }

  readonly #fetchCard = sharedRun(async () => {
    const card = (await this.#link.ask(cardRequest, this.#sender).catch(this.#report)) ?? noCard;
    this.#card = card;
    this.#keeps = card.keeps;
    this.#parts.onCard();
    return card;
  });

  readonly #ask: Ask = (request, reply) => {
    const keeps = request.kind === 'compare' ? this.shared : undefined;
    return this.#link.ask({ ...meetRequest, reply }, { ...this.#sender, request, keeps });
  };

  readonly #report = (error: unknown): undefined =>
    reportUnless(this.#parts.onError, 'sharing documents with a neighbour', QuorateError)(error);
}
