/**
 * Dials the peers that discovery reports, until they are members. Anybody on the network can cause a report.
 *
 * Invariants. At most `maxDials` peers are dialled at a time. A peer that refuses, or is not a Quorate node, is dialled
 * once, and a silent one `maxAttempts` times. After that it is dialled again only if it is reported at other addresses.
 * Nothing is lost by that: a node that is restarted with the right settings discovers this one, and dials it.
 */
import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';
import type { Network } from '../../p2p/network.ts';
import { notQuorate } from '../../p2p/network-errors.ts';
import { asQuorateError, dialTimeoutMs } from './dialer.ts';
import { entryLimits } from './entries.ts';
import { inTurn, type Turn, turnOf } from './in-turn.ts';

const maxDials = 4;
const maxAttempts = 6;
const firstRetryMs = 1_000;
const maxRetryMs = 30_000;
/** The most peers to remember. The one that was reported longest ago is forgotten first. */
const maxFound = 1_024;
/** How long a starting node waits for a first report. mDNS answers at once, and `@libp2p/bootstrap` after a second. */
const searchMs = 2_000;

export interface FoundPeersPort {
  readonly network: Pick<Network, 'on' | 'connect' | 'isConnected'>;
  readonly clock: Clock;
  readonly rng: Rng;
  /** Reports whether a peer is a known, reachable member, which need not be dialled. */
  isMember(peer: NodeId): boolean;
  onReached(address: string, peer: NodeId): void;
}

interface Found {
  readonly addresses: readonly string[];
  readonly backoff: Backoff;
  attemptsLeft: number;
  /** Undefined unless a dial is wanted. */
  dueAt: number | undefined;
}

export class FoundPeers {
  readonly #port: FoundPeersPort;
  readonly #found = new Map<NodeId, Found>();
  readonly #dials = new Map<NodeId, Promise<void>>();
  readonly #searched = Promise.withResolvers<unknown>();
  readonly #stop = new AbortController();
  readonly #unsubscribe: () => void;
  #search: Timer | undefined;
  #retry: Timer | undefined;

  /** Construct it before `network.start`, because some modules report a peer only once. */
  constructor(port: FoundPeersPort) {
    this.#port = port;
    this.#unsubscribe = port.network.on('peer:found', ({ peer, addresses }) => this.#onFound(peer, addresses));
  }

  /** Resolves when discovery has had time to report, and the dials of that moment have ended. */
  get searched(): Promise<unknown> {
    return this.#searched.promise;
  }

  start(): void {
    this.#search = this.#port.clock.after(searchMs, () => this.#searched.resolve(Promise.all(this.#dials.values())));
    this.#dialDue();
  }

  stop(): void {
    this.#stop.abort();
    this.#unsubscribe();
    this.#search?.cancel();
    this.#retry?.cancel();
  }

  #onFound(peer: NodeId, reported: readonly string[]): void {
    const { clock, rng } = this.#port;
    const known = this.#found.get(peer);
    const isSame = known !== undefined && reported.every((address) => known.addresses.includes(address));
    const backoff = new Backoff(rng, firstRetryMs, maxRetryMs);
    const found = isSame ? known : { addresses: reported, backoff, attemptsLeft: maxAttempts, dueAt: undefined };
    keepNewest(this.#found, peer, found, maxFound);
    if (found.attemptsLeft === 0 || found.dueAt !== undefined || this.#isKnown(peer)) return;
    found.dueAt = clock.now();
    this.#dialDue();
  }

  #isKnown(peer: NodeId): boolean {
    return this.#port.network.isConnected(peer) || this.#port.isMember(peer);
  }

  #dialDue(): void {
    if (this.#search === undefined || this.#stop.signal.aborted) return;
    this.#retry?.cancel();
    const { clock } = this.#port;
    const now = clock.now();
    let nextAt = Number.POSITIVE_INFINITY;
    for (const [peer, found] of this.#found) {
      if (this.#dials.size >= maxDials) return; // The end of a dial continues here.
      if (found.dueAt === undefined || this.#dials.has(peer)) continue;
      if (found.dueAt > now) nextAt = Math.min(nextAt, found.dueAt);
      else if (this.#isKnown(peer)) found.dueAt = undefined;
      else {
        const dial = this.#dial(peer, found).finally(() => {
          this.#dials.delete(peer);
          this.#dialDue();
        });
        this.#dials.set(peer, dial);
      }
    }
    if (nextAt < Number.POSITIVE_INFINITY) this.#retry = clock.after(nextAt - now, () => this.#dialDue());
  }

  async #dial(peer: NodeId, found: Found): Promise<void> {
    const { network, clock, onReached } = this.#port;
    const { signal } = this.#stop;
    const addresses = found.addresses.values().take(entryLimits.addresses);
    let reachedAt: string | undefined;
    let dialled = 0;
    found.attemptsLeft -= 1;
    const attempt = async (address: string): Promise<Turn> => {
      try {
        await network.connect(address, { signal, timeoutMs: dialTimeoutMs });
        reachedAt ??= address;
        return 'over';
      } catch (thrown) {
        if (reachedAt !== undefined || signal.aborted) return 'over';
        const error = asQuorateError(thrown, address);
        const { code, data } = error;
        // A loopback address of the peer may be this node's own, if both listen on all interfaces.
        if (data['self'] === true || data['undialable'] === true) return 'failed';
        if (code !== 'PEER_UNREACHABLE' || data['why'] === notQuorate) found.attemptsLeft = 0;
        dialled += 1;
        return turnOf(error);
      }
    };
    await inTurn(clock, () => addresses.next().value, attempt);
    if (reachedAt !== undefined) {
      found.dueAt = undefined;
      found.attemptsLeft = maxAttempts;
      found.backoff.reset();
      if (!signal.aborted) onReached(reachedAt, peer);
      return;
    }
    if (dialled === 0) found.attemptsLeft = 0;
    found.dueAt = found.attemptsLeft === 0 ? undefined : clock.now() + found.backoff.next();
  }
}
