/**
 * Connects to members by id, trying their addresses in turn. Concurrent requests for the same member share one dial.
 */

import { keepNewest } from '../../base/collections/newest.ts';
import { isQuorateError, messageOf, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayOf, throughRelay } from '../../base/identity/relayed-address.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Network } from '../../p2p/network.ts';

export type DialOutcome =
  | { readonly ok: true }
  /**
   * `refused` is true if every address responded, but not as the peer. If an address is silent, the peer may be alive.
   */
  | { readonly ok: false; readonly refused: boolean; readonly error: QuorateError };

/**
 * The timeout for dialling one address. A suspended process accepts connections and never answers, but a busy one can
 * also take seconds. Abandoning a handshake means repeating it, which makes an overload worse.
 */
export const dialTimeoutMs = 8_000;
/** Maximum number of addresses that one dial tries. */
const maxAddresses = 4;
/** The same limit including addresses that do not count: this node's own, undialable ones, and outdated ones. */
const maxAttempts = 16;
/**
 * How long the direct addresses are tried before the relays are tried too. Only nodes that are hard to dial have
 * relays.
 */
const headStartMs = 500;
/**
 * How long a caller waits for a peer that was recently unreachable. A first dial gets the full timeout. But while a
 * link is down, calls should not keep waiting for dials that keep failing.
 */
const redialWaitMs = 1_000;
/** Maximum number of peers recorded as unreachable. The oldest record is evicted first. */
const maxLost = 1_024;

interface Dial {
  readonly outcome: Promise<DialOutcome>;
  readonly startedAt: number;
}

interface Attempt {
  readonly peer: NodeId;
  readonly address: string;
  /** Aborted when the peer no longer has this address, or the dialer stops. */
  readonly over: AbortController;
}

export class Dialer {
  readonly #network: Network;
  readonly #clock: Clock;
  readonly #nameOf: (peer: NodeId) => string;
  readonly #addressesOf: (peer: NodeId) => readonly string[];
  readonly #dials = new Map<NodeId, Dial>();
  readonly #attempts = new Set<Attempt>();
  /** The error of the last dial, for each peer that was unreachable. */
  readonly #lost = new Map<NodeId, QuorateError>();
  readonly #stop = new AbortController();

  constructor(
    network: Network,
    clock: Clock,
    nameOf: (peer: NodeId) => string,
    addressesOf: (peer: NodeId) => readonly string[],
  ) {
    this.#network = network;
    this.#clock = clock;
    this.#nameOf = nameOf;
    this.#addressesOf = addressesOf;
  }

  /** Dials the peer unless it is connected. Never rejects. */
  dial(peer: NodeId): Promise<DialOutcome> {
    return this.#dial(peer).outcome;
  }

