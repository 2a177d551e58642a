/** The service of `mesh.rounds`. */
import { type Check, ofRun } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { ofEndedWork } from '../../work/endings/refusal.ts';
import { HomeRounds } from './records/home-rounds.ts';
import { type PersonCommand, parseRoundId } from './validator/commands.ts';
import { RoundsReducer } from './validator/queries.ts';

const byRound: Check<{ readonly id: string }> = ({ id }, sender) => ofRun(parseRoundId(id)?.run ?? id, sender);

export const roundsService = defineService({
  name: 'rounds',
  reducers: () => [new RoundsReducer()],
  guards: guardsOf<PersonCommand>({
    'journal.answer': { hosts: byRound, ended: ofEndedWork },
    'journal.vacate': byRound,
  }),
  start: (_, { homes }: Needs<'homes'>) => ({ rounds: new HomeRounds(homes) }),
});
