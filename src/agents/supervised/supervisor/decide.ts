/**
 * Decides what a node does about one agent. Pure.
 *
 * Intuition: every node checks every agent, and nearly always has nothing to do. The host of an agent runs it.
 * If an agent has no usable host, one node, its scheduler, chooses the next host and writes that in a spec.
 * If the scheduler is lost too, or has no spec of the agent, the next scheduler takes over.
 *
 * Invariants: of the nodes that have the same entries, only one takes each step. An agent that ended stays ended.
 * A node deletes its spec only when the current spec includes its state.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { WrittenSpec } from '../specs/spec.ts';

export interface DecisionInput {
  readonly self: NodeId;
  /** The current spec. */
  readonly newest: WrittenSpec;
  /** Whether this node has a spec, and the current spec does not need its state. */
  readonly isOwnObsolete: boolean;
  /** The term of the run on this node, even if it is still starting or already ending. */
  readonly running: number | undefined;
  /** Whether the author of the current spec is live and still publishes it. */
  readonly isWritten: boolean;
  /** Whether the host is live, hosts the kind, and has not lost the spec in a restart. */
  readonly isHosted: boolean;
  /** Whether the agent's parent has ended. */
  readonly isOrphan: boolean;
  /** Whether the host is unreachable but keeps the agent. Called only when a scheduler has to act. */
  readonly isLeftAlone: () => boolean;
  /** Whether this node is the agent's scheduler. Called only when a scheduler has to act. */
  readonly isScheduler: () => boolean;
}

/**
 * - `run`: start the agent on this node.
 * - `yield`: end the local run, because another run replaced it or the agent has ended.
 * - `move`: hand the agent over to the requested node.
 * - `place`: choose the next host.
 * - `end`: end the agent, because its parent or its node is gone.
 * - `keep`: republish the spec of an ended agent, for nodes that join later.
 * - `forget`: delete this node's spec, which is obsolete.
 */
export type Step = 'run' | 'yield' | 'move' | 'place' | 'end' | 'keep' | 'forget' | 'none';

export function decide(input: DecisionInput): Step {
  const { self, newest, isWritten, isOwnObsolete, running, isHosted, isOrphan, isScheduler, isLeftAlone } = input;
  const { spec, author } = newest;
  const isHere = spec.ending === undefined && spec.host === self;
  if (running !== undefined && !(isHere && running === spec.term)) return 'yield';
  const isStale = isOwnObsolete && author !== self;
  if (spec.ending !== undefined) {
    if (!isWritten && isScheduler()) return 'keep';
    return isStale && isWritten ? 'forget' : 'none';
  }
  if (isOrphan) return isScheduler() ? 'end' : 'none';
  if (spec.isPinned && !isHosted) return isScheduler() && !isLeftAlone() ? 'end' : 'none';
  if (!isHosted) return isScheduler() ? 'place' : 'none';
  if (!isHere) return isStale && author === spec.host ? 'forget' : 'none';
  if (running === undefined) return 'run';
  return spec.next !== undefined && spec.next !== self ? 'move' : 'none';
}

export interface SchedulerChoice {
  /** The live nodes that host the kind. */
  readonly hosts: readonly NodeId[];
  readonly live: readonly NodeId[];
  /** The previous host, which may have lost the spec in a restart. */
  readonly lost: NodeId | undefined;
  /** The node that holds the agent until a host is found, if one does. */
  readonly holder?: NodeId | undefined;
  /** How many schedulers have timed out without acting. A scheduler may never have received the spec. */
  readonly turn: number;
}

/**
 * Returns the scheduler: first the holder, or else the owner of the id among the hosts of the kind; then each live node in
 * turn. Nodes that define the kind at the same moment would each be that owner, but they agree on the holder.
 */
export function schedulerOf(id: string, { hosts, live, lost, holder, turn }: SchedulerChoice): NodeId | undefined {
  if (turn === 0 && holder !== undefined) return holder;
  const able = hosts.filter((node) => node !== lost);
  const left = new Set(
    turn === 0 && able.length > 0 ? able : live.filter((node) => node !== lost || live.length === 1),
  );
  return ownerOf(id, left, Math.max(0, turn - 1));
}