  /**
   * Works like `dial`, for a waiting caller. If the peer was recently unreachable, it returns early while the dial
   * continues.
   */
  async reach(peer: NodeId): Promise<DialOutcome> {
    const { outcome, startedAt } = this.#dial(peer);
    const error = this.#lost.get(peer);
    if (error === undefined) return outcome;
    const leftMs = startedAt + redialWaitMs - this.#clock.now();
    const answer = leftMs <= 0 ? undefined : await within(this.#clock, leftMs, outcome);
    return answer ?? { ok: false, refused: false, error };
  }

  /** Aborts attempts at addresses that the peer no longer announces, so that its new addresses are tried. */
  moved(peer: NodeId): void {
    if (this.#attempts.size === 0) return;
    const addresses = this.#addressesOf(peer);
    for (const attempt of this.#attempts) {
      if (attempt.peer === peer && !addresses.includes(attempt.address)) attempt.over.abort();
    }
  }

  /** Records that the peer is reachable again. */
  found(peer: NodeId): void {
    this.#lost.delete(peer);
  }

  /** Records that the peer stopped answering on its connection. */
  lost(peer: NodeId): void {
    this.#remember(peer, new QuorateError('PEER_UNREACHABLE', `${this.#nameOf(peer)} does not answer.`, { peer }));
  }

  stop(): void {
    this.#stop.abort(stopped());
    for (const { over } of this.#attempts) over.abort(this.#stop.signal.reason);
  }

  #dial(peer: NodeId): Dial {
    const startedAt = this.#clock.now();
    if (this.#network.isConnected(peer)) return { outcome: Promise.resolve({ ok: true }), startedAt };
    const running = this.#dials.get(peer);
    if (running !== undefined) return running;
    const dial = { outcome: this.#tryAll(peer).finally(() => this.#dials.delete(peer)), startedAt };
    this.#dials.set(peer, dial);
    return dial;
  }

  async #tryAll(peer: NodeId): Promise<DialOutcome> {
    const direct = this.#tryAddresses(peer, isDirect);
    if (this.#addressesOf(peer).every(isDirect)) return direct;
    const early = await within(this.#clock, headStartMs, direct);
    if (early?.ok === true) return early;
    const relayed = this.#tryAddresses(peer, isRelayed);
    const first = await Promise.race([direct, relayed]);
    if (first.ok || (await direct).ok) return { ok: true };
    const last = await relayed;
    // A refused direct dial, or a relay that lost the peer, does not prove that the peer has ended.
    return last.ok ? last : { ...last, refused: false };
  }

  async #tryAddresses(peer: NodeId, isWanted: (address: string) => boolean): Promise<DialOutcome> {
    const tried = new Set<string>();
    // Read the addresses again each time, because they may change (see `moved`).
    const next = (): string | undefined =>
      this.#addressesOf(peer).find((address) => isWanted(address) && !tried.has(address));
    let refused = true;
    let dialled = 0;
    let left = maxAddresses;
    let error: QuorateError | undefined;
    for (let address = next(); address !== undefined && left > 0 && tried.size < maxAttempts; address = next()) {
      tried.add(address);
      left -= 1;
      const attempt = { peer, address, over: new AbortController() };
      try {
        const found = await this.#connect(attempt);
        if (found === peer || this.#network.isConnected(peer)) return { ok: true };
        error = new QuorateError(
          'PEER_UNREACHABLE',
          `${address} is ${this.#nameOf(found)} now, not ${this.#nameOf(peer)}.`,
          { address, peer, found },
        );
      } catch (thrown) {
        const failure = asQuorateError(thrown, address);
        const hasMoved = attempt.over.signal.aborted && !this.#stop.signal.aborted;
        // These failures reveal nothing about the peer. Its loopback address may be this node's own, if both listen on
        // all interfaces. The address may also be outdated, or use an unsupported transport.
        if (failure.data['self'] === true || isUndialable(failure) || hasMoved) {
          left += 1;
          continue;
        }
        dialled += 1;
        error = failure;
        if (failure.data['unanswered'] === true || error.code !== 'PEER_UNREACHABLE') refused = false;
      }
      // The peer may have connected to this node in the meantime.
      if (this.#network.isConnected(peer)) return { ok: true };
      if (this.#stop.signal.aborted) break;
    }
    error ??= new QuorateError('PEER_UNREACHABLE', `${this.#nameOf(peer)} has announced no address to dial.`, { peer });
    if (dialled > 0 && !this.#network.isConnected(peer)) this.#remember(peer, error);
    return { ok: false, refused: refused && dialled > 0, error };
  }

  async #connect(attempt: Attempt): Promise<NodeId> {
    this.#attempts.add(attempt);
    try {
      const relay = relayOf(attempt.address);
      if (relay !== undefined && !this.#network.isConnected(relay)) await this.#tryAddresses(relay, isDirect);
      // Not `firstOf`, which would use memory for each dial until the node stops.
      const { signal } = this.#stop.signal.aborted ? this.#stop : attempt.over;
      const options = { signal, timeoutMs: dialTimeoutMs };
      return await this.#network.connect(attempt.address, options).catch((error) => {
        // A page in a browser cannot dial by TCP, but its relays can.
        const [own] = isUndialable(error) ? this.#network.addresses().flatMap((address) => relayOf(address) ?? []) : [];
        if (own === undefined) throw error;
        return this.#network.connect(throughRelay(own, attempt.address), options);
      });
    } finally {
      this.#attempts.delete(attempt);
    }
  }

  #remember(peer: NodeId, error: QuorateError): void {
    keepNewest(this.#lost, peer, error, maxLost);
  }
}

const isRelayed = (address: string): boolean => relayOf(address) !== undefined;
const isDirect = (address: string): boolean => !isRelayed(address);

export function asQuorateError(thrown: unknown, address: string): QuorateError {
  if (isQuorateError(thrown)) return thrown;
  const why = messageOf(thrown);
  return new QuorateError('PEER_UNREACHABLE', `${address} cannot be reached: ${why}.`, { address }, { cause: thrown });
}

const isUndialable = (error: unknown): boolean => isQuorateError(error) && error.data['undialable'] === true;
