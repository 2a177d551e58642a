/**
 * Ends the *followers* of a durable call: waiting calls that the agent's host has run from a preview (`preview.ts`).
 * Each leaves the rows that it would have left if it had been assigned, and then ended by a command of its own.
 *
 * A call that has arrived since the preview does not overtake them, just as it overtakes no other call that has begun.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { kindAbove } from '../../host-lists.ts';
import { type Follower, type JournalCommand, runTopic } from './commands.ts';
import { end, giveToHolder, isCovered, isDropped, saveQueues } from './owners.ts';
import { isUntouched } from './preview.ts';
import type { Change } from './rows/change.ts';
import { neighbourInInbox, noteTerms } from './rows/inboxes.ts';
import { hasInbox, type Run } from './rows/run.ts';
import { kindsWithTurns, turns } from './rows/tables.ts';
import { journalRules } from './rules.ts';
import { addBriefEnd, noteAsked } from './starts.ts';

/** Returns false if the call cannot follow `leader`, for example because it was cancelled or paused meanwhile. */
export function endFollower(
  change: Change,
  node: NodeId,
  leader: Run,
  follower: Follower,
  { terms, limits }: JournalCommand & { kind: 'journal.append' },
): boolean {
  const { rows, runs, context, date } = change;
  const { agent } = leader;
  if (agent === undefined || leader.isBeside || leader.ended === undefined) return false;
  if (isCovered(change, agent)) return false;
  // The leader's retry comes before its sender's later messages, and its inbox does not list it yet.
  if (leader.rerunAs !== undefined && context.follows(journalRules.keptKeys)) return false;
  // Most followers can end straight from their inboxes. But a message's turn depends on when it joins the queue, and a
  // message that the follower sends to its own agent must not find that queue empty.
  const hasTurns = rows.has(kindsWithTurns, [kindAbove(agent)]) || rows.first(turns, [agent]) !== undefined;
  if (hasTurns || follower.sends !== undefined) {
    saveQueues(change);
    runs.unload();
  }
  const run = runs.get(follower.number);
  if (run?.agent !== agent || !isUntouched(change, run) || !isNextOfSender(change, run) || isDropped(rows, run))
    return false;
  if (follower.sends !== undefined && change.crowdedMail?.refusalOfStart(change, run.workflow, agent)) return false;
  giveToHolder(change, run, agent, true);
  run.release = leader.release;
  if (terms !== undefined && run.sender !== undefined) noteTerms(rows, run, terms);
  if (limits !== undefined) noteAsked(change, run, { limits });
  addBriefEnd(change, node, run, follower, date);
  end(change, run);
  context.emit(runTopic(run.id), true);
  return true;
}

/** The inbox may still list messages that this change has ended. */
function isNextOfSender({ rows, runs }: Change, run: Run): boolean {
  if (!hasInbox(run)) return true;
  const before = neighbourInInbox(rows, run, 'before');
  return before === undefined || runs.get(before)?.ended !== undefined;
}
