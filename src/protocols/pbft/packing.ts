/**
 * Holds back the messages that no decision waits for, and sends them to each peer together.
 *
 * Intuition: waking a process costs more than anything that a message then makes it do. A decision needs only a quorum,
 * and a client only f + 1 replies. So while batches follow each other closely, the primary and the validators after it
 * form the quorum, and the first f + 1 of them reply. The others are *spares*. What is meant for them, and what only
 * tells a validator of a decision that it need not report, waits for the next message to the same peer, or for `holdMs`.
 *
 * Each peer gets its messages in order, and all of them except replies that it has acknowledged meanwhile. To the
 * protocol this is a network that is slower by at most `holdMs`, so neither safety nor liveness depends on this file.
 * Each replica decides by itself.
 *
 * A replica sends everything at once:
 * - after a pause, a read, or a request of a backup's own client, until `promptBatches` batches have passed;
 * - while it needs the votes of spares, because one of the others is slow or has failed;
 * - for one batch in `probeEvery`, to find out whether the spares are quicker.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Effect } from './effects.ts';
import { isValidator, primaryOf, quorumOf, weakQuorumOf } from './group.ts';
import type { Batch, Message } from './messages.ts';
import type { ReplicaState, Turn } from './state.ts';

export interface Packing {
  /** By recipient, in order. */
  readonly held: Map<NodeId, Message[]>;
  /** The size of the batches and results that were held since nothing was. */
  bytes: number;
  /** When everything that is held must be sent. */
  dueAt: number;
  /** When the last proposal was accepted. */
  acceptedAt: number;
  /** Nothing is held for this many batches, counting the current one. */
  promptFor: number;
}

export const createPacking = (): Packing => ({
  held: new Map(),
  bytes: 0,
  dueAt: Number.POSITIVE_INFINITY,
  acceptedAt: Number.NEGATIVE_INFINITY,
  promptFor: 0,
});

const probeEvery = 128;
const maxHeldBytes = 256 << 10;

/** Returns a validator's place after the primary, whose own is 0. */
function rankOf({ group: { validators }, view }: ReplicaState, id: NodeId): number {
  const { length } = validators;
  return (validators.indexOf(id) - (view % length) + length) % length;
}

const isSpare = (state: ReplicaState, id: NodeId): boolean => rankOf(state, id) >= quorumOf(state.group);

/** Sends everything at once, for the current batch and for `batches` more. */
export function hurry({ packing, options }: ReplicaState, batches = options.promptBatches): void {
  packing.promptFor = Math.max(packing.promptFor, batches + 1);
}

/** Records a proposal that this replica has accepted. */
export function noteAccepted(turn: Turn, seq: number, { requests }: Batch): void {
  const { state, now } = turn;
  const { packing, group } = state;
  const primary = primaryOf(group, state.view);
  // A backup's own client reads that backup's state.
  if (isPaused(turn) || requests.some(({ client }) => client !== primary && isValidator(group, client))) hurry(state);
  else if (seq % probeEvery === 0 || needsSpares(state)) hurry(state, 1);
  packing.promptFor = Math.max(0, packing.promptFor - 1);
  packing.acceptedAt = now.monotonicMs;
}

/** Returns true if no batch has come for a while. A spare gets its batches only once in `holdMs`. */
function isPaused({ state, now }: Turn): boolean {
  return now.monotonicMs - state.packing.acceptedAt >= state.options.holdMs * (isSpare(state, state.self) ? 2 : 1);
}

/** Returns true if a validator that is no spare has not voted for the last executed batch yet. */
function needsSpares(state: ReplicaState): boolean {
  if (isSpare(state, state.self)) return false; // It gets those votes late anyway.
  const commits = state.log.slots.get(state.replicated.executed)?.commits;
  return state.group.validators.some((id) => id !== state.self && !isSpare(state, id) && commits?.has(id) !== true);
}

export const isPrompt = ({ packing }: ReplicaState): boolean => packing.promptFor > 0;

function isHolding(turn: Turn): boolean {
  const { state } = turn;
  const { group, self, active, suspecting } = state;
  if (isPrompt(state) || !active || suspecting || group.validators.length === 1) return false;
  return isValidator(group, self) && !isPaused(turn);
}

function canWait(state: ReplicaState, to: NodeId, { type }: Message): boolean {
  const repliers = weakQuorumOf(state.group);
  if (type === 'reply') return to !== state.self && rankOf(state, state.self) >= repliers;
  // A spare gets its messages together, so its votes leave together anyway.
  if (isSpare(state, state.self)) return false;
  if (type === 'prePrepare' || type === 'prepare') return isSpare(state, to);
  return type === 'commit' && rankOf(state, to) >= repliers;
}

function isAcknowledged({ replicated }: ReplicaState, message: Message): boolean {
  if (message.type !== 'reply') return false;
  const session = replicated.sessions.sessions.get(message.client);
  return session?.id === message.session && message.number <= session.acknowledged;
}

function sizeOf(message: Message): number {
  if (message.type === 'reply') return message.result.length;
  return message.type === 'prePrepare' ? (message.batch?.bytes.length ?? 0) : 0;
}

/** Returns the effects of a turn without the messages that can wait, and with those whose wait is over. */
export function pack(turn: Turn): Effect[] {
  const { state, now } = turn;
  const { packing } = state;
  const { held } = packing;
  const holds = isHolding(turn);
  if (!holds && held.size === 0) return turn.effects;
  const effects: Effect[] = [];
  const release = (to: NodeId): void => {
    for (const message of held.get(to) ?? []) {
      if (!isAcknowledged(state, message)) effects.push({ type: 'send', to: [to], message });
    }
    held.delete(to);
  };
  const isOver = !holds || now.monotonicMs >= packing.dueAt || packing.bytes >= maxHeldBytes;
  if (isOver) for (const to of held.keys()) release(to);
  for (const effect of turn.effects) {
    if (effect.type !== 'send' || isOver) {
      effects.push(effect);
      continue;
    }
    const { message } = effect;
    const to = effect.to.filter((id) => !canWait(state, id, message));
    for (const id of effect.to) {
      if (to.includes(id)) release(id);
      else hold(turn, id, message);
    }
    if (to.length > 0) effects.push({ type: 'send', to, message });
  }
  if (held.size === 0) packing.dueAt = Number.POSITIVE_INFINITY;
  return effects;
}

function hold({ state: { packing, options }, now }: Turn, to: NodeId, message: Message): void {
  if (packing.held.size === 0) {
    packing.dueAt = now.monotonicMs + options.holdMs;
    packing.bytes = 0;
  }
  const queue = packing.held.get(to);
  if (queue === undefined) packing.held.set(to, [message]);
  else queue.push(message);
  packing.bytes += sizeOf(message);
}
