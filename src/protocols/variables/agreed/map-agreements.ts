/**
 * Stores agreed values in the ordered map `quorate/variables`. A proposal is one ordered command: a set or
 * compare-and-set on the variable's entry. Nodes learn agreed values by watching the map.
 *
 * The validators guarantee order, not content: any member may write to the map. An entry that is malformed or does not
 * match the local definition is void, and is treated as absent, even for `ifVersion`. So nodes with the same definition
 * see the same agreement whenever they joined, and an invalid entry blocks no node.
 *
 * All names share one watch, because each watch polls the validators periodically. It runs only while it is needed.
 */

import { QuorateError, stopped } from '../../../base/errors.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import type { HybridClock } from '../../../base/runtime/hlc.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { Value } from '../../../base/value.ts';
import type { Atoms, MapChange, StrongMap } from '../../coordination/primitives/atoms/atoms.ts';
import type { OrderingOptions } from '../../store/options.ts';
import { isRetryable } from '../../store/store.ts';
import type { AgreementCopies } from './agreement-copies.ts';
import { type Agreed, type AgreementListener, fromEntry, type Proposal, toEntry } from './agreements.ts';
import { keepWatching } from './lasting-watch.ts';

export const agreementsMap = 'quorate/variables';

/** The delay before a read or the check of a timestamp is retried, in milliseconds. */
const retryMs = 1_000;
/** How many void entries one proposal tries to replace. Bounded, because a malicious member can keep writing them. */
const maxPutAside = 3;

export interface MapAgreementsTools extends Pick<Runtime, 'clock' | 'onError'> {
  readonly coordination: Pick<Atoms, 'map'>;
  /** Rejects timestamps that are too far ahead. */
  readonly hlc: Pick<HybridClock, 'observe'>;
  /** A copy counts until the validators have answered. */
  readonly copies?: AgreementCopies | undefined;
}

interface Followed {
  readonly listener: AgreementListener;
  /** The version of the last change received, even if void. 0 if there is no entry, and -1 while that is unknown. */
  heard: number;
  agreed: Agreed | undefined;
  retry: Timer | undefined;
  /** Runs while the timestamp of the last change is too far ahead. */
  again?: Timer;
}

export class MapAgreements {
  readonly #tools: MapAgreementsTools;
  readonly #map: StrongMap<Value>;
  readonly #followed = new Map<string, Followed>();
  /** Aborts the watch. Undefined while no watch is running. */
  #watch: AbortController | undefined;
  #stopped = false;

  constructor(tools: MapAgreementsTools) {
    this.#tools = tools;
    this.#map = tools.coordination.map<Value>(agreementsMap);
  }

