/**
 * Connects the pure failure detector to the clock and the network. It sends probes on the control channels, redials
 * lost connections, and passes findings to membership.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, steadyNow, type Timer } from '../../base/runtime/clock.ts';
import { type ChannelCounters, PeerChannels } from '../../p2p/channels/peer-channels.ts';
import { FailureDetector } from '../../p2p/detector/detector.ts';
import {
  type ControlFrame,
  controlProtocol,
  decodeControlFrame,
  digestLength,
  encodeControlFrame,
  maxControlFrameBytes,
  targetKey,
} from '../../p2p/detector/frames.ts';
import type { DetectorEffect, DetectorInput, PeerFrame } from '../../p2p/detector/io.ts';
import { silenceMs, tickMs } from '../../p2p/detector/timings.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { Dialer } from './dialer.ts';
import type { MembershipView } from './view.ts';

/** The burst size and sustained rate of frames from one peer. A correct peer sends about one per second. */
const burstFrames = 100;
const framesPerSecond = 20;
/** Bytes queued while a channel opens. Probes are repeated, so the newest eight or so are enough. */
const maxQueuedBytes = 128;

/** A conclusion of the detector about a peer. */
export type Finding = Extract<DetectorEffect, { readonly type: 'suspect' | 'accuse' | 'retract' }>;

/** Data that is piggybacked on probes, and related callbacks. */
export interface ProbeOptions {
  /** Returns an eight-byte digest of this node's replicas, which is sent with each ack. Default zeros. */
  readonly digest?: () => Uint8Array;
  /** Receives the digests of the peers this node watches. */
  readonly onPeerDigest?: (peer: NodeId, digest: Uint8Array) => void;
  /** Called when a peer violates the protocol on its control channel. */
  readonly onMisbehaviour?: (peer: NodeId, reason: string) => void;
}

export interface DetectorHost {
  readonly network: Network;
  readonly clock: Clock;
  readonly dialer: Dialer;
  readonly options: ProbeOptions;
  readonly view: MembershipView;
  readonly onFinding: (finding: Finding) => void;
  /** Called once after all findings of one step. */
  readonly onFindings: () => void;
  /** Called after a connection was closed because the peer was silent. */
  readonly onHangUp: () => void;
  /** Called before the detector evaluates its timeouts. */
  readonly onWake: () => void;
}

export class DetectorDriver {
  readonly detector: FailureDetector;
  readonly #channels: PeerChannels;
  readonly #host: DetectorHost;
  /** Members by the short key that identifies them in a ping-req. */
  readonly #byTarget = new Map<string, NodeId>();
  readonly #effects: DetectorEffect[] = [];
  #malformed = 0;
  #isRunning = false;
  #isStepping = false;
  /** The timer fires by this time however many frames arrive, because its lateness measures this node's health. */
  #tickBy: number | undefined;
  #wake: { readonly timer: Timer; readonly at: number } | undefined;

