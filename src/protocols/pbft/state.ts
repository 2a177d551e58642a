/** The state of a replica, its local options, and common queries on it. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { adaptiveTimeout, createPace, type Pace } from './adaptive-timeout.ts';
import type { Timekeeping } from './agreed-time.ts';
import type { Application } from './application.ts';
import type { Effect, Now, ReplicaEvent } from './effects.ts';
import { foundingDigest } from './encoding.ts';
import {
  defaultParameters,
  type Group,
  type GroupParameters,
  groupId,
  isValidator,
  primaryOf,
  requireParameters,
} from './group.ts';
import { createLog, type Log } from './log.ts';
import type { Checkpoint, CheckpointProof, Digest, Message, NewView, Read, ViewChange } from './messages.ts';
import { createPending, type Pending } from './pending.ts';
import { overtakable, type Records } from './persistence.ts';
import { createReplicated, type Replicated, type Snapshot, takeSnapshot } from './replicated.ts';
import type { Follower, Succession } from './succession.ts';
import type { ValidationContext } from './validate.ts';

/** Local options. They may differ between replicas. */
export type ReplicaOptions = Readonly<typeof defaultOptions>;

const defaultOptions = {
  /**
   * This replica suspects the primary if a request waits longer than this. A slow group gets more time
   * (adaptive-timeout.ts).
   * A guess: 20 times a slow commit.
   */
  requestTimeoutMs: 500,
  /** The upper limit of the timeout, which doubles with each view that makes no progress. */
  maxTimeoutMs: 60_000,
  /** The interval between status messages of a busy replica. */
  statusIntervalMs: 100,
  /** The interval between status messages of an idle replica. */
  idleStatusMs: 1_000,
  /** The minimum time between two answers to the same peer. */
  statusGapMs: 5,
  /** The most batches in flight. At this limit requests accumulate; a lone request never waits. */
  maxInFlight: 2,
  /** A proposal is rejected if its time differs from this replica's estimate by more than this. */
  maxClockSkewMs: 5_000,
  maxPending: 4_096,
  maxPendingBytes: 64 << 20,
  maxWaitingReads: 1_024,
  /** The most non-validator peers tracked. A new one replaces the peer that was answered longest ago. */
  maxObservers: 64,
};

/** The inputs for creating a replica. `sign` must give equal signatures for equal bytes, as Ed25519 does. */
export interface ReplicaSetup {
  readonly self: NodeId;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  /** Name of the group; part of everything that is signed. */
  readonly name: string;
  readonly founders: Group;
  /** What this node trusts already. A replica with an empty log starts there, and not at the founders. */
  readonly trusted?: Succession | undefined;
  /** The replica only follows earlier epochs, because it has forgotten its votes in them (vote-history.ts). Default 0. */
  readonly firstEpoch?: number;
  /** In its initial state, equal at every founder. */
  readonly application: Application;
  readonly parameters?: Partial<GroupParameters>;
  readonly options?: Partial<ReplicaOptions>;
}

/** A validator counts as silent after this many `idleStatusMs` without a message. */
const silentIntervals = 3;

/** The record of another node: one per validator and observer. */
export interface Peer {
  /** When the peer's last message arrived. */
  heardAt: number;
  /** When this replica last sent its status to the peer. */
  toldAt: number;
  /** When the peer's status was last answered, a summary of that status, and how often it has been repeated. */
  answeredAt: number;
  answered: string;
  repeats: number;
  /** The highest view that the peer wants to leave. */
  suspects: number;
  /** The last sequence that the peer reported as executed, and how many statuses it has sent. */
  executed: number;
  statuses: number;
  /** The peer's wall clock minus this replica's monotonic clock, once the peer has told it. */
  clockOffset: number | undefined;
}

/** A certified checkpoint, and the changes that led to its validators. */
export interface Target {
  readonly proof: CheckpointProof;
  readonly succession: Succession;
}

export interface Transfer extends Target {
  chunks: readonly Digest[] | undefined;
  readonly parts: Map<number, Uint8Array>;
  /** Part → the peer that was asked, and when. */
  readonly asked: Map<number, { readonly peer: NodeId; readonly at: number }>;
  /** Peers that sent an invalid part. */
  readonly refused: Set<NodeId>;
  turn: number;
  progressAt: number;
}

