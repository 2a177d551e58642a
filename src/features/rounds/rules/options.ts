import { invalid, type OptionNames, type Problems, refuseUnknown } from '../../../base/checks/arguments.ts';
import type { RoundAnswer } from '../api/round.ts';
import { isChoice } from './ballots.ts';
import type { MedianScoreOptions, RoundChoice } from './rules.ts';

export type Settings = MedianScoreOptions<RoundChoice>;

export interface PollSettings extends Settings {
  /** The earliest candidate wins a tie that remains. */
  readonly takesFirst: boolean;
}

const common: OptionNames<Omit<Settings, 'tieBreak'>> = { candidates: true, field: true, quorum: true, match: true };

/** Validates the options of a rule, and returns a copy of those that are set. Throws `INVALID_ARGUMENT`. */
export function settingsOf(
  rule: string,
  options: Settings,
  tieBreaks: readonly Settings['tieBreak'][] = ['first', 'none'],
): Settings {
  refuseUnknown(rule, options, tieBreaks.length === 0 ? common : { ...common, tieBreak: true });
  const { candidates, field, quorum, tieBreak, match } = options;
  const problems: Problems = {};
  if (candidates !== undefined && !areCandidates(candidates)) {
    problems.candidates = "must list distinct strings, numbers or booleans: at least one, and not '__proto__'";
  }
  if (field !== undefined && typeof field !== 'string') {
    problems.field = 'must be the name of a field';
  }
  if (quorum !== undefined && !isQuorum(quorum)) {
    problems.quorum = "must be a weight such as 3, or a share such as '50%'";
  }
  if (tieBreak !== undefined && !tieBreaks.includes(tieBreak)) {
    problems.tieBreak = `must be '${tieBreaks.join("' or '")}'`;
  }
  if (match !== undefined && match !== 'exact' && match !== 'loose') {
    problems.match = "must be 'exact' or 'loose'";
  }
  if (Object.keys(problems).length > 0) throw invalid(`The options of ${rule} are invalid`, problems);
  const copy = { candidates: candidates && [...candidates], field, quorum, tieBreak, match };
  return Object.fromEntries(Object.entries(copy).filter(([, value]) => value !== undefined));
}

/** The answers in rounds that are not `strict`. A replay must decide them as their run first did. */
export const lenient = new WeakSet<RoundAnswer>();

export const areLenient = (answers: readonly RoundAnswer[]): boolean => answers.some((answer) => lenient.has(answer));

/** Fills in the defaults. Without `quorum`, the poll derives it from the answers. */
export function withDefaults(given: Settings, answers: readonly RoundAnswer[]): PollSettings {
  if (areLenient(answers)) return { quorum: 0, ...given, takesFirst: given.tieBreak !== 'none' };
  const isListed = given.candidates !== undefined;
  const takesFirst = given.tieBreak === 'first' || (isListed && given.tieBreak !== 'none');
  return { match: isListed ? 'loose' : 'exact', ...given, takesFirst };
}

const areCandidates = (given: unknown): boolean =>
  Array.isArray(given) && given.length > 0 && [...given].every(isChoice) && new Set(given).size === given.length;

function isQuorum(given: unknown): boolean {
  if (typeof given === 'string') return /^\d+(\.\d+)?%$/.test(given) && Number.parseFloat(given) <= 100;
  return typeof given === 'number' && Number.isFinite(given) && given >= 0;
}
