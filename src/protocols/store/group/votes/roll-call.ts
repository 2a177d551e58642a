/**
 * The roll call of one start of a validator. It tells its history to the other validators, which compare it with what
 * they remember, and tell their own (`pbft/vote-history.ts`).
 *
 * Invariants:
 * - The replica gets no message that matters until enough peers for a quorum have answered. So a validator that has
 *   forgotten votes only with peers that cannot know.
 * - That is repeated whenever it has been out of touch. So a validator that the others have left behind in that way finds
 *   out before it takes their state.
 * - A peer gets no vote of this start before it has answered. So it never takes one for a vote of an earlier start.
 * - Where validators may lie, f + 1 must object, and none is believed about a third. One bad disk is among the f there.
 */

import { sameBytes } from '../../../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import { encodeMessage, numberOf, openPacket, type Packet, sizeOf } from '../../../pbft/encoding.ts';
import { type Group, isValidator, quorumOf, weakQuorumOf } from '../../../pbft/group.ts';
import { emptyStatus, messageNumbers } from '../../../pbft/messages.ts';
import type { ReplicaState } from '../../../pbft/state.ts';
import {
  compare,
  type History,
  hasDecidedAlone,
  isBeyond,
  isSuperseded,
  lastIdOf,
  type Position,
} from '../../../pbft/vote-history.ts';
import type { GroupTools } from '../traffic.ts';
import { decodeNote, encodeNote, isClock, type Note } from './notes.ts';
import type { VoteMemory } from './vote-memory.ts';

/** How a roll call can end the start that it belongs to. */
export type Outcome =
  | { readonly kind: 'forgotten'; readonly witness: NodeId }
  /** No later epoch than the one before `firstEpoch` existed when this validator began to abstain. */
  | { readonly kind: 'fenced'; readonly firstEpoch: number }
  | { readonly kind: 'forked'; readonly forgetful: NodeId };

export interface RollCallParts {
  readonly tools: Pick<GroupTools, 'clock' | 'rng' | 'identity'> & {
    readonly traffic: Pick<GroupTools['traffic'], 'send' | 'refuse'>;
  };
  readonly groupId: Uint8Array;
  readonly memory: VoteMemory;
  /** The latest validators that this node knows. */
  readonly latest: () => Group;
  /** Undefined while no replica runs. */
  readonly replica: () => Readonly<ReplicaState> | undefined;
  /** Called when a peer's history has grown. */
  readonly onLearnt: () => void;
  /** Called at most once. The roll call has stopped by then. */
  readonly onOutcome: (outcome: Outcome) => void;
}

/** After a restart, all validators get this long to answer. Of machines that boot together, any may be the one that knows. */
const graceMs = 1_000;
/** The shortest interval between two calls of one peer. */
const callGapMs = 250;
/** As long as a replica waits before it counts a peer as silent. */
const silentMs = 3_000;
/** Limits on what waits for the roll call. The oldest is dropped, and its sender repeats it. */
const maxWaiting = 1_024;
const maxWaitingBytes = 32 << 20;

interface Peer {
  heardAt: number;
  calledAt: number;
  /** Its answer to the present call. */
  answer: Pick<Note, 'knowsEpoch' | 'epoch'> | undefined;
  /** True once it has answered any call of this start. */
  knowsStart: boolean;
  /** True if it has told its history itself in this start, and that agreed with the known one. */
  isVouchedFor: boolean;
  /** What this validator objects to in its history. */
  objection: Pick<Note, 'objects' | 'wasAlone'> | undefined;
  /** Its objection to this start. */
  accusation: Pick<Note, 'wasAlone'> | undefined;
  /** The last message of each type that it did not get, because it did not know this start. */
  readonly withheld: Map<number, Packet>;
}

const never = Number.NEGATIVE_INFINITY;

