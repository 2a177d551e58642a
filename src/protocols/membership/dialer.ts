/**
 * Connects to members by id, trying all their addresses in turn. Concurrent requests for the same member share one dial.
 *
 * An address does not tell who can dial it. So when a member's own addresses fail, this node asks its relays, even if
 * the member announces none. It remembers a relay that got through, so that the next dial need not wait for a timeout.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import { isQuorateError, messageOf, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { directOnes, relayedAddress, relayOf, throughRelay } from '../../base/identity/relayed-address.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Network } from '../../p2p/network.ts';
import { entryLimits } from './entries.ts';
import { inTurn, turnOf } from './in-turn.ts';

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
/** Maximum number of relays that one dial tries. */
const maxDetours = 4;
/** How long the direct addresses are tried before the relays are tried too, if the peer is known to be hard to dial. */
const headStartMs = 500;
/** The pauses between the direct dials of a peer that is connected through a relay. They double. */
const shortcutMs = { first: 5_000, longest: 300_000 } as const;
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

interface Target {
  readonly peer: NodeId;
  /** Returns the addresses that are still worth an attempt. */
  readonly among: () => readonly string[];
  /** As in `ConnectOptions`. */
  readonly paced?: boolean;
}

interface Attempt extends Target {
  readonly address: string;
  /** Aborted when this address is no longer worth an attempt, or the dialer stops. */
  readonly over: AbortController;
}

interface Shortcut {
  readonly tries: number;
  readonly dueAt: number;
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
  /** The address at which each peer was last reached directly. It is tried first. */
  readonly #latest = new Map<NodeId, string>();
  /** The address that led to a peer through a relay, when its own addresses last failed. */
  readonly #detours = new Map<NodeId, string>();
  /** A peer whose direct connection broke, and that refuses a dial, has ended. Otherwise it dials this node itself. */
  readonly #direct = new Map<NodeId, 'made' | 'broken'>();
  /** When each relayed peer is next dialled directly. */
  #shortcuts = new Map<NodeId, Shortcut>();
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

  /** Dials an absent peer at the addresses that it once had. The caller must limit the rate. Never rejects. */
  search(peer: NodeId, addresses: readonly string[]): Promise<DialOutcome> {
    return this.#tryAddresses({ peer, among: () => addresses, paced: true });
  }

  /** Aborts attempts at addresses that the peer no longer announces, so that its new addresses are tried. */
  moved(peer: NodeId): void {
    for (const attempt of this.#attempts) {
      if (attempt.peer === peer && !attempt.among().includes(attempt.address)) attempt.over.abort();
    }
  }

  /** Dials the relayed peers that are due, because a direct route may have appeared. Call it every few seconds. */
  seekShortcuts(): void {
    const now = this.#clock.now();
    const before = this.#shortcuts;
    this.#shortcuts = new Map();
    for (const peer of this.#network.peers().filter((one) => this.#network.isRelayed(one))) {
      const { tries, dueAt } = before.get(peer) ?? { tries: 0, dueAt: now };
      const next = { tries: tries + 1, dueAt: now + backoffDelay(tries, shortcutMs.first, shortcutMs.longest) };
      this.#shortcuts.set(peer, now < dueAt ? { tries, dueAt } : next);
      if (now >= dueAt) void this.#tryDirect(peer);
    }
  }

