/**
 * The coordination traffic between this node and others: agreement messages, and the frames of `frames.ts`.
 * The cost of each query is charged to the peer that sent it.
 */

import { sameBytes } from '../../../base/encoding/byte-fields.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Identity } from '../../../base/identity/identity.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { PeerChannels, type PeerChannelsOptions } from '../../../p2p/channels/peer-channels.ts';
import { DeferredRequests, type RequestHandler } from '../../../p2p/limits/deferred-requests.ts';
import { InboundBudget } from '../../../p2p/limits/inbound-budget.ts';
import type { SignatureVerifier } from '../../pbft/driver/verifier.ts';
import { decodeMessage, encodeOutcome, isEncoded, type Packet } from '../../pbft/encoding.ts';
import { defaultParameters, type Group } from '../../pbft/group.ts';
import { messageNumbers } from '../../pbft/messages.ts';
import type { MakeArchive } from '../archive/archive.ts';
import type { CoordinationMachine } from '../machine/machine.ts';
import type { GroupValues } from '../values/group-values.ts';
import { decodeGroupFrame, encodeGroupFrame, type GroupFrame, groupProtocol, maxGroupFrameBytes } from './frames.ts';
import type { OwnEvents } from './own-replica.ts';
import { isNote } from './votes/notes.ts';

export const pbftProtocol = '/quorate/pbft/1';
/** A new view of seven validators with full windows has about 3 MB; larger messages are not sent. */
const maxPbftFrameBytes = 16 << 20;

/** The most bytes buffered for a peer while its channel is opening, or while it does not read. */
const maxQueuedBytes = 4 << 20;

const violations: ReadonlySet<string> = new Set([
  'too-large',
  'malformed',
  'impersonation',
  'bad-digest',
  'bad-certificate',
  'bad-signature',
]);
/** Messages that ask for something; all others are the agreement itself, or answers. */
const questions: ReadonlySet<number> = new Set([
  messageNumbers.request,
  messageNumbers.read,
  messageNumbers.status,
  messageNumbers.fetchBatch,
  messageNumbers.fetchState,
]);
const answers: ReadonlySet<number> = new Set([
  messageNumbers.reply,
  messageNumbers.readReply,
  messageNumbers.batch,
  messageNumbers.statePart,
  messageNumbers.catchUp,
]);
/** A longer answer is bulk. */
const maxPromptBytes = 4 << 10;
const forgotten = encodeOutcome({ kind: 'forgotten' });
/** The approximate time to encrypt and send an answer. A guess, for slow machines. */
const msPerByte = 10 / 2 ** 20;
/** The milliseconds charged for a request signed for another group. Such a client retries without end. */
const foreignRequestMs = 10;

/** Returns whether a message takes the second channel, so that votes and the answers to renewals do not wait behind it. */
export function isBulk(bytes: Uint8Array): boolean {
  if (bytes.length > maxPromptBytes) return answers.has(bytes[0] ?? 0);
  // The answer to a retry may say that a large reply is forgotten. It must not overtake that reply.
  if (bytes[0] !== messageNumbers.reply || bytes.at(-1) !== forgotten.at(-1)) return false;
  const decoded = decodeMessage(bytes, defaultParameters);
  return (
    typeof decoded !== 'string' && decoded.message.type === 'reply' && sameBytes(decoded.message.result, forgotten)
  );
}

/** The shared dependencies of a group's parts. */
export interface GroupTools extends Runtime {
  readonly identity: Identity;
  readonly traffic: GroupTraffic;
  readonly verifier: SignatureVerifier;
  /** Signs like `identity.sign`, and caches the signature as valid. */
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  readonly nameOf: (node: NodeId) => string;
  /** Returns why the validator of this process is not running, if that is known. */
  readonly ownFailure: () => QuorateError | undefined;
  /** Returns true for a validator that may compute other results than this machine. It is given nothing to execute. */
  readonly wouldDiverge?: ((validator: NodeId, machine: CoordinationMachine) => boolean) | undefined;
  readonly makeArchive?: MakeArchive | undefined;
  readonly replicateValues: GroupValues['replicatorFor'];
  readonly ownEvents?: () => OwnEvents | undefined;
}

export interface TrafficParts {
  readonly self: NodeId;
  readonly network: PeerChannelsOptions['network'];
  readonly clock: Clock;
  /** Runs a function after the current turn of the event loop. */
  readonly defer: ((run: () => void) => void) | undefined;
  readonly ensureConnected: (peer: NodeId, signal?: AbortSignal) => Promise<void>;
  readonly isValidator: (peer: NodeId) => boolean;
  readonly onMessage: (from: NodeId, packet: Packet) => void;
  readonly onFrame: (from: NodeId, frame: GroupFrame) => void;
  /** A channel for messages was opened, or could not be. */
  readonly onLink: (peer: NodeId, isOpen: boolean) => void;
  /** A channel for frames was reopened, so earlier frames may have been lost. */
  readonly onOpened: (peer: NodeId) => void;
  /** A peer has no channel for frames to this node any more. */
  readonly onGone: (peer: NodeId) => void;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
}

