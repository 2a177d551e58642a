/** What chains add to the journal. */

import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, name, since, whole } from '../../../protocols/store/declare.ts';
import { isDropped, notOwnedBy } from '../../../work/workflows/journal/owners.ts';
import { refused } from '../../../work/workflows/journal/refusals.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import {
  byOrigin,
  chainPrefix,
  continueChain,
  countInChain,
  expireChainRow,
  inChain,
  isStopped,
  joinChain,
  noteRest,
  repeatInChain,
  standingOf,
  stopChain,
} from './chains.ts';
import { answerAboutChains, chainQueries } from './queries.ts';

const commands = v.variant('kind', [
  /** Counts a run against the `maxCalls` of its chain, unless it was counted before. Answers with its number. */
  v.strictObject({ kind: since(10, v.literal('journal.countInChain')), id: name, token: whole(1) }),
  v.strictObject({ kind: since(10, v.literal('journal.stopChain')), origin: name }),
]);
export type ChainCommand = v.InferOutput<typeof commands>;

export const chainsPart: JournalPart<ChainCommand> = {
  fields: Object.values(inChain),
  indexedBy: byOrigin,
  commands: {
    schemas: commands.options,
    quotaClasses: { 'journal.countInChain': 'end', 'journal.stopChain': 'end' },
    apply: (change, command, { client }) => apply(change, client, command),
  },
  queries: { schemas: chainQueries.options, kinds: ['journal.chain', 'journal.deepRuns'], answer: answerAboutChains },
  timers: { [chainPrefix]: expireChainRow },
  onAsked: joinChain,
  cancelsStart: ({ rows }, { chain }) => chain !== undefined && isStopped(rows, chain),
  onSuccessor(change, former, run, how) {
    if (!change.context.follows(journalRules.chains)) return;
    if (how === 'continued') continueChain(former, run);
    else repeatInChain(change, former, run);
  },
  onAppended: noteRest,
  describe(run, { uses }) {
    const origin = uses && inChain.origin.of(run);
    return origin === undefined
      ? undefined
      : { origin, depth: inChain.depth.of(run), askedBy: inChain.askedBy.of(run) };
  },
  standingOf,
};

function apply(change: Change, node: NodeId, command: ChainCommand): Answer {
  if (command.kind === 'journal.stopChain') {
    stopChain(change, node, command.origin);
    return done();
  }
  const run = change.runs.find(command.id);
  if (run === undefined || isDropped(change.rows, run)) return refused('NOT_FOUND', { id: command.id });
  return notOwnedBy(change, node, run, command) ?? done(countInChain(change, run));
}