  /** Records that the peer's connection has ended without a farewell. */
  broke(peer: NodeId): void {
    if (this.#direct.has(peer)) this.#direct.set(peer, 'broken');
  }

  forget(peer: NodeId): void {
    for (const byPeer of [this.#lost, this.#latest, this.#detours, this.#direct]) byPeer.delete(peer);
  }

  /** Records that the peer is reachable again. */
  found(peer: NodeId): void {
    this.#lost.delete(peer);
    if (this.#network.isConnected(peer) && !this.#network.isRelayed(peer))
      keepNewest(this.#direct, peer, 'made', maxLost);
    else this.#direct.delete(peer);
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
    const silence = Promise.withResolvers<undefined>();
    const direct = this.#tryDirect(peer, () => silence.resolve(undefined));
    const isHard = this.#knownDetours(peer).length > 0;
    if (!isHard && this.#network.relays().length === 0) return direct;
    // A peer that is only slow to shake hands gets no relay, because that would add to its load.
    const early = await (isHard ? within(this.#clock, headStartMs, direct) : Promise.race([direct, silence.promise]));
    if (early !== undefined && (early.ok || this.#isFinal(peer, early))) return early;
    const detours = (): string[] =>
      [...new Set([...this.#knownDetours(peer), ...this.#guessedDetours(peer)])].slice(0, maxDetours);
    const relayed = this.#tryAddresses({ peer, among: detours });
    const first = await Promise.race([direct, relayed]);
    if (first.ok) return first;
    const [own, last] = await Promise.all([direct, relayed]);
    if (own.ok || last.ok) return { ok: true };
    // A refused direct dial, or a relay that lost the peer, does not prove that a peer with relays has ended.
    if (isHard) return { ...last, refused: false };
    if (this.#lost.has(peer)) this.#remember(peer, own.error);
    return own;
  }

  /** Returns whether a failed direct dial has reached the peer's machine, so that no relay would do better. */
  #isFinal(peer: NodeId, { refused, error }: Extract<DialOutcome, { ok: false }>): boolean {
    if (this.#addressesOf(peer).some(isRelayed)) return false;
    return error.data['stalled'] === true || (refused && this.#direct.get(peer) === 'broken');
  }

  #knownDetours(peer: NodeId): readonly string[] {
    const last = this.#detours.get(peer);
    return [...this.#addressesOf(peer).filter(isRelayed), ...(last === undefined ? [] : [last])];
  }

  #guessedDetours(peer: NodeId): readonly string[] {
    return this.#network.relays().map((relay) => relayedAddress(relay, peer));
  }

  #tryDirect(peer: NodeId, onSilence?: () => void): Promise<DialOutcome> {
    const among = (): readonly string[] => {
      const isLatest = (address: string): number => Number(address === this.#latest.get(peer));
      return directOnes(this.#addressesOf(peer)).toSorted((one, other) => isLatest(other) - isLatest(one));
    };
    return this.#tryAddresses({ peer, among }, onSilence);
  }

  /** Calls `onSilence` for each address from which nothing comes back. */
  async #tryAddresses(target: Target, onSilence?: () => void): Promise<DialOutcome> {
    const { peer, among } = target;
    const attempts = new Map<string, Attempt>();
    const isConnected = (): boolean => this.#network.isConnected(peer);
    const wasConnected = isConnected();
    const failures: QuorateError[] = [];
    let isReached = false;
    // Read the addresses again each time, because they may change (see `moved`). A peer cannot prolong a dial that way.
    const next = (): string | undefined =>
      attempts.size < entryLimits.addresses ? among().find((address) => !attempts.has(address)) : undefined;
    await inTurn(this.#clock, next, async (address) => {
      const attempt = { ...target, address, over: new AbortController() };
      attempts.set(address, attempt);
      const result = await this.#tryOne(attempt);
      // The peer may have connected to this node in the meantime.
      isReached ||= result === 'reached' || (isConnected() && !wasConnected);
      if (isReached || typeof result === 'string') return isReached ? 'over' : 'failed';
      failures.push(result);
      const turn = turnOf(result);
      if (turn === 'silent') onSilence?.();
      return this.#stop.signal.aborted ? 'over' : turn;
    });
    for (const attempt of attempts.values()) if (this.#attempts.has(attempt)) attempt.over.abort();
    if (isReached) return { ok: true };
    // A peer that has answered at one address says more than the silence at its others.
    const error =
      failures.find(({ code, data }) => code !== 'PEER_UNREACHABLE' || data['stalled'] === true) ??
      failures.at(-1) ??
      new QuorateError('PEER_UNREACHABLE', `${this.#nameOf(peer)} has announced no address to dial.`, { peer });
    const dialled = failures.filter(({ data }) => data['found'] === undefined);
    // A member that was forgotten during the dial has no addresses left.
    if (dialled.length > 0 && !isConnected() && this.#addressesOf(peer).length > 0) this.#remember(peer, error);
    const refused = dialled.every(({ code, data }) => code === 'PEER_UNREACHABLE' && data['unanswered'] !== true);
    return { ok: false, refused: refused && dialled.length > 0, error };
  }

  /** Returns `skipped` for a failure that reveals nothing about the peer. */
  async #tryOne(attempt: Attempt): Promise<QuorateError | 'reached' | 'skipped'> {
    const { peer, address, over } = attempt;
    try {
      const found = await this.#connect(attempt);
      if (found === peer) {
        this.#onReached(peer, address);
        return 'reached';
      }
      const text = `${address} is ${this.#nameOf(found)} now, not ${this.#nameOf(peer)}.`;
      return new QuorateError('PEER_UNREACHABLE', text, { address, peer, found });
    } catch (thrown) {
      const failure = asQuorateError(thrown, address);
      // The peer's loopback address may be this node's own, if both listen on all interfaces. The address may also be
      // outdated, or use an unsupported transport.
      const hasMoved = over.signal.aborted && !this.#stop.signal.aborted;
      return failure.data['self'] === true || isUndialable(failure) || hasMoved ? 'skipped' : failure;
    }
  }

  async #connect(attempt: Attempt): Promise<NodeId> {
    this.#attempts.add(attempt);
    try {
      const relay = relayOf(attempt.address);
      if (relay !== undefined && !this.#network.isConnected(relay)) await this.#tryDirect(relay);
      // Not `firstOf`, which would use memory for each dial until the node stops.
      const { signal } = this.#stop.signal.aborted ? this.#stop : attempt.over;
      const options = { signal, timeoutMs: dialTimeoutMs, paced: attempt.paced === true };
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

  #onReached(peer: NodeId, address: string): void {
    keepNewest(isRelayed(address) ? this.#detours : this.#latest, peer, address, maxLost);
    if (!isRelayed(address)) this.#detours.delete(peer);
  }

  #remember(peer: NodeId, error: QuorateError): void {
    keepNewest(this.#lost, peer, error, maxLost);
  }
}

const isRelayed = (address: string): boolean => relayOf(address) !== undefined;

export function asQuorateError(thrown: unknown, address: string): QuorateError {
  if (isQuorateError(thrown)) return thrown;
  const why = messageOf(thrown);
  return new QuorateError('PEER_UNREACHABLE', `${address} cannot be reached: ${why}.`, { address }, { cause: thrown });
}

const isUndialable = (error: unknown): boolean => isQuorateError(error) && error.data['undialable'] === true;
