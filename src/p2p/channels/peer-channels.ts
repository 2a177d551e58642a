/** Long-lived channels to peers, for a protocol that tolerates lost frames by resending the important ones. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Allowances } from '../limits/allowance.ts';
import type { Channel, Network } from '../network.ts';
import { OutboundChannel, type OutboundChannelOptions } from './outbound-channel.ts';

export interface PeerChannelsOptions
  extends Pick<
    OutboundChannelOptions,
    'clock' | 'protocol' | 'ensureConnected' | 'maxQueuedBytes' | 'drops' | 'pauses'
  > {
  readonly network: Pick<Network, 'self' | 'handle' | 'open' | 'isConnected'>;
  /** Longer frames are neither sent nor accepted. */
  readonly maxFrameBytes: number;
  /** See `ChannelLimits`. */
  readonly isUrgent?: boolean;
  /** Returns true for a frame that later ones may overtake. It goes on a second channel. Not for shared channels. */
  readonly isBulk?: (frame: Uint8Array) => boolean;
  /** Both sides send on the same channel, whichever opened it. Otherwise each side opens its own. */
  readonly shared: boolean;
  /** The sustained rate and the burst of frames that a peer may send. Excess frames are dropped and counted. */
  readonly allowance?: { readonly perSecond: number; readonly burst: number };
  /** `channel` is absent for a frame that this node sent to itself. */
  readonly onFrame: (from: NodeId, frame: Uint8Array, channel?: Channel) => void;
  /** A channel to the peer was opened: frames sent before may be lost. */
  readonly onOpened?: (peer: NodeId) => void;
  /** The peer cannot be reached now. The queued frames were dropped. */
  readonly onUnreachable?: (peer: NodeId) => void;
  /** The channel on which this node sent was closed or lost: frames sent last may be lost. */
  readonly onClosed?: (peer: NodeId) => void;
  /** The last channel that the peer opened to this node has closed. Never called for shared channels. */
  readonly onGone?: (peer: NodeId) => void;
}

/** Counts of frames. */
export interface ChannelCounters {
  sent: number;
  received: number;
  overRate: number;
}

/** Beyond this many peers, those without a channel are forgotten. */
const maxPeers = 4_096;
/** Among fewer peers, one without a channel is kept this long, so that the pauses between attempts can grow. */
const keepClosedMs = 60_000;

export class PeerChannels {
  readonly counters: ChannelCounters = { sent: 0, received: 0, overRate: 0 };
  readonly #options: PeerChannelsOptions;
  readonly #outbound = new Map<NodeId, OutboundChannel>();
  readonly #bulk = new Map<NodeId, OutboundChannel>();
  /** Opened by peers, and not shared. */
  readonly #inbound = new Set<Channel>();
  readonly #allowances: Allowances | undefined;
  #stopped = false;

