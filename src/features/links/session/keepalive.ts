/**
 * Decides when to ping a silent peer, and when to give it up. Any frame shows that the peer is alive.
 *
 * While a request waits, the tolerated silence is the age of the newest request. So a dead link fails a new request
 * promptly, and a request that stays open for days costs no more than an idle link.
 *
 * Both sides keep one *pace*, or the quicker would defeat the slower. What the dialler has set comes first, since it knows
 * its line; then what the listener has set; then the default.
 */
import { type Pace, paceRanges } from '../../../base/links/pace.ts';

/** Below the 30 s after which the strictest NATs and proxies forget a connection. */
const defaultPingMs = 25_000;
/** The listener waits this much longer, so that only the dialler pings an idle link. */
const listenerLagMs = 10_000;
const minSilenceMs = 2_000;
/**
 * The time for the other side of a link to answer a ping, unless `pingTimeoutMs` is set. Then the connection is closed.
 * @limit Links
 */
const pongTimeoutMs = 10_000;
/** A check that is this late shows that this process was stalled, and has not read its input. It pings once more. */
const stallMs = 1_000;

/** A pace on the wire, where 0 stands for a value that is not set. */
export type StatedPace = Readonly<Record<keyof Pace, number>>;

export class Keepalive {
  /** Multiplies the default pause between pings. It is not sent, so both sides must come to the same value. */
  stretch = 1;
  readonly #isDialler: boolean;
  readonly #own: Pace;
  #peers: StatedPace | undefined;
  #heardAt: number;
  #pingedAt: number | undefined;
  #hasPingedAgain = false;
  #requests: { readonly firstAt: number; readonly lastAt: number } | undefined;

  constructor(isDialler: boolean, now: number, own: Pace = {}) {
    this.#isDialler = isDialler;
    this.#own = own;
    this.#heardAt = now;
  }

  /** What to tell the peer. */
  get stated(): StatedPace {
    return { pingMs: this.#own.pingMs ?? 0, pingTimeoutMs: this.#own.pingTimeoutMs ?? 0 };
  }

  /** A side that has set nothing tells its pace only in reply. */
  get speaksFirst(): boolean {
    return (this.#own.pingMs ?? this.#own.pingTimeoutMs) !== undefined;
  }

  /** Returns true if the peer is owed a reply. */
  onPace(stated: StatedPace): boolean {
    const isFirst = this.#peers === undefined;
    this.#peers ??= stated;
    return isFirst && !this.speaksFirst;
  }

  get timeoutMs(): number {
    return this.#agreed('pingTimeoutMs') ?? pongTimeoutMs;
  }

  /** The longest time for which a dead connection can seem alive. */
  get unnoticedMs(): number {
    return this.#idleMs + this.timeoutMs;
  }

  get #idleMs(): number {
    return (this.#agreed('pingMs') ?? defaultPingMs * this.stretch) + (this.#isDialler ? 0 : listenerLagMs);
  }

  #agreed(setting: keyof Pace): number | undefined {
    const [least, most] = paceRanges[setting];
    const stated = this.#peers?.[setting] ?? 0;
    const peers = stated === 0 ? undefined : Math.min(most, Math.max(least, stated));
    return this.#isDialler ? (this.#own[setting] ?? peers) : (peers ?? this.#own[setting]);
  }

  /** When to call `check`. */
  get dueAt(): number {
    if (this.#pingedAt !== undefined) return this.#pingedAt + this.timeoutMs;
    const idleAt = this.#heardAt + this.#idleMs;
    if (this.#requests === undefined) return idleAt;
    const { firstAt, lastAt } = this.#requests;
    return Math.min(idleAt, Math.max(this.#heardAt, firstAt) + Math.max(minSilenceMs, this.#heardAt - lastAt));
  }

  onFrame(now: number): void {
    this.#heardAt = now;
    this.#pingedAt = undefined;
  }

  onRequest(now: number): void {
    const open = this.#requests;
    const isUnanswered = open !== undefined && open.lastAt >= this.#heardAt;
    this.#requests = { firstAt: isUnanswered ? open.firstAt : now, lastAt: now };
  }

  onAllAnswered(): void {
    this.#requests = undefined;
  }

  check(now: number): 'wait' | 'ping' | 'dead' {
    const lateMs = now - this.dueAt;
    if (lateMs < 0) return 'wait';
    if (this.#pingedAt !== undefined && (lateMs < stallMs || this.#hasPingedAgain)) return 'dead';
    this.#hasPingedAgain = this.#pingedAt !== undefined;
    this.#pingedAt = now;
    return 'ping';
  }
}