export class GroupTraffic {
  readonly #parts: TrafficParts;
  readonly #messages: PeerChannels;
  readonly #frames: PeerChannels;
  readonly requests: DeferredRequests;
  readonly budget: InboundBudget;
  readonly refused = new Map<string, number>();
  #isResting = false;
  #isStopped = false;

  constructor(parts: TrafficParts) {
    this.#parts = parts;
    const { network, clock, ensureConnected, isValidator } = parts;
    const common = {
      network,
      clock,
      ensureConnected,
      maxQueuedBytes,
      drops: 'oldest',
      pauses: true,
      shared: false,
    } as const;
    this.budget = new InboundBudget(clock);
    this.requests = new DeferredRequests(this.budget, clock, parts.defer);
    this.#messages = new PeerChannels({
      ...common,
      protocol: pbftProtocol,
      maxFrameBytes: maxPbftFrameBytes,
      isUrgent: true,
      isBulk,
      onFrame: (from, bytes) => this.#onMessage(from, bytes),
      // A broken channel may mean that a validator died. Reconnect at once, and suspect it if that fails.
      onClosed: (peer) => {
        if (isValidator(peer) && !this.#isResting) this.#messages.open(peer);
      },
      onOpened: (peer) => parts.onLink(peer, true),
      onUnreachable: (peer) => parts.onLink(peer, false),
    });
    this.#frames = new PeerChannels({
      ...common,
      protocol: groupProtocol,
      maxFrameBytes: maxGroupFrameBytes,
      onFrame: (from, bytes) => this.#serve(from, 'coordination', bytes, this.#passFrame),
      onOpened: parts.onOpened,
      onClosed: (peer) => {
        if (isValidator(peer) && !this.#isResting) this.#frames.open(peer);
      },
      onGone: parts.onGone,
    });
  }

  get isResting(): boolean {
    return this.#isResting;
  }

  /** Ends all channels, and sends nothing until `wake`. */
  rest(): void {
    this.#isResting = true;
    for (const channels of [this.#messages, this.#frames]) channels.hangUp(new Error('This client is idle.'));
  }

  wake(): void {
    this.#isResting = false;
  }

  send(to: NodeId, packet: Packet): void {
    if (this.#isResting) return;
    if (!isEncoded(packet)) {
      queueMicrotask(() => {
        if (!this.#isStopped) this.#parts.onMessage(to, packet);
      });
      return;
    }
    if (answers.has(packet[0] ?? 0)) this.#chargeAnswer(to, packet);
    this.#messages.send(to, packet);
  }

  /** Sends a frame. Drops one that is too large, such as a very long succession. */
  readonly sendFrame = (to: NodeId, frame: GroupFrame): void => {
    if (this.#isResting) return;
    if (to === this.#parts.self) {
      queueMicrotask(() => {
        if (!this.#isStopped) this.#parts.onFrame(to, frame);
      });
      return;
    }
    let bytes: Uint8Array;
    try {
      bytes = encodeGroupFrame(frame);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.count('coordination: too large to send');
      return;
    }
    this.#chargeAnswer(to, bytes);
    this.#frames.send(to, bytes);
  };

  broadcastFrame({ validators }: Group, frame: GroupFrame): void {
    for (const validator of validators) this.sendFrame(validator, frame);
  }

  readonly refuse = (from: NodeId, verdict: string): void => {
    this.count(`agreement: ${verdict}`);
    if (verdict === 'foreign-request') this.budget.charge(from, foreignRequestMs);
    if (violations.has(verdict) && from !== this.#parts.self) {
      this.#parts.onMisbehaviour(from, `agreement: ${verdict}`);
    }
  };

  count(reason: string): void {
    this.refused.set(reason, (this.refused.get(reason) ?? 0) + 1);
  }

  /** Returns the peers whose connections must be kept. Channels to validators are reopened as soon as they close. */
  neededPeers(): NodeId[] {
    const { self, isValidator } = this.#parts;
    if (this.#isResting) return [];
    const peers = [...this.#messages.peers(), ...this.#frames.peers()];
    return isValidator(self) ? peers : peers.filter(isValidator);
  }

  stop(): void {
    this.#isStopped = true;
    this.#messages.stop();
    this.#frames.stop();
    this.requests.stop();
  }

  #onMessage(from: NodeId, bytes: Uint8Array): void {
    if (questions.has(bytes[0] ?? 0) || isNote(bytes)) this.#serve(from, 'agreement', bytes, this.#passMessage);
    else this.#passMessage(from, bytes);
  }

  readonly #passMessage = (from: NodeId, bytes: Uint8Array): void => this.#parts.onMessage(from, bytes);

  readonly #passFrame = (from: NodeId, bytes: Uint8Array): void => {
    const frame = decodeGroupFrame(bytes);
    if (frame === undefined) this.refuse(from, 'malformed');
    else this.#parts.onFrame(from, frame);
  };

  #serve(from: NodeId, what: string, bytes: Uint8Array, run: RequestHandler): void {
    if (from === this.#parts.self) run(from, bytes);
    else if (!this.requests.serve(from, bytes, run)) this.count(`${what}: more than its share`);
  }

  #chargeAnswer(to: NodeId, bytes: Uint8Array): void {
    if (to !== this.#parts.self) this.budget.charge(to, bytes.length * msPerByte);
  }
}