/** A certified snapshot whose referenced state the driver is copying. */
export interface Fetching extends Target {
  readonly snapshot: Snapshot;
  /** The latest checkpoint that was proved meanwhile. It is fetched next. */
  newer: Target | undefined;
}

export interface WaitingRead {
  readonly from: NodeId;
  readonly read: Read;
  /** To be answered once this sequence is executed. */
  readonly after: number;
}

export interface ReplicaState extends Timekeeping, Follower {
  readonly self: NodeId;
  readonly firstEpoch: number;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  readonly options: ReplicaOptions;
  readonly context: ValidationContext;
  readonly replicated: Replicated;
  /** The changes that led to `group`: the last, and all that the stable state lacks. The context may know later ones. */
  succession: Succession;
  /** The validators of this replica's current epoch. */
  group: Group;
  view: number;
  /** False between a view change and its new view. */
  active: boolean;
  /** True while this replica has a reason to leave the view (view-change.ts). */
  suspecting: boolean;
  /** When the primary was reported unreachable; undefined if it has sent a message since. */
  lostSince: number | undefined;
  /** Until when the primary counts as slow. */
  slowUntil: number;
  /** Since when f + 1 other validators have wanted to leave the view. */
  othersSince: number | undefined;
  /** Counts recent view changes; each doubles the timeout. It decreases while a view works, last at `decayedAt`. */
  attempt: number;
  decayedAt: number;
  readonly pace: Pace;
  viewSince: number;
  /** The deadline for the new view; set once a quorum wants that view or a later one. */
  newViewDue: number | undefined;
  readonly viewChanges: Map<NodeId, ViewChange>;
  newView: NewView | undefined;
  /** The new view's proposals by sequence, and the last sequence that it covers. */
  reProposed: Map<number, Digest>;
  viewFloor: number;
  /** Sequences up to this one were in the log at startup, so their timestamps do not reflect the current time. */
  readFromLog: number;
  /** The log on disk says what was decided up to this sequence. */
  noted: number;
  readonly log: Log;
  /** Last stable checkpoint. */
  stable: { readonly proof: CheckpointProof; readonly snapshot: Snapshot };
  /** The previous stable snapshot, kept for peers that are fetching it. */
  previous: Snapshot | undefined;
  /** A snapshot that a peer is fetching, and when it was last requested. */
  pinned: { readonly snapshot: Snapshot; readonly usedAt: number } | undefined;
  /** This replica's checkpoints that are not stable yet. */
  readonly snapshots: Map<number, Snapshot>;
  readonly checkpoints: Map<number, Map<NodeId, Checkpoint>>;
  /** This replica's checkpoint votes above the stable checkpoint, resent on demand. */
  readonly ownCheckpoints: Map<number, Checkpoint>;
  /** The `snapshots` whose referenced state is not on disk yet, each with its proof if a peer has sent one. */
  readonly unstored: Map<number, CheckpointProof | undefined>;
  transfer: Transfer | undefined;
  fetching: Fetching | undefined;
  /** True while the state that the stable checkpoint refers to is damaged. The replica only votes and fetches. */
  isDamaged: boolean;
  isCongested: boolean;
  /** How far the cost of recent batches exceeds the average that is allowed (pacing.ts). */
  excess: number;
  /** As the primary, this replica proposes null batches up to this sequence. */
  fillTo: number;
  /** True if the log is not empty, so that a restart can be detected. */
  recorded: boolean;
  readonly records: Records;
  /** A view in which this primary must not propose, because proposals of its previous run may be lost. */
  steppedDown: { readonly epoch: number; readonly view: number } | undefined;
  /** The next sequence this replica would propose. */
  nextSeq: number;
  /** The highest sequence that this replica voted to commit. Reads wait until it is executed. */
  promised: number;
  readonly pending: Pending;
  reads: WaitingRead[];
  readonly peers: Map<NodeId, Peer>;
  /** When to check whether a request has waited too long. */
  suspectAt: number | undefined;
  statusAt: number;
  wakeAt: number;
  /** When something was last executed, or a view began. */
  progressAt: number;
  /** The reported offences of this epoch, so that each is reported once. */
  readonly accused: Set<string>;
}

/** One input being handled. */
export interface Turn {
  readonly state: ReplicaState;
  readonly now: Now;
  readonly effects: Effect[];
  /** The cost of the batches that it has executed. */
  spent: number;
}

