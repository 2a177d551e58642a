/**
 * Decides when to ping a silent peer, and when to give it up. Any frame shows that the peer is alive.
 *
 * While a request waits, the tolerated silence is the age of the newest request. So a dead link fails a new request
 * promptly, and a request that stays open for days costs no more than an idle link.
 */

/** Below the 30 s after which the strictest NATs and proxies forget a connection. */
const idleMs = 25_000;
/** The listener waits longer, so that only the dialler pings an idle link. */
const listenerIdleMs = 35_000;
const minSilenceMs = 2_000;
/**
 * The time for the other side of a link to answer a ping. After that, the connection is closed.
 * @limit Links
 */
export const pongTimeoutMs = 10_000;
/** A check that is this late shows that this process was stalled, and has not read its input. It pings once more. */
const stallMs = 1_000;

export class Keepalive {
  readonly #idleMs: number;
  #heardAt: number;
  #pingedAt: number | undefined;
  #hasPingedAgain = false;
  #requests: { readonly firstAt: number; readonly lastAt: number } | undefined;

  constructor(isDialler: boolean, now: number) {
    this.#idleMs = isDialler ? idleMs : listenerIdleMs;
    this.#heardAt = now;
  }

  /** When to call `check`. */
  get dueAt(): number {
    if (this.#pingedAt !== undefined) return this.#pingedAt + pongTimeoutMs;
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
