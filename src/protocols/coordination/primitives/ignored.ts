/** Warns of what votes, auctions and barriers cannot honour. Released programs may pass it, so it cannot be refused. */
import { didYouMean } from '../../../base/checks/known-names.ts';
import type { Store } from '../../store/store.ts';

export type Warning = Pick<Store, 'warn'>;

/** The fields that look like a participant's terms. The others of a found agent only describe it. */
const termNames = ['weight', 'capacity', 'budget'];

const advice = {
  'A vote': "Its participants can have a 'weight' and a 'zone'.",
  'An auction': 'It treats all bidders alike. For capacities and budgets, use flow.allocate.',
  'A barrier': 'It counts each participant once.',
};

/** Warns of the fields of participants that have no effect. */
export function warnOfFields({ warn }: Warning, what: keyof typeof advice, participants: unknown): void {
  if (!Array.isArray(participants)) return;
  const honoured = what === 'A vote' ? ['subject', 'weight', 'zone'] : ['subject'];
  for (const participant of participants) {
    if (typeof participant !== 'object' || participant === null) continue;
    for (const [field, value] of Object.entries(participant)) {
      if (value === undefined || honoured.includes(field)) continue;
      if ('subject' in participant || didYouMean(field, termNames) !== '')
        warn?.(`${what} ignores the field '${field}' of a participant. ${advice[what]}`);
    }
  }
}
