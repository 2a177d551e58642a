/**
 * The detector's probes: those that it sends directly, those that it requests from other nodes (SWIM's ping-req),
 * and those that other nodes request from it. All are bounded. `detector.ts` decides what a silence means.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { DetectorEffect } from './io.ts';
import type { LocalHealth } from './local-health.ts';
import { helperCount, helperLeadMs, maxRelays, minMisses, minTimeoutMs, retryMs, silenceMs } from './timings.ts';
import { extendedTimeoutMs, observeRtt, probeTimeoutMs, usualTimeoutMs, type Watch } from './watch.ts';

/** Probes and requests remembered to match answers with. An answer to an older one is ignored. */
const maxPending = 256;

interface Relay {
  readonly asker: NodeId;
  readonly target: NodeId;
  /** The sequence number of the asker's request. */
  readonly seq: number;
  readonly until: number;
}

export interface ProbesPort {
  readonly watches: ReadonlyMap<NodeId, Watch>;
  readonly health: LocalHealth;
  readonly emit: (effect: DetectorEffect) => void;
}

export class Probes {
  readonly #port: ProbesPort;
  readonly #sent = new Map<number, { readonly to: NodeId; readonly at: number }>();
  readonly #asked = new Map<number, { readonly helper: NodeId; readonly target: NodeId }>();
  /** Keyed by the sequence number of this node's probe. */
  readonly #relays = new Map<number, Relay>();
  #seq = 0;

  constructor(port: ProbesPort) {
    this.#port = port;
  }

  // Probes of this node.

  /**
   * Sends a probe to a linked subject, starts its timeout, and returns its sequence number. A timeout that is already
   * running is kept. Otherwise two observers that request probes from each other every second would never count a miss.
   */
  send(watch: Watch, now: number): number {
    const { health, emit } = this.#port;
    const to = watch.subject.id;
    const seq = this.#nextSeq();
    keepNewest(this.#sent, seq, { to, at: now }, maxPending);
    emit({ type: 'send', to, frame: { type: 'probe', seq, lagMs: health.lagMs(now) } });
    const isRunning = watch.awaiting && watch.nextAt > now;
    watch.awaiting = true;
    watch.silentSince ??= now;
    watch.mutedSince ??= now;
    if (isRunning) return seq;
    const timeout = probeTimeoutMs(watch, health.score, now);
    watch.nextAt = now + (watch.misses === 0 ? timeout : Math.max(timeout, retryMs));
    return seq;
  }

  /** Measures the round trip, and replies to the node that requested the probe, if any. */
  onAck(peer: NodeId, seq: number, now: number): void {
    const probe = this.#sent.get(seq);
    const watch = this.#port.watches.get(peer);
    if (probe?.to === peer) {
      this.#sent.delete(seq);
      // Cap the sample. Otherwise a late ack after one pause would make the next pause harder to detect.
      if (watch !== undefined) observeRtt(watch, Math.min(2 * usualTimeoutMs(watch), now - probe.at));
    }
    const relay = this.#relays.get(seq);
    if (relay?.target !== peer) return;
    this.#relays.delete(seq);
    this.#reply(relay.asker, relay.seq, true);
  }

  /** Discards a peer's unanswered probes. After a pause their acks arrive together and do not reflect the link. */
  forget(peer: NodeId): void {
    for (const [seq, { to }] of this.#sent) if (to === peer) this.#sent.delete(seq);
  }

  // Probes asked of others.

  /** Asks a few linked nodes to probe a silent subject. */
  askHelpers(watch: Watch, now: number): void {
    const { watches, health, emit } = this.#port;
    const { id: target, helpers } = watch.subject;
    const others = [...watches.keys()].filter((id) => id !== target && !helpers.includes(id));
    const linked = [...helpers, ...others].filter((id) => watches.get(id)?.linked === true);
    // Each round uses different helpers, because a silent helper may be affected by the same fault.
    const first = linked.length > helperCount ? watch.rounds % linked.length : 0;
    for (const helper of [...linked.slice(first), ...linked.slice(0, first)].slice(0, helperCount)) {
      const seq = this.#nextSeq();
      keepNewest(this.#asked, seq, { helper, target }, maxPending);
      emit({ type: 'send', to: helper, frame: { type: 'ping-req', seq, target } });
    }
    watch.rounds += 1;
    watch.askedAt = now;
    const waitMs = extendedTimeoutMs(silenceMs, watch, health.score, now) - helperLeadMs;
    if (watch.misses < minMisses || watch.helpersDialled || now < (watch.silentSince ?? now) + waitMs) return;
    watch.helpersDialled = true;
    // Only a subject's observers are sure to have a link to it. Connect to two more of them before accusing it.
    const unlinked = helpers.filter((id) => !watches.has(id));
    for (const peer of unlinked.slice(0, 2)) emit({ type: 'dial', peer });
  }

  /** Handles a helper's report of whether the subject answered its probe. */
  onReply(helper: NodeId, seq: number, ok: boolean, now: number): void {
    const asked = this.#asked.get(seq);
    if (asked?.helper !== helper) return;
    this.#asked.delete(seq);
    const watch = this.#port.watches.get(asked.target);
    if (watch?.silentSince === undefined) return;
    if (!ok) {
      watch.helpersFailed += 1;
      return;
    }
    watch.affirmers.add(helper);
    watch.affirmedAt = now;
  }

  // Probes that others ask for.

  /** Probes `target` on behalf of `asker`. The probe also counts as one of this node's own. */
  onRequest(asker: NodeId, seq: number, target: NodeId | undefined, now: number): void {
    const { watches } = this.#port;
    const watch = target === undefined ? undefined : watches.get(target);
    if (target === undefined || watch?.linked !== true || this.#relays.size >= maxRelays) {
      this.#reply(asker, seq, false);
      return;
    }
    this.#relays.set(this.send(watch, now), { asker, target, seq, until: now + 2 * minTimeoutMs });
  }

  /** Reports failure for each requested probe that was not answered in time. */
  expireRelays(now: number): void {
    for (const [seq, relay] of this.#relays) {
      if (relay.until > now) continue;
      this.#relays.delete(seq);
      this.#reply(relay.asker, relay.seq, false);
    }
  }

  nextExpiry(): number {
    let at = Number.POSITIVE_INFINITY;
    for (const relay of this.#relays.values()) at = Math.min(at, relay.until);
    return at;
  }

  clearRelays(): void {
    this.#relays.clear();
  }

  #reply(to: NodeId, seq: number, ok: boolean): void {
    this.#port.emit({ type: 'send', to, frame: { type: 'ping-reply', seq, ok } });
  }

  #nextSeq(): number {
    this.#seq = (this.#seq + 1) >>> 0;
    return this.#seq;
  }
}