  /**
   * Proposes a value with one ordered command. The local listener is notified before the promise resolves.
   * Throws `CONFLICT` (`data.actual` is the current version), `NO_VALIDATORS`, `NO_QUORUM`, `UNKNOWN_OUTCOME`,
   * `PAYLOAD_TOO_LARGE`, `LIMIT_EXCEEDED`, `STOPPED`, or the reason of `signal`.
   */
  async propose(name: string, proposal: Proposal, options?: OrderingOptions): Promise<{ readonly version: number }> {
    const { ifVersion, value, definition, at } = proposal;
    const entry = toEntry(proposal);
    const version =
      ifVersion === undefined
        ? (await this.#map.set(name, entry, options)).version
        : await this.#swap(name, ifVersion, entry, proposal, options);
    this.#hear(name, version, { value, definition, at, version });
    return { version };
  }

  /** Subscribes to a name's agreements, starting with the current one. One listener per name. Survives outages. */
  follow(name: string, listener: AgreementListener): () => void {
    if (this.#stopped) throw stopped();
    if (this.#followed.has(name)) {
      throw new QuorateError('INVALID_ARGUMENT', `The agreements on '${name}' are followed already.`, { name });
    }
    const followed: Followed = { listener, heard: -1, agreed: undefined, retry: undefined };
    this.#followed.set(name, followed);
    const copy = this.#tools.copies?.get(name);
    if (copy !== undefined) this.#judge(name, followed, copy);
    // A running watch has already skipped this name's current entry, and no watch tells that a copy's entry is gone.
    if (this.#watch !== undefined || copy !== undefined) void this.#read(name, followed);
    if (this.#watch === undefined) this.#startWatch();
    return () => this.#unfollow(name, followed);
  }

  /** Returns the newest copy that this node has, without asking the validators. */
  copyOf(name: string): Agreed | undefined {
    const copy = this.#tools.copies?.get(name);
    return copy && this.#tools.hlc.observe(copy.at) ? copy : undefined;
  }

  dropCopy(name: string): void {
    this.#tools.copies?.set(name, undefined);
  }

  /** Resolves with the current agreement, which the name's listener also gets if it is news. Throws as a read does. */
  async read(name: string, options?: OrderingOptions): Promise<Agreed | undefined> {
    const found = await this.#map.get(name, options);
    const agreed = found && fromEntry(found.value, found.version);
    this.#hear(name, found?.version ?? 0, agreed);
    return agreed;
  }

  stop(): void {
    this.#stopped = true;
    for (const [name, followed] of [...this.#followed]) this.#unfollow(name, followed);
  }

  /** Performs the compare-and-set. If the caller expects no entry and finds a void one, it tries to replace that. */
  async #swap(
    name: string,
    ifVersion: number,
    entry: Value,
    proposal: Proposal,
    options: OrderingOptions | undefined,
  ): Promise<number> {
    let expected = ifVersion;
    for (let put = 0; ; put++) {
      const swap = await this.#map.compareAndSet(name, expected, entry, options);
      if (swap.ok) return swap.version;
      const void_ = swap.version > 0 && this.#isVoid(name, swap.version, swap.value, proposal);
      if (ifVersion !== 0 || !void_ || put === maxPutAside) throw conflict(name, ifVersion, void_ ? 0 : swap.version);
      expected = swap.version;
    }
  }

  #isVoid(name: string, version: number, value: Value, proposal: Proposal): boolean {
    const met = fromEntry(value, version);
    if (met === undefined) return true;
    // This node cannot validate an entry of a newer definition, so it must not treat it as void.
    if (met.definition.version > proposal.definition.version) return false;
    const listener = this.#followed.get(name)?.listener;
    return listener !== undefined && !this.#accepts(name, listener, met);
  }

  #startWatch(): void {
    const { clock, onError } = this.#tools;
    this.#watch = new AbortController();
    void keepWatching(this.#map, {
      clock,
      signal: this.#watch.signal,
      onChange: (change) => this.#onChange(change),
      onError: (error) => onError(error, 'agreements on variables'),
    });
  }

  #onChange(change: MapChange<Value>): void {
    const { key, version, deleted } = change;
    if (this.#followed.has(key)) this.#hear(key, version, deleted ? undefined : fromEntry(change.value, version));
  }

  /** Reads the current entry of a name that was followed after the watch started. */
  async #read(name: string, followed: Followed): Promise<void> {
    try {
      await this.read(name);
    } catch (error) {
      if (this.#followed.get(name) !== followed) return;
      if (!isRetryable(error)) this.#tools.onError(error, `reading the agreed value of variable '${name}'`);
      followed.retry = this.#tools.clock.after(retryMs, () => this.#read(name, followed));
    }
  }

  #hear(name: string, version: number, agreed: Agreed | undefined): void {
    const followed = this.#followed.get(name);
    if (followed === undefined || version <= followed.heard) return;
    followed.heard = version;
    this.#tools.copies?.set(name, agreed);
    this.#judge(name, followed, agreed);
  }

  /**
   * A timestamp that is too far ahead would void all contributions until then, so it counts as 0 until it is due. The
   * value counts at once: this node may have agreed on it itself, before it booted with an earlier date.
   */
  #judge(name: string, followed: Followed, agreed: Agreed | undefined): void {
    followed.again?.cancel();
    let accepted = agreed !== undefined && this.#accepts(name, followed.listener, agreed) ? agreed : undefined;
    if (agreed !== undefined && !this.#tools.hlc.observe(agreed.at)) {
      this.#judgeWhenDue(name, followed, agreed);
      accepted &&= { ...accepted, at: 0 };
    }
    if (followed.agreed === undefined && accepted === undefined) return;
    followed.agreed = accepted;
    try {
      followed.listener.onAgreed(accepted);
    } catch (error) {
      this.#tools.onError(error, `listener of the agreements on '${name}'`);
    }
  }

  #judgeWhenDue(name: string, followed: Followed, agreed: Agreed): void {
    const { hlc, clock } = this.#tools;
    followed.again = clock.after(retryMs, () => {
      if (hlc.observe(agreed.at)) this.#judge(name, followed, agreed);
      else this.#judgeWhenDue(name, followed, agreed);
    });
  }

  #accepts(name: string, listener: AgreementListener, agreed: Agreed): boolean {
    try {
      return listener.accepts(agreed);
    } catch (error) {
      this.#tools.onError(error, `check of the agreement on '${name}'`);
      return false;
    }
  }

  #unfollow(name: string, followed: Followed): void {
    if (this.#followed.get(name) !== followed) return;
    this.#followed.delete(name);
    followed.retry?.cancel();
    followed.again?.cancel();
    if (this.#followed.size > 0) return;
    this.#watch?.abort();
    this.#watch = undefined;
  }
}

function conflict(name: string, expected: number, actual: number): QuorateError {
  const found = actual === 0 ? 'nothing is agreed on now' : `version ${actual} was agreed on meanwhile`;
  return new QuorateError(
    'CONFLICT',
    `Variable '${name}' is not at agreed version ${expected}: ${found}. Read 'agreed' again before you retry.`,
    { key: name, expected, actual },
  );
}
