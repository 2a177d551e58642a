/**
 * A *cleanup* is the run of a kind's `onDelete`. The command that deletes an agent starts it, as the run of a workflow
 * that the hosts of the kind define. So it belongs to no agent and to no subject, and no later deletion or ban ends it.
 *
 * The validators can read neither a large state nor its patches. So the run's first notes hold these as they were stored.
 */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { corrected, done, name, since, storedValue, timeOfDate } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../host-lists.ts';
import { discardRun } from './agent-changes.ts';
import { cleanupOf, isCleanup } from './commands.ts';
import { assign } from './owners.ts';
import type { Change, JournalPart } from './rows/change.ts';
import { add } from './rows/entries.ts';
import { payerOf } from './rows/run.ts';
import { create } from './starts.ts';

/** The name of the notes that hold the state: its base, and then each patch. */
export const stateNote = 'state';
/** How long after its start the cleanup of an erased user's agent is deleted, even if it is open. Milliseconds. */
const erasedCleanupMs = 3_600_000;
/** Leaves room in the id of the run for its last part. */
const maxAgentInId = 225;
const erasingPrefix = 'erasing ';

const commands = v.variant('kind', [
  /** Only the reducer of states gives this command. */
  v.strictObject({ kind: since(11, v.literal('journal.cleanUp')), agent: name, parts: v.array(storedValue) }),
  /** Answers whether the cleanup is gone. Otherwise it is deleted at its deadline. */
  v.strictObject({ kind: since(11, v.literal('journal.eraseCleanup')), id: name }),
]);
export type CleanupCommand = v.InferOutput<typeof commands>;

/** A rerun has the same input, so `run` leads it to the notes. */
export const cleanupInput = v.strictObject({ agent: v.string(), run: v.string() });

export const cleanupsPart: JournalPart<CleanupCommand> = {
  commands: {
    schemas: commands.options,
    quotaClasses: { 'journal.cleanUp': 'end', 'journal.eraseCleanup': 'end' },
    apply: (change, command, { client }) =>
      done(command.kind === 'journal.cleanUp' ? begin(change, client, command) : erase(change, command.id)),
  },
  timers: { [erasingPrefix]: erase },
};

function begin(change: Change, node: NodeId, { agent, parts }: CleanupCommand & { kind: 'journal.cleanUp' }): string {
  const { rows, runs, context, date: at } = change;
  // An id below the agent has its home and its list of hosts, and lets an erasure find the run.
  const newId = (): string => `${agent.slice(0, maxAgentInId).toWellFormed()}/onDelete-${context.nextToken()}`;
  let id = newId();
  while (runs.find(id) !== undefined) id = newId();
  const workflow = cleanupOf(kindAbove(agent));
  const run = create(change, { id, workflow, starter: node, parent: undefined, isGenerated: true });
  add(rows, run, { kind: 'started', at, node, value: encodeValue({ agent, run: id }) });
  for (const value of parts) add(rows, run, { kind: 'began', at, node, name: stateNote, value });
  assign(change, run);
  return id;
}

/** An open cleanup may be removing the user's data elsewhere, so it gets some time. It needs no host to go after that. */
function erase(change: Change, id: string): boolean {
  const { runs, context, time } = change;
  const run = runs.find(id);
  if (run === undefined || !isCleanup(run.workflow)) return true;
  const at = timeOfDate(corrected(run.startedAt, context), context) + erasedCleanupMs;
  if (run.copiers === 0 && (run.ended !== undefined || at <= time)) {
    discardRun(change, run);
    return true;
  }
  context.schedule({ at: Math.max(at, time + 1), key: erasingPrefix + id, kind: 'timer' }, payerOf(run));
  return false;
}
