/** Runs `Founding` on the network, for as long as this node knows no group. */
import * as v from 'valibot';
import { encodePayload } from '../../../base/encoding/codec.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import { PeerChannels } from '../../../p2p/channels/peer-channels.ts';
import { frameAs } from '../machine/shapes.ts';
import type { GroupFinder } from './finder.ts';
import { Founding, type FoundingStatus, type ListedAddress } from './founding.ts';
import type { GroupNetwork } from './group-networks.ts';

const foundingProtocol = '/quorate/founding/1';
const maxFrameBytes = 256;
const stepMs = 500;

const frames = v.variant('type', [
  /** Do you know no group? `at` is a reading of the candidate's clock, which the answer repeats. */
  v.strictObject({ type: v.literal('ask'), at: v.number() }),
  v.strictObject({ type: v.literal('confirm'), at: v.number() }),
  /** Follow the group whose only founder is this node. */
  v.strictObject({ type: v.literal('propose'), founder: v.custom<NodeId>(isNodeId) }),
]);
type Frame = v.InferOutput<typeof frames>;

/** This node's part in founding the group. */
export interface FoundingRole {
  /** The validator of this machine. Undefined if this node only confirms other candidates. */
  readonly founder: NodeId | undefined;
  readonly list: () => readonly ListedAddress[];
  /** Set if the list holds the peers found so far. It then stands only after this search, and names no missing hosts. */
  readonly search?: (() => Promise<void>) | undefined;
}

export interface FoundingParts extends FoundingRole {
  readonly network: GroupNetwork;
  readonly clock: Clock;
  readonly ensureConnected: (peer: NodeId, signal?: AbortSignal) => Promise<void>;
  readonly finder: Pick<GroupFinder, 'definition' | 'found' | 'askAll' | 'onWhich'>;
  readonly onMalformed: (peer: NodeId) => void;
  readonly onError: (error: unknown, where: string) => void;
}

export class FoundingDriver {
  readonly #parts: FoundingParts;
  readonly #core: Founding;
  readonly #channels: PeerChannels;
  #stopSteps: (() => void) | undefined;
  #hasStarted = false;
  #hasStopped = false;

  /** Must be called before the network starts. */
  constructor(parts: FoundingParts) {
    const { network, clock, ensureConnected } = parts;
    this.#parts = parts;
    this.#core = new Founding(network.self);
    this.#channels = new PeerChannels({
      network,
      clock,
      ensureConnected,
      protocol: foundingProtocol,
      maxFrameBytes,
      maxQueuedBytes: 4 * maxFrameBytes,
      drops: 'oldest',
      pauses: false,
      shared: false,
      allowance: { perSecond: 10, burst: 20 },
      onFrame: (from, bytes) => this.#onFrame(from, bytes),
    });
  }

  /** Undefined unless this node is a candidate that knows no group. */
  get status(): FoundingStatus | undefined {
    const { founder, finder, list, clock, search } = this.#parts;
    if (founder === undefined || finder.definition !== undefined || search !== undefined) return undefined;
    return this.#core.status(list(), clock.now());
  }

  /** Call it once the saved group has been read. Until then, this node cannot confirm that it knows none. */
  async start(): Promise<void> {
    const { search } = this.#parts;
    this.#hasStarted = true;
    if (search === undefined) await this.#stand();
    else void search().then(() => this.#stand());
  }

  stop(): void {
    this.#hasStopped = true;
    this.#stopSteps?.();
    this.#channels.stop();
  }

  async #stand(): Promise<void> {
    if (this.#hasStopped) return;
    this.#stopSteps = every(this.#parts.clock, stepMs, () => this.#step());
    await this.#step();
  }

  async #step(): Promise<void> {
    const { founder, finder, list, clock } = this.#parts;
    if (founder === undefined || finder.definition !== undefined) return this.#stopSteps?.();
    finder.askAll();
    const now = clock.now();
    const step = this.#core.step(list(), now);
    if (step.kind === 'wait') return;
    const frame: Frame = step.kind === 'ask' ? { type: 'ask', at: now } : { type: 'propose', founder };
    for (const peer of step.peers) this.#send(peer, frame);
    if (step.kind === 'propose' && step.peers.length === 0) await this.#found(founder);
  }

  #onFrame(from: NodeId, bytes: Uint8Array): void {
    const { finder, list, clock, onMalformed } = this.#parts;
    const frame = frameAs(frames, bytes, maxFrameBytes);
    const now = clock.now();
    if (frame === undefined) onMalformed(from);
    else if (!this.#hasStarted) return;
    else if (finder.definition !== undefined) finder.onWhich(from);
    else if (frame.type === 'ask') {
      if (this.#core.onAsked(from, list(), now)) this.#send(from, { type: 'confirm', at: frame.at });
    } else if (frame.type === 'propose') {
      if (this.#core.onProposed(from, now)) void this.#found(frame.founder).then(() => finder.onWhich(from));
    } else if (list().some(({ peer }) => peer === from)) this.#core.onConfirmed(from, frame.at, now);
  }

  #found(founder: NodeId): Promise<void> {
    const { finder, onError } = this.#parts;
    return finder.found(founder).catch((error: unknown) => onError(error, 'founding the group of validators'));
  }

  #send(to: NodeId, frame: Frame): void {
    this.#channels.send(to, encodePayload(frame, maxFrameBytes));
  }
}
