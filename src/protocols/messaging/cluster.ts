/**
 * Messaging between nodes: extends `LocalMessaging` with links to the nodes that run other agents. A call goes directly
 * to the node listed in the registry. The transport authenticates the caller, so the caller itself follows an agent
 * that moved, and no intermediate node forwards the call (decision record 0012).
 */
import { QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { FrameOwner } from '../../p2p/channels/outbound-channel.ts';
import { Allowances } from '../../p2p/limits/allowance.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { MemberState, Membership } from '../membership/membership.ts';
import type { StreamOptions } from './call-options.ts';
import { FrameReader } from './frame-reader.ts';
import { bulkProtocol, callProtocol, type Frame, type ReplyHead, sharedProtocol, streamProtocol } from './frames.ts';
import { InboundChannel, type InboundHost } from './inbound.ts';
import { InboundStream } from './inbound-stream.ts';
import { maxHeaderBytes, maxStreamChannels } from './limits.ts';
import { LocalMessaging, type LocalMessagingOptions, type MessagingStatus } from './local.ts';
import { LocalStream } from './local-stream.ts';
import { rejected } from './outcome.ts';
import type { Outgoing } from './outgoing.ts';
import { PeerLink, type PeerLinkOptions } from './peer-link.ts';
import { PeerQuotas } from './peer-quotas.ts';
import { PendingCalls, RemoteCall, type RemoteCallHost } from './remote-call.ts';
import { RemoteStream } from './remote-stream.ts';
import type { Located } from './router.ts';
import { laneHeaderBytes, SharedChannel } from './shared-channel.ts';
import { StreamChannels } from './stream-channels.ts';

/** Making this many small calls or replies takes longer than the extra write that lets the peer begin. */
const earlyFrames = 32;

/** Tracks the progress of registry replication, so that a caller can read what the handler of its call wrote. */
export interface RegistryHeads {
  /** Sends this node's pending writes. It is called before each reply, so it must be cheap when there are none. */
  flush(): void;
  /** Returns the position of this node's registry feed. */
  head(): ReplyHead | undefined;
  /**
   * Resolves when the registry feed of `node` is replicated here up to `head`, and rejects on abort. Returns undefined
   * if it already is.
   */
  reached(node: NodeId, head: ReplyHead, signal: AbortSignal): Promise<void> | undefined;
}

export interface ClusterMessagingOptions extends LocalMessagingOptions {
  readonly network: Pick<Network, 'open' | 'handle'>;
  readonly membership: Pick<Membership, 'get' | 'on' | 'nameOf'> & {
    /** Reports that a peer is alive, because it has sent something. */
    heardFrom(peer: NodeId): void;
  };
  /** Resolves when there is a connection to the peer. Dials its known addresses if necessary. */
  readonly ensureConnected: (peer: NodeId, signal: AbortSignal) => Promise<void>;
  readonly heads?: RegistryHeads;
  /** Called when a peer violates the protocol. If the cause is a malformed frame, its channel is already aborted. */
  readonly onMisbehaviour?: (peer: NodeId, reason: string) => void;
}

export interface ClusterMessagingStatus extends MessagingStatus {
  /** The number of peers with calls in flight or open channels. */
  readonly links: number;
  /** The number of calls to other nodes that await a reply. */
  readonly pending: number;
  /** Bytes queued because peers are not reading. */
  readonly queuedBytes: number;
  /** The number of malformed or unexpected frames, and (`stray`) of replies that matched no call. */
  readonly malformed: number;
  readonly stray: number;
}

/** What this node offers to all calls and streams between it and its peers, in both directions. */
type PeerHost = RemoteCallHost & InboundHost & Omit<PeerLinkOptions, 'peer'>;

const gone: ReadonlySet<MemberState> = new Set<MemberState>(['unreachable', 'removed', 'left']);

/** The sustained rate of stray replies that a peer may send. The burst size is the limit of calls in flight to it. */
const straysPerSecond = 1_000;
/** How long shutdown waits for callers to close their channels, in milliseconds. */
const closeTimeoutMs = 1_000;

export class ClusterMessaging extends LocalMessaging {
  readonly #options: ClusterMessagingOptions;
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #pending = new PendingCalls();
  readonly #strays: Allowances;
  readonly #inbound = new Set<InboundChannel>();
  readonly #inboundStreams = new Set<InboundStream>();
  readonly #streams = new Set<RemoteStream<unknown>>();
  /** Counts `#streams` by the peer that each went to first. */
  readonly #streamsTo: PeerQuotas;
  readonly #streamChannels = new Map<NodeId, StreamChannels>();
  readonly #host: PeerHost;
  readonly #stopListening: () => void;
  #malformed = 0;
  #stray = 0;
  /** Set during shutdown. Resolves when all inbound channels have closed. */
  #allClosed: PromiseWithResolvers<void> | undefined;

  /** Registers its protocols with the network, so construct it before the network starts. */
  constructor(options: ClusterMessagingOptions) {
    super(options);
    this.#options = options;
    this.#strays = new Allowances(this.clock, straysPerSecond, this.limits.maxOutgoingCallsPerPeer);
    this.#streamsTo = new PeerQuotas(this.limits.maxInboundStreamsPerPeer);
    this.#host = this.#makeHost();
    this.#handleProtocols();
    this.#stopListening = options.membership.on('change', ({ member }) => {
      if (gone.has(member.state)) this.#onGone(member.id, member.state);
    });
  }

  override status(): ClusterMessagingStatus {
    let pending = 0;
    let queuedBytes = 0;
    for (const link of this.#links.values()) {
      pending += link.size;
      queuedBytes += link.call.queuedBytes + link.bulk.queuedBytes;
    }
    return {
      ...super.status(),
      links: this.#links.size,
      pending,
      queuedBytes,
      malformed: this.#malformed,
      stray: this.#stray,
    };
  }

  override pendingCalls(agent: AgentId): number {
    return this.#pending.count(agent);
  }

  /** Yields the peers with open channels, on which a request may be on its way. A peer may appear several times. */
  *busyPeers(): Iterable<NodeId> {
    for (const { peer, isOpen } of this.#links.values()) if (isOpen) yield peer;
    for (const { channel } of this.#inbound) yield channel.peer;
    for (const { peer } of this.#streams) yield peer;
    for (const { channel } of this.#inboundStreams) yield channel.peer;
  }

  /** Also waits for callers to close their channels, which shows that all their calls in flight have been answered. */
  override async drain(signal?: AbortSignal): Promise<{ readonly unfinished: number }> {
    const drained = super.drain(signal);
    for (const inbound of this.#inbound) inbound.sendDraining();
    const left = await drained;
    if (this.#inbound.size > 0 && signal?.aborted !== true) {
      this.#allClosed = Promise.withResolvers();
      await within(this.clock, closeTimeoutMs, this.#allClosed.promise);
    }
    return left;
  }

  override stop(): void {
    if (this.stopped) return;
    super.stop();
    this.#stopListening();
    const reason = stopped();
    for (const link of this.#links.values()) link.abort(reason);
    for (const stream of [...this.#streams]) stream.onPeerGone('connection-lost', reason);
    for (const stream of [...this.#inboundStreams]) stream.channel.abort(reason);
    // Close gracefully, so that the error replies caused by the stop are still sent.
    for (const { channel } of this.#inbound)
      channel.close().catch((error: unknown) => this.onError(error, 'messaging'));
  }

  protected override callRemote(
    record: Located,
    outgoing: Outgoing,
    isCast: boolean,
    resolve: (value: never) => void,
    reject: (error: QuorateError) => void,
  ): void {
    const counter = this.#pending.of(outgoing.agent);
    new RemoteCall(this.#host, this.#link(record.node), outgoing, counter, isCast, resolve, reject).send();
  }

  protected override streamRemote<Item>(
    record: Located,
    outgoing: Outgoing,
    options: StreamOptions,
  ): AsyncIterator<Item> {
    const toPeer = this.#streamsTo.of(record.node);
    if (this.#streams.size >= this.limits.maxOutgoingStreams || toPeer.left < 1) {
      throw rejected(outgoing.agent, 'stream-limit', { node: record.node });
    }
    const itemTimeoutMs = this.router.timeoutFor(outgoing.agent, options);
    const stream: RemoteStream<Item> = new RemoteStream<Item>(this.#host, {
      peer: record.node,
      outgoing,
      input: options.input,
      itemTimeoutMs,
      open: (peer, signal) => this.#channelsTo(peer).open(signal),
      follow: (from, hint) => this.#whereTo(outgoing.agent, from, hint),
      openHere: () =>
        this.dispatcher.has(outgoing.agent)
          ? new LocalStream(this.dispatcher, outgoing, options, itemTimeoutMs)
          : undefined,
      onEnded: () => {
        this.#streams.delete(stream as RemoteStream<unknown>);
        toPeer.free(1);
      },
      onError: (error) => this.onError(error, `stream to agent ${outgoing.agent}`),
    });
    this.#streams.add(stream as RemoteStream<unknown>);
    toPeer.take(1);
    void stream.start();
    return stream;
  }

  #channelsTo(peer: NodeId): StreamChannels {
    return this.#streamChannels.getOrInsertComputed(peer, () => new StreamChannels({ ...this.#host, peer }));
  }

  #link(peer: NodeId): PeerLink {
    return this.#links.getOrInsertComputed(peer, () => new PeerLink({ ...this.#host, peer }));
  }

  #makeHost(): PeerHost {
    const { network, ensureConnected, membership, heads } = this.#options;
    return {
      self: this.self,
      limits: this.limits,
      clock: this.clock,
      network,
      ensureConnected,
      reader: new FrameReader(this.clock, (agent) => this.dispatcher.has(agent)),
      memory: new PeerQuotas(this.limits.maxInboundBytesPerPeer),
      calls: new PeerQuotas(this.limits.maxInboundCallsPerPeer),
      streams: new PeerQuotas(this.limits.maxInboundStreamsPerPeer),
      dispatcher: this.dispatcher,
      catchUp: (peer, head, signal) => heads?.reached(peer, head, signal),
      follow: (agent, from, hint) => {
        const node = this.#whereTo(agent, from, hint);
        return node === undefined ? undefined : this.#link(node);
      },
      whereIs: (agent) => {
        const node = this.registry.lookup(agent)?.node;
        return node === this.self ? undefined : node;
      },
      head: () => {
        heads?.flush();
        return heads?.head();
      },
      onHeard: (peer) => membership.heardFrom(peer),
      onMalformed: (channel, reason) => this.#onMalformed(channel, reason),
      onStray: (peer) => this.#onStray(peer),
      onAnswer: (frame: Frame, channel) => {
        const link = this.#links.get(channel.peer);
        if (link === undefined) this.#onStray(channel.peer);
        else link.onAnswer(frame, channel);
      },
      sendBulk: (peer, frame: Uint8Array, owner: FrameOwner) => this.#link(peer).send(frame, owner),
    };
  }

  #handleProtocols(): void {
    const { limits } = this;
    const onCalls = (channel: Channel): void => {
      const inbound: InboundChannel = new InboundChannel(this.#host, channel, () => {
        this.#inbound.delete(inbound);
        if (this.#inbound.size === 0) this.#allClosed?.resolve();
      });
      this.#inbound.add(inbound);
    };
    const onStream = (channel: Channel): void => {
      const stream: InboundStream = new InboundStream(this.#host, channel, () => {
        this.#inboundStreams.delete(stream);
      });
      this.#inboundStreams.add(stream);
    };
    this.#handle(callProtocol, limits.bulkThresholdBytes, 2, onCalls);
    this.#handle(bulkProtocol, limits.maxMessageBytes, 2, onCalls);
    this.#handle(streamProtocol, limits.maxMessageBytes, maxStreamChannels, onStream);
    this.#handle(sharedProtocol, limits.maxMessageBytes + laneHeaderBytes, 2, (channel) =>
      new SharedChannel(channel.peer, {
        onLane: (lane) => (this.stopped ? lane.abort(stopped()) : onStream(lane)),
        onMalformed: this.#host.onMalformed,
      }).use(channel),
    );
  }

  #handle(protocol: string, maxBytes: number, maxInboundPerPeer: number, onChannel: (channel: Channel) => void): void {
    this.#options.network.handle(
      protocol,
      { maxFrameBytes: maxBytes + maxHeaderBytes, maxInboundPerPeer, earlyFrames },
      (channel) => {
        // The channel was reset before it arrived here. Its close event has already fired, so it would never be
        // removed.
        if (channel.closed) return;
        if (this.stopped) channel.abort(stopped());
        else onChannel(channel);
      },
    );
  }

  /**
   * Returns the new node of an agent that has left `from`. The local registry takes precedence. The peer's hint is used
   * only if it names a live member. Trusting it adds no risk, since the peer could have forged a reply anyway.
   */
  #whereTo(agent: AgentId, from: NodeId, hint: string | undefined): NodeId | undefined {
    const known = this.registry.lookup(agent)?.node;
    const node = known !== undefined && known !== from ? known : (hint as NodeId | undefined);
    if (node === undefined || node === from || node === this.self) return undefined;
    return this.#isLive(node) ? node : undefined;
  }

  /** Counts a reply that matches no call. Most are merely late, but a peer that sends too many is reported. */
  #onStray(peer: NodeId): void {
    this.#stray += 1;
    if (!this.#strays.of(peer).allows()) this.#options.onMisbehaviour?.(peer, 'answers to calls that were not made');
  }

  #onMalformed(channel: Channel, reason: string): void {
    const { peer } = channel;
    this.#malformed += 1;
    channel.abort(new QuorateError('NOT_ALLOWED', `A messaging frame was refused: ${reason}.`, { peer, reason }));
    this.#options.onMisbehaviour?.(peer, reason);
  }

  #onGone(peer: NodeId, state: MemberState): void {
    const reason = new QuorateError('PEER_UNREACHABLE', `Node ${this.#options.membership.nameOf(peer)} is ${state}.`, {
      peer,
      state,
    });
    // The last replies of a node that left may arrive after its announcement. Unanswered calls fail when the connection
    // closes.
    if (state !== 'left') {
      this.#links.get(peer)?.abort(reason);
      for (const stream of [...this.#streams]) if (stream.peer === peer) stream.onPeerGone('unreachable', reason);
    }
    for (const [id, channels] of this.#streamChannels) if (channels.isUnused) this.#streamChannels.delete(id);
    // Check all links: those of nodes that left earlier may still have had calls in flight at the time.
    for (const [id, link] of this.#links) {
      if (link.size === 0 && (id === peer || !this.#isLive(id))) this.#links.delete(id);
    }
  }

  #isLive(node: NodeId): boolean {
    const member = this.#options.membership.get(node);
    return member !== undefined && !gone.has(member.state);
  }
}
