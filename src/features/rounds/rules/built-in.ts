import type { RoundRule } from '../api/round.ts';
import { borda } from './borda.ts';
import { majorityVote, plurality } from './first-choices.ts';
import { medianScore } from './median-score.ts';
import type { RoundChoice, RuleOptions, RuleOutcome } from './rules.ts';
import { schulze } from './schulze.ts';

type BuiltIn = RoundRule<unknown, RuleOutcome<RoundChoice>>;

/** Exported rounds name these rules, so a rule that counts differently needs a new name, option or term of the round. */
const makers = new Map<string, (options?: RuleOptions) => BuiltIn>(
  Object.entries({ majorityVote, plurality, borda, schulze, medianScore }),
);

/** Returns undefined if no built-in rule has that name. Throws `INVALID_ARGUMENT` for options that it does not take. */
export function builtInRule({
  name,
  options,
}: {
  readonly name: string;
  readonly options?: unknown;
}): BuiltIn | undefined {
  return makers.get(name)?.((options ?? {}) as RuleOptions);
}