/** Creates a replica in the founding state. Throws `INVALID_OPTIONS` or `INVALID_ARGUMENT` for an invalid setup. */
export function createReplica(setup: ReplicaSetup): ReplicaState {
  const parameters = { ...defaultParameters, ...setup.parameters };
  const options = { ...defaultOptions, ...setup.options };
  requireParameters(parameters);
  for (const [name, value] of Object.entries(options)) {
    if (!(value > 0)) {
      throw new QuorateError('INVALID_OPTIONS', `${name} must be a number above 0, not ${value}.`, { [name]: value });
    }
  }
  const replicated = createReplicated(setup.application, setup.founders);
  const snapshot = takeSnapshot(replicated, parameters);
  const proof: CheckpointProof = { epoch: 0, head: snapshot.head, votes: [] };
  const succession: Succession = { base: setup.founders, proofs: [] };
  return {
    self: setup.self,
    firstEpoch: setup.firstEpoch ?? 0,
    sign: setup.sign,
    options,
    context: {
      groupId: groupId(setup.name, setup.founders, parameters),
      parameters,
      founding: foundingDigest(snapshot.head),
      succession,
    },
    replicated,
    succession,
    walk: undefined,
    group: setup.founders,
    view: 0,
    active: true,
    suspecting: false,
    lostSince: undefined,
    slowUntil: 0,
    othersSince: undefined,
    attempt: 0,
    decayedAt: 0,
    pace: createPace(),
    viewSince: 0,
    newViewDue: undefined,
    viewChanges: new Map(),
    newView: undefined,
    reProposed: new Map(),
    viewFloor: 0,
    readFromLog: 0,
    noted: 0,
    log: createLog(),
    stable: { proof, snapshot },
    previous: undefined,
    pinned: undefined,
    snapshots: new Map(),
    checkpoints: new Map(),
    ownCheckpoints: new Map(),
    unstored: new Map(),
    transfer: undefined,
    fetching: undefined,
    isDamaged: false,
    isCongested: false,
    excess: 0,
    fillTo: 0,
    recorded: false,
    records: { written: 0, needed: 0 },
    steppedDown: undefined,
    nextSeq: 1,
    promised: 0,
    pending: createPending(),
    reads: [],
    peers: new Map(),
    suspectAt: undefined,
    statusAt: 0,
    wakeAt: -1,
    progressAt: 0,
    agreed: undefined,
    clock: undefined,
    accused: new Set(),
  };
}

export const parametersOf = (state: ReplicaState): GroupParameters => state.context.parameters;
export const executedBy = (state: ReplicaState): number => state.replicated.executed;
export const isPrimary = (state: ReplicaState): boolean =>
  primaryOf(state.group, state.view) === state.self && state.group.epoch >= state.firstEpoch;
/** Returns true if this replica is the primary of its view and has given that view up. */
export function hasSteppedDown({ steppedDown, group, view }: ReplicaState): boolean {
  return steppedDown !== undefined && steppedDown.epoch === group.epoch && steppedDown.view === view;
}
export const votes = ({ group, self, firstEpoch }: Readonly<ReplicaState>): boolean =>
  isValidator(group, self) && group.epoch >= firstEpoch;

/** Returns true if this replica is a quorum by itself. */
export const decidesAlone = (state: Readonly<ReplicaState>): boolean =>
  votes(state) && state.group.validators.length === 1;

/** Returns true if this replica has work in progress that may need messages from others. */
export function isBusy(state: ReplicaState): boolean {
  const waiting = state.log.highest > executedBy(state) || state.pending.count > 0;
  return waiting || !state.active || state.suspecting || isCopying(state);
}

/** Returns true while this replica gets its state from peers. */
export function isCopying({ transfer, fetching, isDamaged }: ReplicaState): boolean {
  return transfer !== undefined || fetching !== undefined || isDamaged;
}

/** Returns the last sequence of this epoch, or infinity if no change of validators is decided. */
export function epochEnd(state: ReplicaState): number {
  const { current, next } = state.replicated.membership;
  if (current.epoch > state.group.epoch) return current.since;
  return next?.since ?? Number.POSITIVE_INFINITY;
}

