/** What rounds add to the journal. */

import * as v from 'valibot';
import { since } from '../../../protocols/store/declare.ts';
import type { JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import type { MessageHooks } from '../../messages/validator/hooks.ts';
import { actOnRound, openRound } from './asker.ts';
import { type Opening, opening, type PersonCommand, personCommands, type RoundEntry, roundEntry } from './commands.ts';
import { answerRound, erasePerson } from './people.ts';
import { endAtDeadline } from './progress.ts';
import { receiveAnswer } from './results.ts';
import { dropRound, leaveRound, passRounds, releaseRounds, roundExpiryPrefix } from './retention.ts';
import { keyOfRounds, passedUpTo } from './rows.ts';
import { beginScreening } from './screening.ts';
import { sweepOn, sweepPrefix } from './sweep.ts';

export const roundsPart: JournalPart<PersonCommand, RoundEntry, Opening> & MessageHooks = {
  fields: [keyOfRounds, passedUpTo],
  commands: {
    schemas: personCommands.options,
    quotaClasses: { 'journal.answer': 'open', 'journal.screen': 'open', 'journal.vacate': 'end' },
    apply(change, command, context) {
      if (command.kind === 'journal.vacate') return erasePerson(change, command);
      context.limitTo(command.subject);
      return command.kind === 'journal.screen' ? beginScreening(change, command) : answerRound(change, command);
    },
  },
  entry: { kind: 'round', schema: roundEntry, apply: actOnRound },
  waitField: { name: 'round', schema: since(9, v.optional(opening)), begin: openRound },
  timers: {
    [sweepPrefix]: (change, round) => sweepOn(change, Number(round)),
    [roundExpiryPrefix]: (change, round) => dropRound(change, Number(round)),
  },
  onAppended(change, run, entry) {
    if (entry.kind === 'done') leaveRound(change, run, entry.call);
  },
  onTimeout: endAtDeadline,
  mayHaveAsked: (run) => keyOfRounds.of(run) !== undefined,
  onStopped: releaseRounds,
  onSuccessor(_, former, run, how) {
    if (how !== 'rerun') passRounds(former, run);
  },
  onResult: receiveAnswer,
};