export class RollCall {
  readonly #parts: RollCallParts;
  readonly #self: NodeId;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #alarm: Alarm;
  #waiting: { readonly bytes: number; readonly deliver: () => void }[] = [];
  #waitingBytes = 0;
  #call = 0;
  #isOpen = false;
  #hasOpened = false;
  #graceUntil = never;
  #inTouchUntil = never;
  #isStopped = false;

  constructor(parts: RollCallParts) {
    this.#parts = parts;
    this.#self = parts.tools.identity.id;
    this.#alarm = new Alarm(parts.tools.clock, () => this.#repeat());
  }

  start(): void {
    const { memory, tools } = this.#parts;
    if (memory.own.starts.length > 1) this.#graceUntil = tools.clock.now() + graceMs;
    this.#callAll();
  }

  stop(): void {
    this.#isStopped = true;
    this.#isOpen = false;
    this.#alarm.cancel();
    this.#waiting = [];
  }

  /** Returns true if the replica may have this message now. If not, pass it to `hold`. */
  admits(from: NodeId, packet: Packet): boolean {
    if (this.#isPeer(from)) this.#onHeard(from);
    return this.#isOpen || this.#isHarmless(from, packet);
  }

  hold(packet: Packet, deliver: () => void): void {
    const bytes = sizeOf(packet);
    this.#waiting.push({ bytes, deliver });
    this.#waitingBytes += bytes;
    while (this.#waiting.length > maxWaiting || this.#waitingBytes > maxWaitingBytes)
      this.#waitingBytes -= this.#waiting.shift()?.bytes ?? this.#waitingBytes;
  }

  /** Sends a message of the replica. One that tells how far it has voted waits until its receiver knows this start. */
  send(to: NodeId, packet: Packet): void {
    const number = numberOf(packet);
    const tellsVotes = number === messageNumbers.commit || number === messageNumbers.status;
    const isUntold = tellsVotes && this.#isPeer(to) && !this.#peer(to).knowsStart;
    if (isUntold) {
      this.#callIfDue(to);
      this.#peer(to).withheld.set(number, packet);
    } else this.#parts.tools.traffic.send(to, packet);
  }

  /** Notes a vote that is in the log of a validator of this replica's epoch. */
  noteVote(voter: NodeId, vote: Position): void {
    if (voter === this.#self || this.#peers.get(voter)?.isVouchedFor === true) this.#parts.memory.noteVote(voter, vote);
  }

  onNote(from: NodeId, packet: Packet): void {
    if (this.#isStopped || from === this.#self) return;
    const note = decodeNote(packet);
    if (note === undefined) {
      this.#parts.tools.traffic.refuse(from, 'malformed');
      return;
    }
    if (!sameBytes(note.group, this.#parts.groupId)) return;
    if (!this.#isPeer(from)) {
      // Only validators are believed. If this one gets a seat, its votes must not count for the start that is known.
      this.#peers.delete(from);
      if (note.call !== 0) this.#tell(from, note.call);
      return;
    }
    this.#onHeard(from, false);
    const peer = this.#peer(from);
    const objected = peer.objection?.objects;
    const forgetful = this.#read(from, note.histories);
    if (forgetful !== undefined) {
      this.#end({ kind: 'forked', forgetful });
      return;
    }
    if (this.#isConvicted(from, note)) return;
    if (note.answers === this.#call) peer.answer = { knowsEpoch: note.knowsEpoch, epoch: note.epoch };
    if (note.call !== 0 || peer.objection?.objects !== objected) this.#tell(from, note.call);
    if (peer.answer !== undefined && !peer.knowsStart) {
      peer.knowsStart = true;
      for (const one of peer.withheld.values()) this.#parts.tools.traffic.send(from, one);
      peer.withheld.clear();
    }
    this.#judge();
  }

  /** Returns true for a message that neither changes the log, nor lets a replica that may have forgotten count in a quorum. */
  #isHarmless(from: NodeId, packet: Packet): boolean {
    const number = numberOf(packet);
    if (number === messageNumbers.read) return this.#hasOpened;
    if (number !== messageNumbers.status)
      return number === messageNumbers.fetchBatch || number === messageNumbers.fetchState || isClock(packet);
    const state = this.#parts.replica();
    const found = state && openPacket(packet, state.context.parameters);
    const epoch = typeof found === 'object' && found.message.type === 'status' ? found.message.epoch : undefined;
    return !this.#isPeer(from) || epoch !== state?.group.epoch;
  }

  /** Takes the histories that agree with the known ones. Returns the validator that has led the group away from this log. */
  #read(from: NodeId, histories: readonly History[]): NodeId | undefined {
    const { memory, latest, onLearnt } = this.#parts;
    const trustsPeers = latest().f === 0;
    for (const told of histories) {
      const isOwn = told.node === from;
      if (told.node === this.#self || !(isOwn || trustsPeers)) continue;
      const known = memory.of(told.node);
      if (!isOwn && isSuperseded(told, known)) continue;
      const found = compare(known, told);
      const fork = found.kind === 'forked' ? found.start : undefined;
      const hasMore = fork !== undefined && isBeyond(memory.own.reached, fork.from);
      if (trustsPeers && hasMore && !fork.isAlone && !this.#abstains) return told.node;
      const agrees = found.kind === 'forked' ? found.abstained : found.kind !== 'behind';
      if (agrees && found.kind !== 'known') {
        memory.learn(told, (node) => this.#isPeer(node));
        onLearnt();
      }
      if (!isOwn) continue;
      this.#peer(from).isVouchedFor = agrees;
      this.#peer(from).objection = agrees ? undefined : { objects: lastIdOf(told), wasAlone: fork?.isAlone === true };
    }
    return undefined;
  }

  #isConvicted(from: NodeId, { objects, wasAlone }: Note): boolean {
    const { memory, latest } = this.#parts;
    if (objects === 0 || objects !== lastIdOf(memory.own) || this.#abstains) return false;
    this.#peer(from).accusation = { wasAlone };
    const group = latest();
    const accusations = group.validators.flatMap((id) => this.#peers.get(id)?.accusation ?? []);
    if (accusations.length < weakQuorumOf(group)) return false;
    // Peers know only of what it had decided when it last told them its history.
    const isForked = hasDecidedAlone(memory.own) || accusations.every((one) => one.wasAlone);
    this.#end(isForked ? { kind: 'forked', forgetful: this.#self } : { kind: 'forgotten', witness: from });
    return true;
  }

  /** Opens the way to the replica, or finds the first epoch in which an abstaining validator may vote. */
  #judge(): void {
    if (this.#isOpen || this.#isStopped) return;
    const { latest, tools } = this.#parts;
    const group = latest();
    const others = this.#othersIn(group);
    if (this.#abstains) {
      // A later epoch needs the signatures of a quorum, each of which has reached it by then.
      const inEpoch = others.filter((id) => this.#vouches(id) && this.#epochAt(id) <= group.epoch);
      if (inEpoch.length >= quorumOf(group)) this.#end({ kind: 'fenced', firstEpoch: group.epoch + 1 });
      return;
    }
    if (others.filter((id) => this.#vouches(id)).length < this.#needed(group)) return;
    if (tools.clock.now() < this.#graceUntil && others.some((id) => this.#isUnanswered(id))) return;
    this.#isOpen = true;
    this.#hasOpened = true;
    this.#graceUntil = never;
    this.#inTouchUntil = tools.clock.now() + silentMs;
    this.#alarm.cancel();
    this.#waitingBytes = 0;
    for (const { deliver } of this.#waiting.splice(0)) deliver();
  }

  #vouches(id: NodeId): boolean {
    const { answer, isVouchedFor } = this.#peer(id);
    return answer !== undefined && isVouchedFor && this.#parts.memory.of(id).starts.at(-1)?.abstains !== true;
  }

  #epochAt(id: NodeId): number {
    const { answer } = this.#peer(id);
    return answer?.knowsEpoch === true ? answer.epoch : Number.POSITIVE_INFINITY;
  }

  #onHeard(from: NodeId, mayCall = true): void {
    const now = this.#parts.tools.clock.now();
    if (this.#isOpen && now > this.#inTouchUntil) {
      const group = this.#parts.latest();
      const times = this.#othersIn(group).map((id) => this.#peer(id).heardAt);
      this.#inTouchUntil = (times.sort((a, b) => b - a)[this.#needed(group) - 1] ?? now) + silentMs;
      if (now > this.#inTouchUntil) this.#callAll();
    }
    this.#peer(from).heardAt = now;
    if (mayCall) this.#callIfDue(from);
  }

  #callAll(): void {
    this.#call = 1 + this.#parts.tools.rng.below(2 ** 32 - 1);
    this.#isOpen = false;
    for (const peer of this.#peers.values()) Object.assign(peer, { answer: undefined, calledAt: never });
    this.#repeat();
  }

  #repeat(): void {
    const { tools, latest } = this.#parts;
    for (const id of this.#othersIn(latest())) this.#callIfDue(id);
    this.#judge();
    if (!this.#isOpen && !this.#isStopped) this.#alarm.set(tools.clock.now() + graceMs);
  }

  #callIfDue(id: NodeId): void {
    const { tools, latest } = this.#parts;
    if (this.#isStopped || !this.#isUnanswered(id) || tools.clock.now() < this.#peer(id).calledAt + callGapMs) return;
    this.#tell(id, 0);
    // From this status, a peer learns that it has become a validator, or tells this node of a later epoch.
    const needsStatus = this.#abstains || !this.#peer(id).knowsStart;
    if (needsStatus) tools.traffic.send(id, encodeMessage(emptyStatus(latest().epoch)));
  }

  #isUnanswered(id: NodeId): boolean {
    return this.#abstains ? this.#epochAt(id) > this.#parts.latest().epoch : this.#peer(id).answer === undefined;
  }

  #tell(to: NodeId, answers: number): void {
    const { tools, groupId, memory, latest, replica } = this.#parts;
    const peer = this.#isPeer(to) ? this.#peer(to) : undefined;
    // Two validators that abstain would otherwise call each other without end.
    const calls = peer !== undefined && (answers === 0 ? this.#isUnanswered(to) : peer.answer === undefined);
    if (calls) peer.calledAt = tools.clock.now();
    const state = replica();
    const note: Note = {
      group: groupId,
      call: calls ? this.#call : 0,
      answers,
      knowsEpoch: state !== undefined && !state.isDamaged,
      epoch: state?.replicated.membership.current.epoch ?? 0,
      objects: peer?.objection?.objects ?? 0,
      wasAlone: peer?.objection?.wasAlone ?? false,
      histories: latest().f === 0 ? memory.all : [memory.own],
    };
    tools.traffic.send(to, encodeNote(note));
  }

  #end(outcome: Outcome): void {
    this.stop();
    this.#parts.onOutcome(outcome);
  }

  get #abstains(): boolean {
    return this.#parts.memory.own.starts.at(-1)?.abstains === true;
  }

  /** Returns how many other validators make a quorum with this one. */
  #needed(group: Group): number {
    return quorumOf(group) - (isValidator(group, this.#self) ? 1 : 0);
  }

  #othersIn({ validators }: Group): NodeId[] {
    return validators.filter((id) => id !== this.#self);
  }

  #isPeer(id: NodeId): boolean {
    if (id === this.#self) return false;
    const own = this.#parts.replica()?.group;
    return (own !== undefined && isValidator(own, id)) || isValidator(this.#parts.latest(), id);
  }

  #peer(id: NodeId): Peer {
    return this.#peers.getOrInsertComputed(id, () => {
      for (const known of this.#peers.keys()) if (!this.#isPeer(known)) this.#peers.delete(known);
      const unheard = { heardAt: never, calledAt: never, answer: undefined, knowsStart: false };
      return { ...unheard, isVouchedFor: false, objection: undefined, accusation: undefined, withheld: new Map() };
    });
  }
}
