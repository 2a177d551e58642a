/**
 * The interface that Quorate needs from a network: authenticated peers, framed channels and a validated broadcast.
 * There are two implementations: libp2p, and a seeded simulated network for tests.
 * A network has no notion of agents or proposals.
 */
import type { Libp2p } from '@libp2p/interface';
import type { ErrorCode } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';

/** The result of validating a broadcast message: forward it, drop it silently, or drop it and penalise the sender. */
export type Verdict = 'accept' | 'ignore' | 'reject';
export type TopicValidator = (data: Uint8Array, from: NodeId) => Verdict | Promise<Verdict>;

/**
 * A bidirectional sequence of frames with one authenticated peer, in order, each delivered whole or not
 * at all. Frames sent within one tick of the event loop go out in one write.
 */
export interface Channel {
  readonly peer: NodeId;
  readonly protocol: string;
  /** True once closed by either side or lost; `send` then does nothing. */
  readonly closed: boolean;
  /** True if it runs through a relay, and a new channel would not. Its owner should replace it when it safely can. */
  readonly isSuperseded?: boolean;
  /**
   * Queues a frame, which must not be modified afterwards. Returns false if the buffer is above its high-water mark.
   * The frame is still queued, but the caller should wait for `drained` before sending more.
   */
  send(frame: Uint8Array): boolean;
  /** Resolves when the buffer is below its mark again; rejects when the channel closes. */
  drained(): Promise<void>;
  /**
   * Delivers all frames to `receiver`, including those that have already arrived. Call it once, immediately after
   * `open` or inside the handler. A frame may be a view of a larger buffer, so copy any frame that you keep for long.
   * `onClose` is called exactly once, without `error` after a graceful close.
   */
  listen(receiver: ChannelReceiver): void;
  /** Stops reading until `resume` is called, which applies backpressure to the peer. */
  pause(): void;
  resume(): void;
  /** Closes the channel gracefully, after sending the queued frames. Never rejects. */
  close(): Promise<void>;
  /** Closes the channel immediately. The peer sees an error. */
  abort(reason: Error): void;
}

export interface ChannelReceiver {
  onFrame(frame: Uint8Array): void;
  onClose(error?: Error): void;
}

export interface ChannelLimits {
  /** A longer frame, in or out, is an error that closes the channel. Bytes. */
  readonly maxFrameBytes: number;
  /** The most inbound channels of this protocol that one peer may have open. Further channels are refused. */
  readonly maxInboundPerPeer: number;
  /**
   * Once this many frames wait, they leave at once, so that the peer works on them while this node makes the next.
   * Default: all frames of a tick leave together.
   */
  readonly earlyFrames?: number;
  /**
   * Whether a late frame costs a lease or a seat. On a full connection, such a channel goes ahead of the others, as long
   * as it leaves them a share. Default false.
   */
  readonly isUrgent?: boolean;
}

export interface NetworkEvents {
  /** The first connection to a peer is up, authenticated and admitted by both sides. */
  'peer:connected': { readonly peer: NodeId; readonly addresses: readonly string[]; readonly outbound: boolean };
  /** The last connection to a peer is gone. `graceful` when one of the two sides closed it on purpose. */
  'peer:disconnected': { readonly peer: NodeId; readonly graceful: boolean };
  /** Peer discovery has reported a peer, which may be of any mesh or none. Its addresses end in its id. */
  'peer:found': { readonly peer: NodeId; readonly addresses: readonly string[] };
  /** The addresses at which other nodes can reach this node have changed. */
  moved: Record<never, never>;
  /** Input from the network was refused. Use this for counters and logs: a peer can give any reason. */
  refused: {
    readonly peer?: NodeId;
    readonly reason: string;
    /** The host that the refused connection came from. */
    readonly from?: string | undefined;
    /** Set when a connection was refused in its hello, and by which side. */
    readonly code?: ErrorCode | 'DUPLICATE';
    readonly by?: 'us' | 'them';
    /** Set if no honest peer would send this input. An honest peer can hit a limit, which is not a violation. */
    readonly violation?: true;
  };
}

export interface NetworkCounters {
  bytesSent: number;
  bytesReceived: number;
}

export interface ConnectOptions {
  readonly signal?: AbortSignal;
  readonly timeoutMs: number;
  /** True if the operator configured the address, as opposed to a peer announcing it. Default false. */
  readonly configured?: boolean;
  /** True if the caller limits such dials for the mesh as a whole. Default false. */
  readonly paced?: boolean;
}
/**
 * How long to wait for the first response from a dialled address, in milliseconds. A dial fails only after two packets
 * are lost. A new dial then finds a repaired link sooner than the system's retransmissions, which back off.
 */
export const connectTimeoutMs = 2_500;

