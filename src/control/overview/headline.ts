/** Summarizes the state of the mesh in one sentence. */
import type { Concern, Overview } from './overview.ts';

/** The maximum length of a headline, in characters. */
const longest = 64;

const counted: Readonly<Record<Concern['sort'], (number: number) => string>> = {
  broken: (number) => `${number} things are broken`,
  decide: (number) => `${number} things need your decision`,
  doubtful: (number) => `It works, but ${number} things need attention`,
  stuck: (number) => `${number} things are stuck`,
};

/**
 * Returns the headline. `concerns` must be sorted worst first. `said` is the concern that it quotes in full, if any.
 */
export function headlineOf({ concerns, isLooking }: Pick<Overview, 'concerns' | 'isLooking'>): {
  readonly text: string;
  readonly said?: Concern;
} {
  const [worst] = concerns;
  if (worst === undefined) return { text: isLooking ? 'Checking …' : 'All is well.' };
  const alike = concerns.filter(({ sort }) => sort === worst.sort);
  if (alike.length > 1) return { text: `${counted[worst.sort](alike.length)}.` };
  // Drop the details of a failure, which are shown below the headline. A question needs its details.
  const [text = ''] = worst.sort === 'decide' ? [worst.what] : worst.what.split(/: |; /);
  if (text.length > longest)
    return { text: worst.sort === 'decide' ? 'One thing needs your decision.' : 'One thing needs attention.' };
  return { text: /[.?!]$/.test(text) ? text : `${text}.`, ...(text === worst.what && { said: worst }) };
}
