/** Summarizes the state of the mesh in one sentence. */
import { nameOfRun } from './names.ts';
import type { Concern, Overview } from './overview.ts';

/** The maximum length of a headline, in characters. */
const longest = 64;

const counted: Readonly<Record<Exclude<Concern['sort'], 'broken'>, (number: number) => string>> = {
  decide: (number) => `${number} things need your decision`,
  doubtful: (number) => `It works, but ${number} things need attention`,
  stuck: (number) => `${number} things are stuck`,
};

/** Returns what a concern says, with the name of its run in place of the id. */
export const titleOf = ({ what, about }: Pick<Concern, 'what' | 'about'>): string =>
  about?.sort === 'run' ? what.replace(about.id, () => nameOfRun(about)) : what;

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
  // What is broken or urgent is named. Lesser concerns are only counted.
  const number = alike.reduce((sum, { things = 1 }) => sum + things, 0);
  if (number > 1 && worst.sort !== 'broken' && !worst.isUrgent) return { text: `${counted[worst.sort](number)}.` };
  const title = titleOf(worst);
  // Drop the details of a failure, which are shown below the headline. A question needs its details.
  const [text = ''] = worst.sort === 'decide' ? [title] : title.split(/: |; /);
  if (text.length > longest) return { text: `${text.slice(0, longest).replace(/ \S*$/, '').toWellFormed()} …` };
  return { text: /[.?!]$/.test(text) ? text : `${text}.`, ...(text === title && { said: worst }) };
}
