/** The way from one group to the others. Channels know nothing else of the network, or of where agents live. */
import type { Batch, ChannelKey, Envelope, Lane, Mark, SealedSoFar, SealingStep } from './commands.ts';

export interface Carrier {
  /** Resolves with the name of a unit's home, which may be the sender's own. Rejects while that cannot be settled. */
  homeOf(unit: string, signal: AbortSignal): Promise<string>;
  /** Resolves with true if the root confirms that no node has ever hosted the kind of a unit. */
  isUnknown?(unit: string, signal: AbortSignal): Promise<boolean>;
  /**
   * Resolves with the group that keeps a home, or with undefined if the home was given up. Rejects while that group
   * cannot take messages. `origin` is that of the group which has answered before.
   */
  reach(home: string, origin: string | undefined, signal: AbortSignal): Promise<Receiver | undefined>;
  /** Returns the link across which a home lies, if any. */
  linkTo?(home: string): LinkState | undefined;
  /** Returns the way by which couriers take a channel, if its receiver shares a crew with this mesh. */
  courierFor?(channel: ChannelKey): Courier | undefined;
  /** Calls the listener with the peer of each link whose state has changed, until unsubscribed. */
  onLinkChange?(listener: (peer: string) => void): () => void;
}

/** The state of a link. A restored or replaced peer must reconnect, so its channels are probed only after a change. */
export interface LinkState {
  readonly peer: string;
  readonly isUp: boolean;
  /** Rises with each connection, and each change of a grant. */
  readonly changes: number;
  /** What this side may do at the peer. When it changes, refused messages are tried again at once. */
  readonly grant: unknown;
  /** Set while the link is down and a courier is in reach. It changes with each receipt, and with the keys of the crew. */
  readonly courierNews?: number | undefined;
}

/** The sealed batches of one channel, as its own mesh keeps them for couriers. */
export interface Courier {
  readonly batchBytes: number;
  read(signal: AbortSignal): Promise<SealedSoFar>;
  /** Seals and stores a batch with whole values. Rejects with `LIMIT_EXCEEDED` if there is no room for it. */
  hand(step: Extract<SealingStep, { verb: 'seal' }>, signal: AbortSignal): Promise<void>;
}

export interface SendingGroup {
  readonly name: string;
  origin(): string | undefined;
}

export interface Receiver {
  /** Stays the same when the group is restored, and differs if another group has taken over the home's name. */
  readonly origin: string;
  /** The origin under which this group has known the same receiver before it was linked. */
  readonly formerOrigin?: string;
  /** Set if the receiver takes less than the usual `batchBytes`. */
  readonly batchBytes?: number;
  /** Set if several large values may share a batch, up to this size in all. */
  readonly largeBytes?: number;
  /** Whether senders may overtake each other. */
  readonly allowsTurns?: true;
  /** Sends a message's large value ahead, so that its batch is short. Another call continues one that has failed. */
  preload?(envelope: Envelope, signal: AbortSignal): Promise<void>;
  /** Resolves with undefined if the group has never heard of the channel. */
  cursor(lane: Lane): Promise<Mark | undefined>;
  /**
   * Resolves with the cursor, which is the batch's end if that was taken. Rejects with the group's refusal. The batch
   * holds whole values, not references. Batches may be lost, repeated or reordered, which costs only time.
   */
  deliver(lane: Lane, batch: Batch): Promise<Mark>;
}
