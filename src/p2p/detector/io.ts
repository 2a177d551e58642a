/** The inputs and effects of the failure detector. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Subject } from './watch.ts';

/** A control frame as the core sees it: targets are node ids, undefined for one that is not known here. */
export type PeerFrame =
  | { readonly type: 'probe'; readonly seq: number; readonly lagMs: number }
  | { readonly type: 'ack'; readonly seq: number; readonly lagMs: number }
  | { readonly type: 'ping-req'; readonly seq: number; readonly target: NodeId | undefined }
  | { readonly type: 'ping-reply'; readonly seq: number; readonly ok: boolean };

export type DetectorInput =
  /** All nodes to watch from now on. */
  | { readonly type: 'subjects'; readonly subjects: readonly Subject[] }
  | { readonly type: 'connected'; readonly peer: NodeId }
  | { readonly type: 'disconnected'; readonly peer: NodeId }
  /**
   * A dial failed. `refused` is true if the host answered that no process is listening, and false after a timeout.
   * `stalled` is true if a process began the handshake before that timeout.
   * `othersLost` is true if another node accuses the peer because its connection was reset.
   */
  | {
      readonly type: 'dial-failed';
      readonly peer: NodeId;
      readonly refused: boolean;
      readonly stalled?: boolean;
      readonly othersLost?: boolean;
    }
  | { readonly type: 'frame'; readonly peer: NodeId; readonly frame: PeerFrame }
  | { readonly type: 'heard'; readonly peer: NodeId }
  /** The result of a `look` effect. */
  | { readonly type: 'progress'; readonly peer: NodeId; readonly value: number }
  /** The peer is no longer a member, so a lost link with it need not be restored. */
  | { readonly type: 'gone'; readonly peer: NodeId }
  /** The peer raised its incarnation, so it is alive even if this node cannot reach it. */
  | { readonly type: 'refuted'; readonly peer: NodeId }
  /** This node was accused itself: it must check its own accusations again, and retract or repeat them. */
  | { readonly type: 'recheck' }
  /** Time has passed. `lateMs` is how late the timer fired. */
  | { readonly type: 'tick'; readonly lateMs: number };

export type Evidence = 'connection-reset' | 'missed-probes';

export type DetectorEffect =
  | { readonly type: 'send'; readonly to: NodeId; readonly frame: PeerFrame }
  /** Connect to the peer; a failure comes back as `dial-failed`, success as `connected`. */
  | { readonly type: 'dial'; readonly peer: NodeId }
  /**
   * The peer missed a probe. Read `Network.progress` and report it in a `progress` input. A probe or its ack may be
   * queued behind a large message, and a connection that transfers bytes is not dead.
   */
  | { readonly type: 'look'; readonly peer: NodeId }
  /** Abort the silent connection to the peer. A `disconnected` input must follow. */
  | { readonly type: 'hang-up'; readonly peer: NodeId }
  | { readonly type: 'suspect'; readonly peer: NodeId; readonly on: boolean }
  | { readonly type: 'accuse'; readonly peer: NodeId; readonly evidence: Evidence; readonly detail: string }
  | { readonly type: 'retract'; readonly peer: NodeId };
