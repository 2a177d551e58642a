/** `flow.ask`. A round is one wait of its run, whatever its options, so a deploy may change any of them. */
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { messageOf } from '../../../base/errors.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import type { Waits } from '../../../work/workflows/flow/waits.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Round, RoundDecision } from '../api/round.ts';
import type { AskRoundOptions } from '../api/rounds.ts';
import { endedRoundSchema, roundOf } from '../records/answers.ts';
import { maxDecisions } from '../validator/commands.ts';
import { asWritten } from '../validator/opening.ts';
import { digestOfValue } from '../validator/statement.ts';
import { checkTerms } from './ask-arguments.ts';
import { OpenRound } from './open-round.ts';

export async function flowAsk<Answer>(
  execution: Execution,
  waits: Waits,
  name: string,
  options: AskRoundOptions<Answer>,
): Promise<Round<Answer>> {
  const terms = checkTerms(name, options);
  const attendant = new OpenRound(execution, terms);
  const wait = waits.begin({
    label: attendant.label,
    attendant,
    // The deadline ends the round, and does not fail its wait.
    timeoutMs: undefined,
    signal: terms.signal,
    errorOf: (failure) => reviveThrown(failure),
  });
  const ended = parseReply(endedRoundSchema, await wait.outcome);
  return roundOf(name, ended, recorderOf(execution, ended.id, name));
}

/** Returns the function that records the decisions of a round. The code gets its outcome even if that is impossible. */
function recorderOf(execution: Execution, id: string, name: string): (decision: RoundDecision) => void {
  const recorded = new Set<string>();
  return (decision) => {
    if (recorded.size === maxDecisions) return;
    try {
      const value = encodeLarge('The decision', decision);
      const digest = digestOfValue(value);
      if (!recorded.has(digest))
        execution.tell({ type: 'piggyback', entry: asWritten({ kind: 'round', act: 'decides', id, value }) });
      recorded.add(digest);
    } catch (error) {
      const text = `The outcome of the rule '${decision.rule}' is not recorded with the round '${name}'. ${messageOf(error)}`;
      execution.run.store.warn?.(text);
    }
  };
}
