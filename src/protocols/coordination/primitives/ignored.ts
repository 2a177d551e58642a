/**
 * Refuses what votes, auctions and barriers cannot honour, because they would decide without it. A run checks this only
 * before it stores its wait, so a replay goes on with a wait that is stored.
 */
import { invalid } from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';

/** The fields that look like a participant's terms. Other fields, and objects as in a found agent, only describe it. */
const termNames = ['weight', 'capacity', 'budget'];

const advice = {
  'A vote': "Its participants can have a 'weight' and a 'zone'",
  'An auction': 'It treats all bidders alike. For capacities and budgets, use flow.allocate',
  'A barrier': 'It counts each participant once',
};

/** Throws `INVALID_ARGUMENT` for a term of a participant that would have no effect. */
export function refuseIgnoredFields(what: keyof typeof advice, participants: unknown): void {
  if (!Array.isArray(participants)) return;
  for (const participant of participants) {
    if (typeof participant !== 'object' || participant === null) continue;
    for (const [field, value] of Object.entries(participant)) {
      if (value === undefined || typeof value === 'object' || (what === 'A vote' && field === 'weight')) continue;
      if (didYouMean(field, termNames) !== '' || ('subject' in participant && field === 'node'))
        throw invalid(`${what} cannot be opened`, { [field]: `is no field of a participant. ${advice[what]}` });
    }
  }
}
