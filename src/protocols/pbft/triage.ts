/**
 * Filters out messages that the core would ignore, before their signatures are verified, because verification costs
 * more than everything else. At n = 4 this saves a third of the verifications in the normal case, and nearly all for
 * retransmitted or replayed messages. It only reads state; a message that passes is still verified before use.
 */
import { contradictionsIn } from './evidence.ts';
import type { Message, PrePrepare, Prepare, ViewChange } from './messages.ts';
import { inWindow, type ReplicaState } from './state.ts';

/** Returns false if the replica would drop the message even with valid signatures. */
export function isNeeded(state: ReplicaState, message: Message): boolean {
  return isNews(state, message) || contradictionsIn(state, message).length > 0;
}

function isNews(state: ReplicaState, message: Message): boolean {
  switch (message.type) {
    case 'prePrepare':
      return proposalNeeded(state, message);
    case 'prepare':
      return prepareNeeded(state, message);
    case 'checkpoint': {
      const here = message.epoch === state.group.epoch && inWindow(state, message.seq);
      return here && state.checkpoints.get(message.seq)?.has(message.replica) !== true;
    }
    case 'viewChange':
      return viewChangeNeeded(state, message);
    case 'newView': {
      const further = message.view > state.view || (message.view === state.view && !state.active);
      return message.epoch === state.group.epoch && further;
    }
    case 'catchUp':
      return message.checkpoint.head.seq > state.log.low;
    default:
      return true;
  }
}

function proposalNeeded(state: ReplicaState, message: PrePrepare): boolean {
  const { epoch, view, seq } = message;
  if (epoch !== state.group.epoch || view !== state.view || !state.active || !inWindow(state, seq)) return false;
  return state.log.slots.get(seq)?.proposal?.view !== view;
}

/** Drops a surplus vote, unless it is for another batch than the proposal. */
function prepareNeeded(state: ReplicaState, message: Prepare): boolean {
  const { epoch, view, seq, digest, replica } = message;
  if (epoch !== state.group.epoch || !inWindow(state, seq)) return false;
  const slot = state.log.slots.get(seq);
  const known = slot?.prepares.get(replica);
  if (known !== undefined && known.view >= view) return false;
  const done = slot !== undefined && slot.commitView >= view;
  return !done || slot.proposal?.digest !== digest;
}

function viewChangeNeeded(state: ReplicaState, change: ViewChange): boolean {
  if (change.epoch !== state.group.epoch) return false;
  const known = state.viewChanges.get(change.replica);
  const late = change.view < state.view || (change.view === state.view && state.active);
  return !late && (known?.view ?? -1) < change.view;
}