export interface Network {
  readonly self: NodeId;
  readonly counters: Readonly<NetworkCounters>;
  /** The node below, for the application. Undefined before `start`, and in a simulation. */
  readonly libp2p?: Libp2p | undefined;
  /** Returns the multiaddrs at which other nodes can dial this node, ending in `/p2p/<id>`. Empty before `start`. */
  addresses(): readonly string[];
  /** Starts listening. Throws `PORT_IN_USE` if a listen address is taken. */
  start(): Promise<void>;
  /** Closes everything, gracefully first; idempotent. */
  stop(): Promise<void>;

  /**
   * Dials one multiaddr and resolves with the peer's id once the connection is authenticated and admitted
   * by both sides. Rejects with `PEER_UNREACHABLE`, `WRONG_MESH`, `WRONG_VERSION`, `WRONG_NETWORK_KEY`,
   * `NOT_ALLOWED` or `IDENTITY_IN_USE`; an address of this node itself with `INVALID_ARGUMENT` and
   * `data.self` true. `data.unanswered` is true if there was no response, so a process may or may not be running there.
   * If `data.stalled` is true as well, a process began the handshake.
   * Resolves immediately for the address of a connected peer, unless it would spare that peer's connection a relay.
   *
   * After repeated dials that reach no peer, a host is not dialled for a while, because a malicious peer may have
   * announced it to attack a third party. Addresses marked `configured` or `paced` are exempt.
   */
  connect(address: string, options: ConnectOptions): Promise<NodeId>;
  /**
   * Resolves if a process accepts connections at the address, without starting a handshake. Rejects like `connect`.
   * Also rejects with `data.self` true for an address that always refers to the local machine.
   */
  knock(address: string, timeoutMs: number): Promise<void>;
  /** Closes all connections to a peer. */
  disconnect(peer: NodeId): Promise<void>;
  /** Aborts all connections to an unresponsive peer immediately, without sending `bye`. */
  hangUp(peer: NodeId): void;
  /** Closes all connections to a peer and refuses new ones for `forMs`. A longer ban stays in force. */
  ban(peer: NodeId, forMs: number, reason: string): void;
  /** Closes all connections to a peer, and refuses new ones for good. The peer is told why when it dials. */
  exclude(peer: NodeId): void;
  /** Closes all connections to a peer, and refuses it with `detail` until it has restarted with a later epoch. */
  turnAway(peer: NodeId, epoch: number, detail: string): void;
  /**
   * Replaces the key of a network that has one. New connections are made with the first key, and accepted with any.
   * With `holders`, the connections to all other peers end.
   */
  setKeys(keys: readonly string[], holders?: ReadonlySet<NodeId>): void;
  isConnected(peer: NodeId): boolean;
  peers(): readonly NodeId[];
  /** Returns the peers whose connections carry relayed connections or the application's own streams. */
  carriers(): readonly NodeId[];
  /** Returns the peers that could relay a connection for this node. Those that it has dialled come first, oldest first. */
  relays(): readonly NodeId[];
  /** Returns whether the peer is connected, and only through a relay. */
  isRelayed(peer: NodeId): boolean;
  /**
   * Returns a number that changes whenever bytes arrive from the peer or the peer accepts bytes buffered here.
   * Returns undefined if the peer is not connected. A large message on a slow link delays the replies behind it,
   * but its progress shows that the peer is alive.
   */
  progress(peer: NodeId): number | undefined;

  /** Opens a channel to a connected peer; rejects with `PEER_UNREACHABLE` when it is not connected. */
  open(peer: NodeId, protocol: string, options?: { signal?: AbortSignal }): Promise<Channel>;
  /** Accepts channels of a protocol. Call before `start`. A throwing handler closes only its channel. */
  handle(protocol: string, limits: ChannelLimits, onChannel: (channel: Channel) => void): void;

  /** Broadcasts to every subscriber in the mesh, best effort. Throws `PAYLOAD_TOO_LARGE` above the topic's limit. */
  publish(topic: string, data: Uint8Array): Promise<void>;
  /**
   * Receives a topic's messages, each at most once. `validate` runs after deduplication and decides whether the
   * message is forwarded. `from` is the neighbour that forwarded the message, not its author.
   * Call before `start`.
   */
  subscribe(topic: string, maxBytes: number, validate: TopicValidator): void;

  on<K extends keyof NetworkEvents>(type: K, listener: (event: NetworkEvents[K]) => void): () => void;
}

/** The approximate memory overhead of one buffered frame. Without it, empty frames would never pause the channel. */
export const keptFrameBytes = 128;

/** The frame limit for a channel whose protocol has no local handler. */
export const defaultMaxFrameBytes = 4_194_304;