  /** Construct it before the network starts. */
  constructor(host: DetectorHost) {
    const { network, clock } = host;
    this.#host = host;
    this.detector = new FailureDetector(steadyNow(clock));
    this.#channels = new PeerChannels({
      network,
      clock,
      maxQueuedBytes,
      protocol: controlProtocol,
      maxFrameBytes: maxControlFrameBytes,
      shared: true,
      isUrgent: true,
      allowance: { perSecond: framesPerSecond, burst: burstFrames },
      drops: 'oldest',
      onFrame: (peer, bytes, channel) => this.#receive(peer, bytes, channel),
    });
  }

  /** Counters of the frames on the control channels. */
  get counters(): Readonly<ChannelCounters> & { readonly malformed: number } {
    return { ...this.#channels.counters, malformed: this.#malformed };
  }

  start(): void {
    this.#isRunning = true;
  }

  stop(): void {
    this.#isRunning = false;
    this.#channels.stop();
    this.#wake?.timer.cancel();
  }

  /** Updates the short key of a member that was added or forgotten. */
  noteMember(id: NodeId): void {
    if (this.#host.view.get(id) === undefined) this.#byTarget.delete(targetKey(id));
    else this.#byTarget.set(targetKey(id), id);
  }

  /** Removes the short keys of forgotten members. */
  prune(): void {
    for (const [key, id] of this.#byTarget) if (this.#host.view.get(id) === undefined) this.#byTarget.delete(key);
  }

  /**
   * Reports whether this node is isolated: all watched peers are accused, and no other peer has sent anything. `before`
   * is the previous result.
   */
  isCutOff(before: boolean): boolean {
    const { detector } = this;
    if (steadyNow(this.#host.clock) - detector.lastHeardAny < silenceMs) return false;
    const watched = [...detector.watched()];
    return before || (watched.length > 0 && watched.every((id) => detector.status(id) === 'accused'));
  }

  step(input: DetectorInput): void {
    if (!this.#isRunning) return;
    this.#effects.push(...this.detector.step(input, steadyNow(this.#host.clock)));
    // An effect may cause further steps. Their effects run after the remaining effects of this step.
    if (this.#isStepping) return;
    this.#isStepping = true;
    let hasFound = false;
    try {
      for (let effect = this.#effects.shift(); effect !== undefined; effect = this.#effects.shift()) {
        hasFound = this.#run(effect) || hasFound;
      }
    } finally {
      this.#isStepping = false;
    }
    if (hasFound) this.#host.onFindings();
    this.#armWake();
  }

  /** Performs an effect. Returns true if it was a finding. */
  #run(effect: DetectorEffect): boolean {
    const { network, dialer, onHangUp, onFinding } = this.#host;
    switch (effect.type) {
      case 'send':
        this.#channels.send(effect.to, encodeControlFrame(this.#toWire(effect.frame)));
        return false;
      case 'dial':
        void this.#dial(effect.peer);
        return false;
      case 'look': {
        const value = network.progress(effect.peer);
        if (value !== undefined) this.step({ type: 'progress', peer: effect.peer, value });
        return false;
      }
      case 'hang-up':
        dialer.lost(effect.peer);
        network.hangUp(effect.peer);
        onHangUp();
        return false;
      default:
        onFinding(effect);
        return true;
    }
  }

  /** Handles received bytes. An invalid frame aborts its channel. */
  #receive(peer: NodeId, bytes: Uint8Array, channel: Channel | undefined): void {
    const frame = decodeControlFrame(bytes);
    if (frame !== undefined) {
      this.#onFrame(peer, frame);
      return;
    }
    this.#malformed += 1;
    channel?.abort(new Error('Not a control frame.'));
    this.#host.options.onMisbehaviour?.(peer, 'not a control frame');
  }

  #onFrame(peer: NodeId, frame: ControlFrame): void {
    if (!this.#isRunning) return;
    if (frame.type === 'ping-req') {
      this.step({ type: 'frame', peer, frame: { ...frame, target: this.#byTarget.get(frame.target) } });
      return;
    }
    if (frame.type === 'ack') this.#host.options.onPeerDigest?.(peer, frame.digest);
    this.step({ type: 'frame', peer, frame });
  }

  #toWire(frame: PeerFrame): ControlFrame {
    if (frame.type === 'ack') {
      return { ...frame, digest: this.#host.options.digest?.() ?? new Uint8Array(digestLength) };
    }
    if (frame.type !== 'ping-req') return frame;
    return { ...frame, target: frame.target === undefined ? '' : targetKey(frame.target) };
  }

  async #dial(peer: NodeId): Promise<void> {
    const { view, dialer, network } = this.#host;
    const state = view.get(peer)?.state;
    if (state === undefined || state === 'left' || state === 'removed') {
      this.step({ type: 'gone', peer });
      if (this.detector.status(peer) === undefined) return;
    }
    const outcome = await dialer.dial(peer);
    // The `peer:connected` event has already notified the detector.
    if (outcome.ok && network.isConnected(peer)) return;
    const refused = !outcome.ok && outcome.refused;
    const stalled = !outcome.ok && outcome.error.data['stalled'] === true;
    const resets = view.accusations(peer).filter(({ evidence }) => evidence === 'connection-reset');
    const othersLost = resets.some(({ accuser }) => accuser !== network.self);
    this.step({ type: 'dial-failed', peer, refused, stalled, othersLost });
  }

  #armWake(): void {
    const { clock, onWake } = this.#host;
    const now = steadyNow(clock);
    this.#tickBy ??= now + tickMs;
    const at = Math.min(this.detector.nextWakeAt(), this.#tickBy);
    // Unless it is overdue, the timer also moves to a later time, so that an answered probe does not wake the process.
    if (this.#wake !== undefined && (this.#wake.at === at || this.#wake.at <= now)) return;
    this.#wake?.timer.cancel();
    // Never zero: a timer that fires a rounding error too early must not turn into a busy loop.
    const timer = clock.after(Math.max(1, at - now), () => {
      this.#wake = undefined;
      this.#tickBy = undefined;
      onWake();
      this.step({ type: 'tick', lateMs: Math.max(0, steadyNow(clock) - at) });
    });
    this.#wake = { timer, at };
  }
}
