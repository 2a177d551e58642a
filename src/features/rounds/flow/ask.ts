/** `flow.ask`. A round is one wait of its run, whatever its options, so a deploy may change any of them. */

import { encodeLarge } from '../../../base/encoding/codec.ts';
import { messageOf } from '../../../base/errors.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import type { FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import { defineVerb } from '../../../work/workflows/flow/verb.ts';
import type { RoundDecision } from '../api/round.ts';
import { endedRoundSchema, roundOf } from '../records/answers.ts';
import { maxDecisions } from '../validator/commands.ts';
import { asWritten } from '../validator/opening.ts';
import { digestOfValue } from '../validator/statement.ts';
import { roundWait } from '../wait.ts';
import { checkTerms } from './ask-arguments.ts';
import { OpenRound } from './open-round.ts';
import { servedRound } from './served.ts';

export const askVerb = defineVerb({
  name: 'ask',
  returns: 'wait',
  check: checkTerms,
  async perform(run, terms) {
    const { name, signal } = terms;
    const round = new OpenRound(run, terms);
    // The wait has no timeout, because the deadline ends the round with the answers so far.
    const wait = run.wait({
      kind: roundWait,
      name,
      signal,
      open: (call) => round.open(call),
      onNote: (call, note) => round.onNote(call, note),
      errorOf: (failure) => reviveThrown(failure),
    });
    const ended = parseReply(endedRoundSchema, await wait.outcome);
    return roundOf(name, ended, recorderOf(run, ended.id, name));
  },
  served: [servedRound],
});

/** Returns the function that records the decisions of a round. The code gets its outcome even if that is impossible. */
function recorderOf(run: FlowRun, id: string, name: string): (decision: RoundDecision) => void {
  const recorded = new Set<string>();
  return (decision) => {
    if (recorded.size === maxDecisions) return;
    try {
      const value = encodeLarge('The decision', decision);
      const digest = digestOfValue(value);
      if (!recorded.has(digest)) run.piggyback(asWritten({ kind: 'round', act: 'decides', id, value }));
      recorded.add(digest);
    } catch (error) {
      const text = `The outcome of the rule '${decision.rule}' is not recorded with the round '${name}'. ${messageOf(error)}`;
      run.store.warn?.(text);
    }
  };
}
