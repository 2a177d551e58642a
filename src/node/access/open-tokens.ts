/** The tokens that connections and requests hold open. Each is checked once a second, and when a ledger changes. */

import { Alarm } from '../../base/runtime/alarm.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { CachedLedger } from './ledger/cached-ledger.ts';

export const checkMs = 1_000;
/** Changes that come together cause one check. */
const gatherMs = 25;

interface OpenTokensParts extends Runtime {
  readonly stopping: AbortSignal;
}

interface OpenToken {
  readonly keys: readonly string[];
  readonly expiresAt: number;
  /** Keeps the keys from being evicted. */
  readonly held: Disposable;
  /** Returns the ledger that decides now. */
  readonly ledger: () => CachedLedger;
  /** Returns why the token is not valid now. */
  readonly end: () => Error | undefined;
  readonly listener: (error: Error) => void;
}

export class OpenTokens {
  readonly #parts: OpenTokensParts;
  /** Each token, and since when its ledger has lacked one of its keys. */
  readonly #open = new Map<OpenToken, number | undefined>();
  readonly #alarm: Alarm;

  constructor(parts: OpenTokensParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.#check());
    parts.stopping.addEventListener('abort', () => this.#check());
    const firstExpiry = (): number => this.#open.keys().reduce((at, token) => Math.min(at, token.expiresAt), Infinity);
    const leaveLeaps = parts.clock.leaps?.join({ dueInMs: () => firstExpiry() - parts.clock.wallNow() });
    if (leaveLeaps !== undefined) parts.stopping.addEventListener('abort', leaveLeaps);
  }

  /** Returns a function that removes the token. */
  add(token: OpenToken): () => void {
    this.#open.set(token, undefined);
    if (this.#isBeingRead(token)) void token.ledger().fetch();
    this.#checkIn(checkMs);
    return () => this.#remove(token);
  }

  checkSoon(): void {
    this.#checkIn(gatherMs);
  }

  #remove(token: OpenToken): void {
    if (this.#open.delete(token)) token.held[Symbol.dispose]();
  }

  #checkIn(ms: number): void {
    if (this.#open.size > 0) this.#alarm.setBy(this.#parts.clock.now() + ms);
  }

  /** Keys may have left the cache before they were held. The token then ends unless they are read within `checkMs`. */
  #isBeingRead(token: OpenToken): boolean {
    const { clock, stopping } = this.#parts;
    const since = token.ledger().knows(token.keys) ? undefined : (this.#open.get(token) ?? clock.now());
    this.#open.set(token, since);
    return since !== undefined && clock.now() - since < checkMs && !stopping.aborted;
  }

  #check(): void {
    for (const token of this.#open.keys()) {
      const error = this.#isBeingRead(token) ? undefined : token.end();
      if (error === undefined) continue;
      this.#remove(token);
      try {
        token.listener(error);
      } catch (thrown) {
        this.#parts.onError(thrown, 'a listener of onEnd');
      }
    }
    this.#alarm.cancel();
    for (const ledger of new Set(this.#open.keys().map((token) => token.ledger()))) void ledger.confirm();
    this.#checkIn(checkMs);
  }
}