  /** Must be called before the network starts. */
  constructor(options: PeerChannelsOptions) {
    const { network, clock, protocol, maxFrameBytes, allowance, isUrgent = false } = options;
    this.#options = options;
    this.#allowances = allowance && new Allowances(clock, allowance.perSecond, allowance.burst);
    // A peer may replace a channel before this node has seen it end.
    const maxInboundPerPeer = options.isBulk === undefined ? 2 : 4;
    network.handle(protocol, { maxFrameBytes, maxInboundPerPeer, isUrgent }, (channel) => this.#accept(channel));
  }

  /** Sends a frame, best effort. Returns false if it is already certain that the frame will not arrive. */
  send(to: NodeId, frame: Uint8Array): boolean {
    const { network, ensureConnected, maxFrameBytes, onFrame, isBulk } = this.#options;
    if (this.#stopped || frame.length > maxFrameBytes) return false;
    if (to === network.self) {
      queueMicrotask(() => {
        if (!this.#stopped) onFrame(to, frame);
      });
      return true;
    }
    if (ensureConnected === undefined && !network.isConnected(to)) return false;
    const outbound = isBulk?.(frame) === true ? this.#bulkTo(to) : this.#to(to);
    if (outbound.isSuperseded && outbound.queuedBytes === 0) void outbound.close();
    const taken = outbound.send(frame);
    if (taken) this.counters.sent += 1;
    return taken;
  }

  /** Opens a channel to the peer if there is none, to learn whether it can be reached. */
  open(peer: NodeId): void {
    if (!this.#stopped && peer !== this.#options.network.self) this.#to(peer).open();
  }

  /** Yields the peers with which a channel is open or opening. A peer may appear several times. */
  *peers(): Iterable<NodeId> {
    for (const [peer, { state }] of [...this.#outbound, ...this.#bulk]) if (state !== 'closed') yield peer;
    for (const { peer } of this.#inbound) yield peer;
  }

  /** Ends all channels, and drops their frames. The next frame opens a new one. */
  hangUp(reason: Error): void {
    for (const channel of [...this.#outbound.values(), ...this.#bulk.values(), ...this.#inbound]) channel.abort(reason);
  }

  stop(): void {
    this.#stopped = true;
    this.hangUp(stopping());
  }

  #to(peer: NodeId): OutboundChannel {
    const known = this.#outbound.get(peer);
    if (known !== undefined) return known;
    this.#forgetClosed();
    const outbound: OutboundChannel = new OutboundChannel({
      ...this.#options,
      peer,
      onFrame: this.#options.shared ? (frame, channel) => this.#receive(channel, frame) : refuseFrame,
      onOpened: () => this.#options.onOpened?.(peer),
      onUnreachable: () => this.#options.onUnreachable?.(peer),
      onClosed: () => {
        if (!this.#stopped && outbound.state !== 'open') this.#options.onClosed?.(peer);
      },
    });
    this.#outbound.set(peer, outbound);
    return outbound;
  }

  /** Only the first channel reports whether the peer can be reached. */
  #bulkTo(peer: NodeId): OutboundChannel {
    const known = this.#bulk.get(peer);
    if (known !== undefined) return known;
    this.#forgetClosed();
    const { onOpened, onUnreachable, ...options } = this.#options;
    const outbound = new OutboundChannel({ ...options, peer, onFrame: refuseFrame, onClosed: () => undefined });
    this.#bulk.set(peer, outbound);
    return outbound;
  }

  /** Bulk channels are opened too rarely to clean up after each other. */
  #forgetClosed(): void {
    for (const channels of [this.#outbound, this.#bulk]) forgetClosed(channels);
  }

  #accept(channel: Channel): void {
    const { peer } = channel;
    if (this.#stopped) channel.abort(stopping());
    // If both sides open a channel at once, both channels stay open. Each side sends on the one it saw last.
    else if (this.#options.shared) this.#to(peer).use(channel);
    else {
      this.#inbound.add(channel);
      channel.listen({
        onFrame: (frame) => this.#receive(channel, frame),
        onClose: () => {
          this.#inbound.delete(channel);
          if (![...this.#inbound].some((other) => other.peer === peer)) this.#options.onGone?.(peer);
        },
      });
    }
  }

  #receive(channel: Channel, frame: Uint8Array): void {
    const { peer } = channel;
    if (this.#stopped) return;
    this.counters.received += 1;
    if (this.#allowances?.of(peer).allows() === false) this.counters.overRate += 1;
    else this.#options.onFrame(peer, frame, channel);
  }
}

function forgetClosed(channels: Map<NodeId, OutboundChannel>): void {
  const keepMs = channels.size < maxPeers ? keepClosedMs : 0;
  for (const [peer, outbound] of channels) {
    if (outbound.state !== 'closed' || outbound.closedMs < keepMs) continue;
    outbound.abort(new Error('The peer is forgotten.'));
    channels.delete(peer);
  }
}

function refuseFrame(_frame: Uint8Array, channel: Channel): void {
  channel.abort(new Error('This channel carries frames one way only.'));
}

function stopping(): Error {
  return new Error('This node is stopping.');
}
