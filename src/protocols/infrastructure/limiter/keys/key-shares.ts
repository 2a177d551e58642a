/**
 * Drives the shares of all keys of one rate, with one timer. A key is kept from its first request until its bucket is
 * full again, also if its lane is closed meanwhile. A key whose share is stable costs no work and no traffic.
 */

import { SetMap } from '../../../../base/collections/maps.ts';
import { Sorted } from '../../../../base/collections/sorted.ts';
import type { Cap, Fill } from '../../../../base/reporting/caps.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { LimitersTools } from '../../tools.ts';
import { limitKey } from '../limit-entries.ts';
import type { LimiterConfig } from '../limiter-options.ts';
import { keyIdOf } from './claim-log.ts';
import { KeyClaims } from './key-claims.ts';
import { KeyShare } from './key-share.ts';

/**
 * Keys of one rate that a node limits at the same moment, unless you set `maxKeys`. A key counts until its burst has
 * refilled, and for a while after its last request. Beyond that, the least recently used key starts afresh.
 * @limit Settings
 */
const maxActiveKeys = 100_000;
const activeKeysCap: Cap = {
  what: 'active keys of a rate limit',
  most: maxActiveKeys,
  advice: 'Raise the option maxKeys of that limit, or spread its keys over more nodes.',
};
/** So many keys have an entry of their own, which shows from the first request on whether other nodes use them. */
const namedKeys = 500;
/** Keys that are due within this interval are handled together, and their claims share a batch. */
const turnMs = 25;
/** The most keys that are handled before the event loop gets its turn. */
const keysPerTurn = 2_000;
/** How soon the demand for a key is looked at after a request, if other nodes use that key too. */
const demandDelayMs = 200;

export class KeyShares {
  readonly #tools: LimitersTools;
  readonly #config: LimiterConfig;
  readonly #claims: KeyClaims;
  readonly #shares = new Map<number, KeyShare>();
  /** The listeners of the keys that have a lane. */
  readonly #held = new SetMap<KeyShare, () => void>();
  /** The other keys, least recently used first. */
  readonly #released = new Set<KeyShare>();
  readonly #due = new SetMap<number, KeyShare>();
  /** The times in `#due`, in order. */
  readonly #turns = new Sorted<number>((a, b) => a - b);
  readonly #alarm: Alarm;
  #named = 0;

  constructor(tools: LimitersTools, config: LimiterConfig) {
    this.#tools = tools;
    this.#config = config;
    this.#alarm = new Alarm(tools.clock, () => this.#turn());
    this.#claims = new KeyClaims(tools, config, {
      onClaim: (id) => {
        const share = this.#shares.get(id);
        if (share !== undefined) this.#plan(share, 0);
      },
      onPeers: () => {
        for (const share of this.#shares.values()) this.#plan(share, 0);
      },
    });
  }

  get fill(): Fill {
    return { ...activeKeysCap, most: this.#most, used: this.#shares.size, of: this.#config.id };
  }

  /** Returns the share of a key, and calls `onChange` when that may have changed, until `release`. */
  hold(key: string, onChange: () => void): KeyShare {
    const name = limitKey(this.#config.id, key);
    const id = keyIdOf(name);
    const share = this.#shares.get(id) ?? this.#open(id, name);
    this.#released.delete(share);
    this.#held.add(share, onChange);
    return share;
  }

  release(share: KeyShare, onChange: () => void): void {
    this.#held.remove(share, onChange);
    if (this.#held.has(share)) return;
    share.backlog = 0;
    this.#released.add(share);
    this.#plan(share, share.keepMs(this.#tools.clock.now()));
  }

  /** Call it after each request for a key, and after a change of its bucket or backlog. */
  onUsed(share: KeyShare, now: number): void {
    if (share.isContested) this.#plan(share, demandDelayMs);
    else if (share.needsClaim(now)) this.#plan(share, 0);
  }

  stop(): void {
    this.#claims.stop();
    this.#alarm.cancel();
    for (const share of this.#shares.values()) this.#forget(share);
    this.#claims.flush();
  }

  get #most(): number {
    return this.#config.maxKeys ?? maxActiveKeys;
  }

  #open(id: number, name: KeyShare['name']): KeyShare {
    if (this.#shares.size >= this.#most) {
      // Finding the first item of a set is slow after many deletions, so a thousandth is evicted at once.
      for (const oldest of this.#released.values().take(Math.ceil(this.#most / 1_000))) this.#forget(oldest);
      this.#alarm.setBy(this.#tools.clock.now() + turnMs);
    }
    const view = this.#claims.viewOf({ id, name });
    const share = new KeyShare(id, name, this.#config, view);
    this.#shares.set(id, share);
    share.isNamed = this.#named < namedKeys && this.#config.scope !== 'node';
    if (share.isNamed) this.#named += 1;
    if (share.isNamed || view.claims.size > 0) this.#plan(share, 0);
    return share;
  }

  #forget(share: KeyShare): void {
    this.#shares.delete(share.id);
    this.#released.delete(share);
    this.#unplan(share);
    this.#claims.set(share, undefined);
    if (share.isNamed) this.#named -= 1;
  }

  #plan(share: KeyShare, inMs: number): void {
    const dueAt = (Math.floor((this.#tools.clock.now() + inMs) / turnMs) + 1) * turnMs;
    if (dueAt >= share.dueAt) return;
    this.#unplan(share);
    share.dueAt = dueAt;
    if (!this.#due.has(dueAt)) this.#turns.add(dueAt);
    this.#due.add(dueAt, share);
    this.#alarm.setBy(dueAt);
  }

  #unplan(share: KeyShare): void {
    if (this.#due.remove(share.dueAt, share) && !this.#due.has(share.dueAt)) this.#turns.delete(share.dueAt);
    share.dueAt = Number.POSITIVE_INFINITY;
  }

  /** A share may rise before its claim is written, because no request can come in between. */
  #turn(): void {
    const now = this.#tools.clock.now();
    const dueAt = Math.min(now, this.#turns.first ?? now);
    for (const share of this.#due.get(dueAt)?.values().take(keysPerTurn) ?? []) this.#look(share, now);
    this.#alarm.set(this.#turns.first ?? Number.POSITIVE_INFINITY);
    this.#claims.flush();
  }

  #look(share: KeyShare, now: number): void {
    this.#unplan(share);
    const listeners = this.#held.get(share);
    if (listeners === undefined && share.keepMs(now) === 0) {
      this.#forget(share);
      return;
    }
    const view = this.#claims.viewOf(share);
    const before = share.claim;
    this.#plan(share, share.look(view));
    if (share.claim !== before) this.#claims.set(share, share.claim);
    if (listeners === undefined) this.#plan(share, share.keepMs(now));
    else for (const onChange of listeners) onChange();
  }
}