/** Returns H, the highest sequence to work on. The window ends with the epoch, so it never spans two validator sets. */
export function highWatermark(state: ReplicaState): number {
  return Math.min(state.log.low + parametersOf(state).window, epochEnd(state));
}

/** Checks h < seq ≤ H (OSDI '99 section 4.2), so that a malicious node cannot exhaust sequence numbers or memory. */
export function inWindow(state: ReplicaState, seq: number): boolean {
  return seq > state.log.low && seq <= highWatermark(state);
}

/** Returns the current timeout, doubled for each view that made no progress (section 4.5.2). */
export function timeoutOf(state: ReplicaState, tolerance = toleranceOf(state)): number {
  const { requestTimeoutMs, maxTimeoutMs } = state.options;
  // The oldest request goes into the next batch, so at most that batch and those in flight are ahead of it.
  const bytes = Math.min(state.pending.bytes, 3 * parametersOf(state).maxBatchBytes);
  return Math.min(adaptiveTimeout(state.pace, requestTimeoutMs, bytes) * tolerance, maxTimeoutMs);
}

export const toleranceOf = ({ attempt }: ReplicaState): number => 2 ** Math.min(attempt, 30);

/** Returns how long an answer may take: the status interval, or a measured round trip with processing if longer. */
export const answerTimeOf = ({ options, pace }: ReplicaState): number =>
  Math.max(options.statusIntervalMs, 3 * pace.roundMs);

/** Clears all suspicion of the previous primary. */
export function clearSuspicion(state: ReplicaState): void {
  state.suspecting = false;
  state.lostSince = undefined;
  state.slowUntil = 0;
  state.othersSince = undefined;
  state.newViewDue = undefined;
  state.suspectAt = undefined;
  state.pace.late = 0;
}

/** Schedules a timeout check, at most one timeout from now. */
export function armSuspicion(turn: Turn): void {
  // Observers and removed validators do not take part in view changes.
  if (votes(turn.state)) turn.state.suspectAt ??= turn.now.monotonicMs + timeoutOf(turn.state);
}

export function send(turn: Turn, to: NodeId, message: Message): void {
  if (to !== turn.state.self) turn.effects.push({ type: 'send', to: [to], message });
}

/** Sends to a client. Unlike `send`, also to this node itself: a validator is a client of its own group. */
export function answer(turn: Turn, client: NodeId, message: Message): void {
  turn.effects.push({ type: 'send', to: [client], message, overtakes: overtakable(turn.state.records) });
}

/** Sends to every other validator except silent ones. Messages to those would pile up; they catch up on return. */
export function broadcast(turn: Turn, message: Message, overtakes = 0): void {
  const { state } = turn;
  const to = state.group.validators.filter((id) => id !== state.self && !isSilent(turn, id));
  if (to.length > 0) turn.effects.push({ type: 'send', to, message, overtakes });
}

/** Returns true if the validator has missed several status messages. */
export function isSilent({ state, now }: Pick<Turn, 'state' | 'now'>, id: NodeId): boolean {
  const peer = state.peers.get(id);
  return peer !== undefined && now.monotonicMs - peer.heardAt > silentIntervals * state.options.idleStatusMs;
}

export function report(turn: Turn, event: ReplicaEvent): void {
  turn.effects.push({ type: 'event', event, overtakes: overtakable(turn.state.records) });
}

/** Returns a peer's record, creating it if needed. Evicts the non-validator that was answered longest ago. */
export function peerOf({ state, now }: Turn, id: NodeId): Peer {
  const known = state.peers.get(id);
  if (known !== undefined) return known;
  const limit = state.options.maxObservers + state.group.validators.length;
  if (state.peers.size >= limit) {
    let oldest: NodeId | undefined;
    let at = Number.POSITIVE_INFINITY;
    for (const [other, { answeredAt }] of state.peers) {
      if (!isValidator(state.group, other) && answeredAt < at) [oldest, at] = [other, answeredAt];
    }
    if (oldest !== undefined) state.peers.delete(oldest);
  }
  const never = Number.NEGATIVE_INFINITY;
  const nothing = { toldAt: never, answeredAt: never, answered: '', repeats: 0, suspects: -1, executed: 0 };
  const peer: Peer = { heardAt: now.monotonicMs, statuses: 0, clockOffset: undefined, ...nothing };
  state.peers.set(id, peer);
  return peer;
}
