/**
 * Joins a mesh through bootstrap addresses. All addresses are dialled concurrently, and one success is enough. An
 * unreachable address is retried for as long as the node runs, so two halves of a mesh that started separately merge as
 * soon as one can reach the other.
 *
 * For the first join, the node id in an address must match. After that, any node that listens there is accepted.
 * Otherwise a first node that restarts without its key would stay alone: it has a new id and no bootstrap address.
 */

import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';
import type { Network } from '../../p2p/network.ts';
import { asQuorateError, dialTimeoutMs } from './dialer.ts';

export interface BootstrapStatus {
  readonly address: string;
  /** True for the address of a node that was found on this machine, and not given by the user. */
  readonly isNeighbour: boolean;
  /** The node that most recently answered at this address. */
  readonly peer: NodeId | undefined;
  /** The error of the last attempt. */
  readonly error: QuorateError | undefined;
}

export interface BootstrapParts {
  readonly network: Network;
  readonly clock: Clock;
  readonly rng: Rng;
  /** Reports whether a peer is a known, reachable member, whose address need not be dialled. */
  readonly isMember: (peer: NodeId) => boolean;
  /** True for a node that is often offline and should reconnect quickly. */
  readonly isOptional: boolean;
}

export interface BootstrapEvents {
  joined(address: string, peer: NodeId): void;
  /** Reports a failed attempt. If `final`, no address will be tried again. */
  failed(address: string, error: QuorateError, final: boolean): void;
  /** Reports that there is no node to join: every address is this node's own, or that of a neighbour that has ended. */
  nobody(): void;
}

const firstRetryMs = 500;
/**
 * The longest retry delay. Also used after an explicit refusal (wrong mesh, key or version), which only an operator can
 * fix.
 */
const maxRetryMs = 10_000;

/** The longest retry delay while a hybrid node has no connection. */
const eagerRetryMs = 1_000;

interface Target extends BootstrapStatus {
  readonly backoff: Backoff;
  peer: NodeId | undefined;
  error: QuorateError | undefined;
  timer: Timer | undefined;
  attempting: boolean;
}

/** The backoff factor for an unreachable address. */
const retryFactor = 1.25;

export class Bootstrap {
  #targets: readonly Target[];
  readonly #parts: BootstrapParts;
  readonly #events: BootstrapEvents;
  readonly #stop = new AbortController();
  #everJoined = false;

  /** `neighbours` are addresses of members that ran a moment ago. Each is dropped once it refuses a connection. */
  constructor(
    addresses: readonly string[],
    neighbours: readonly string[],
    parts: BootstrapParts,
    events: BootstrapEvents,
  ) {
    this.#parts = parts;
    this.#events = events;
    this.#targets = [...new Set([...addresses, ...neighbours])].map((address) => ({
      address,
      isNeighbour: !addresses.includes(address),
      backoff: new Backoff(parts.rng, firstRetryMs, maxRetryMs, retryFactor),
      peer: undefined,
      error: undefined,
      timer: undefined,
      attempting: false,
    }));
  }

  status(): BootstrapStatus[] {
    return this.#targets.map(({ address, isNeighbour, peer, error }) => ({ address, isNeighbour, peer, error }));
  }

  start(): void {
    for (const target of this.#targets) void this.#attempt(target);
  }

  /** Resets the backoff and retries soon, because a connection or a member was lost. */
  retrySoon(): void {
    if (this.#stop.signal.aborted) return;
    for (const target of this.#targets) {
      target.backoff.reset();
      if (target.attempting || target.timer === undefined) continue;
      this.#arm(target, target.backoff.next());
    }
  }

  /** Dials the addresses that did not answer, because a node that connects may be one of them that has just started. */
  onConnected(peer: NodeId): void {
    const isExplained = this.#targets.some((target) => target.peer === peer && target.error === undefined);
    // In a mesh larger than the list, most connections come from other nodes.
    if (isExplained || this.#parts.network.peers().length > this.#targets.length) return;
    for (const target of this.#targets) if (target.error?.code === 'PEER_UNREACHABLE') void this.#attempt(target);
  }

  /** Stops dialling the neighbours. They are not needed once this node has joined. */
  forgetNeighbours(): void {
    for (const target of this.#targets) if (target.isNeighbour) this.#drop(target);
  }

  stop(): void {
    this.#stop.abort();
    for (const target of this.#targets) target.timer?.cancel();
  }

  async #attempt(target: Target): Promise<void> {
    if (this.#stop.signal.aborted || target.attempting) return;
    const { peer } = target;
    if (peer !== undefined && (this.#parts.network.isConnected(peer) || this.#parts.isMember(peer))) {
      target.error = undefined; // The peer may have connected to this node since the last attempt.
      this.#arm(target, maxRetryMs);
      return;
    }
    target.attempting = true;
    try {
      const address = this.#everJoined ? target.address.replace(/\/p2p\/[^/]+$/, '') : target.address;
      const options = { signal: this.#stop.signal, timeoutMs: dialTimeoutMs, configured: true };
      target.peer = await this.#parts.network.connect(address, options);
      target.error = undefined;
      this.#everJoined = true;
      target.backoff.reset();
      if (this.#stop.signal.aborted) return;
      this.#arm(target, maxRetryMs);
      this.#events.joined(target.address, target.peer);
    } catch (thrown) {
      if (this.#stop.signal.aborted) return;
      this.#onFailure(target, asQuorateError(thrown, target.address));
    } finally {
      target.attempting = false;
    }
  }

  #onFailure(target: Target, error: QuorateError): void {
    target.error = error;
    // A node's own address is normal in a bootstrap list that all nodes share.
    if (error.data['self'] === true) {
      this.#noteNobody();
      // A service name resolves to the nodes that have started so far, so it may lead to another node later.
      if (target.address.startsWith('/dns')) this.#arm(target, maxRetryMs);
      return;
    }
    if (target.isNeighbour && error.data['refused'] === true) {
      this.#drop(target);
      this.#noteNobody();
      return;
    }
    // A node that has already joined keeps its identity. No other node can force it to stop.
    if (error.code === 'IDENTITY_IN_USE' && !this.#everJoined) {
      this.stop();
      this.#events.failed(target.address, error, true);
      return;
    }
    const refused = error.code !== 'PEER_UNREACHABLE';
    const waitMs = target.backoff.next(refused ? maxRetryMs : 0);
    const isEager = !refused && this.#parts.isOptional && this.#parts.network.peers().length === 0;
    this.#arm(target, isEager ? Math.min(waitMs, eagerRetryMs) : waitMs);
    this.#events.failed(target.address, error, false);
  }

  #noteNobody(): void {
    if (this.#targets.every(({ error }) => error?.data['self'] === true)) this.#events.nobody();
  }

  #drop(target: Target): void {
    target.timer?.cancel();
    this.#targets = this.#targets.filter((other) => other !== target);
  }

  #arm(target: Target, delayMs: number): void {
    target.timer?.cancel();
    if (!this.#targets.includes(target)) return;
    target.timer = this.#parts.clock.after(delayMs, () => {
      target.timer = undefined;
      return this.#attempt(target);
    });
  }
}
