import { invalid, type OptionNames, type Problems, refuseUnknown } from '../../../base/checks/arguments.ts';
import { isChoice } from './ballots.ts';
import type { RoundChoice, RuleOptions } from './rules.ts';

export type Settings = RuleOptions<RoundChoice>;

const allOptions: OptionNames<Settings> = { candidates: true, field: true, quorum: true, tieBreak: true };

/** Validates the options of a rule, and returns a copy of those that are set. Throws `INVALID_ARGUMENT`. */
export function settingsOf(
  rule: string,
  options: Settings,
  known: Readonly<Record<string, true>> = allOptions,
): Settings {
  refuseUnknown(rule, options, known);
  const { candidates, field, quorum, tieBreak } = options;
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
  if (tieBreak !== undefined && tieBreak !== 'first' && tieBreak !== 'none') {
    problems.tieBreak = "must be 'first' or 'none'";
  }
  if (Object.keys(problems).length > 0) throw invalid(`The options of ${rule} are invalid`, problems);
  const copy = { candidates: candidates && [...candidates], field, quorum, tieBreak };
  return Object.fromEntries(Object.entries(copy).filter(([, value]) => value !== undefined));
}

const areCandidates = (given: unknown): boolean =>
  Array.isArray(given) && given.length > 0 && given.every(isChoice) && new Set(given).size === given.length;

function isQuorum(given: unknown): boolean {
  if (typeof given === 'string') return /^\d+(\.\d+)?%$/.test(given) && Number.parseFloat(given) <= 100;
  return typeof given === 'number' && Number.isFinite(given) && given >= 0;
}
