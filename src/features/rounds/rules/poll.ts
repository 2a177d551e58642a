/** Sorts the answers of a round into what a rule counts. Only a valid answer is a ballot, so a failure is never a "no". */
import { isPlain } from '../../../base/thrown-fields.ts';
import type { RoundAnswer } from '../api/round.ts';
import { byName, isChoice, type Matcher, type Reader, type Reading, shown } from './ballots.ts';
import { DecimalScale, max, min, sum } from './decimal-scale.ts';
import { looseMatcher, usualSpellings } from './matching.ts';
import { type PollSettings, type Settings, withDefaults } from './options.ts';
import type { RoundChoice, SpoiledAnswer } from './rules.ts';

export interface Ballot<Vote> {
  readonly vote: Vote;
  readonly weight: bigint;
}

/** All weights are in the units of `scale`. */
export interface Poll<Vote = unknown> {
  readonly answers: readonly RoundAnswer[];
  readonly settings: PollSettings;
  readonly scale: DecimalScale;
  /** In the order that breaks ties. */
  readonly candidates: readonly RoundChoice[];
  /** The candidates that some ballot does not name. */
  readonly omitted: readonly RoundChoice[];
  /** What answers name outside of the option `candidates`. */
  readonly unlisted: readonly RoundChoice[];
  readonly ballots: readonly Ballot<Vote>[];
  readonly spoiled: readonly SpoiledAnswer[];
  /** The weight of the ballots. */
  readonly cast: bigint;
  /** The weight of each participant that has not responded. */
  readonly late: readonly bigint[];
  /** The least `cast` that decides. The default one falls if a late participant abstains, but by less than a ballot adds. */
  readonly quorum: bigint;
}

export function pollOf<Vote>(answers: readonly RoundAnswer[], given: Settings, readVote: Reader<Vote>): Poll<Vote> {
  const settings = withDefaults(given, answers);
  const { quorum, field } = settings;
  const weights = answers.map(({ weight }) => weight);
  const scale = new DecimalScale(typeof quorum === 'number' ? [...weights, quorum] : weights);
  const allowed = settings.candidates && new Set(settings.candidates);
  const read = field === undefined ? readVote : inField(field, readVote);
  const match = settings.match === 'loose' ? looseMatcher(settings.candidates ?? spellingsIn(answers, read)) : exactly;
  const mentions = new Map<RoundChoice, number>();
  const unlisted = new Set<RoundChoice>();
  const ballots: Ballot<Vote>[] = [];
  const spoiled: SpoiledAnswer[] = [];
  for (const answer of answers) {
    if (answer.state !== 'answered') continue;
    const { state: _, value, ...participant } = answer;
    const unchecked = read(value, match);
    const reading = checkNames(unchecked, allowed);
    if ('cause' in reading) {
      spoiled.push({ ...participant, cause: reading.cause });
      for (const name of namesIn(unchecked)) if (allowed?.has(name) === false) unlisted.add(name);
      continue;
    }
    ballots.push({ vote: reading.vote, weight: scale.toUnits(participant.weight) });
    for (const name of namesIn(reading)) mentions.set(name, (mentions.get(name) ?? 0) + 1);
  }
  const candidates = settings.candidates ?? [...mentions.keys()].sort(byName);
  return {
    answers,
    settings,
    scale,
    candidates,
    omitted: candidates.filter((candidate) => (mentions.get(candidate) ?? 0) < ballots.length),
    unlisted: [...unlisted].sort(byName),
    ballots,
    spoiled,
    cast: sum(ballots.map(({ weight }) => weight)),
    late: answers.filter(({ state }) => state === 'late').map(({ weight }) => scale.toUnits(weight)),
    quorum: quorumOf(settings, answers, scale),
  };
}

function quorumOf({ quorum }: Settings, answers: readonly RoundAnswer[], scale: DecimalScale): bigint {
  const weightOf = (some: readonly RoundAnswer[]): bigint => sum(some.map(({ weight }) => scale.toUnits(weight)));
  if (quorum === undefined) return weightOf(answers.filter(({ state }) => state !== 'abstained')) / 2n + 1n;
  return typeof quorum === 'number' ? scale.toUnits(quorum) : percentOf(weightOf(answers), Number.parseFloat(quorum));
}

const exactly: Matcher = (name) => name;

const namesIn = (reading: Reading<unknown>): RoundChoice[] =>
  'cause' in reading ? [] : reading.named.filter(isChoice);

const spellingsIn = (answers: readonly RoundAnswer[], read: Reader<unknown>): RoundChoice[] =>
  usualSpellings(answers.flatMap((one) => (one.state === 'answered' ? namesIn(read(one.value, exactly)) : [])));

function inField<Vote>(field: string, read: Reader<Vote>): Reader<Vote> {
  return (value, match) => {
    if (isPlain(value) && Object.hasOwn(value, field)) return read(value[field], match);
    return { cause: `it has no field ${shown(field)}` };
  };
}

function checkNames<Vote>(reading: Reading<Vote>, allowed: ReadonlySet<RoundChoice> | undefined): Reading<Vote> {
  if ('cause' in reading) return reading;
  const seen = new Set<RoundChoice>();
  for (const name of reading.named) {
    if (!isChoice(name) || allowed?.has(name) === false) return { cause: `${shown(name)} is not a candidate` };
    if (seen.has(name)) return { cause: `it names ${shown(name)} twice` };
    seen.add(name);
  }
  return reading;
}

/** Rounds up. */
function percentOf(total: bigint, percent: number): bigint {
  const scale = new DecimalScale([percent]);
  const hundred = scale.toUnits(100);
  return (total * scale.toUnits(percent) + hundred - 1n) / hundred;
}

/**
 * Returns the weight that must respond before a lead exceeds all late weight, or 0 if it does. A response closes the
 * gap from both sides: it may add its weight to the lead, and is no longer late.
 */
export function toSecure({ late }: Poll, lead: bigint): bigint {
  const gap = sum(late) - lead;
  return gap < 0n ? 0n : max(gap / 2n, 1n);
}

/** Returns `RoundRule.needs`, given the weight that the rule would need without a quorum. */
export function needsOf(poll: Poll, toWin: bigint): number {
  const late = sum(poll.late);
  const maySpellOtherwise = poll.settings.match === 'loose' && poll.settings.candidates === undefined;
  const toSettle = maySpellOtherwise ? late : toWin;
  const toReachQuorum = poll.quorum - poll.cast;
  const toMissQuorum = late - toReachQuorum;
  if (late === 0n || toMissQuorum < 0n) return 0;
  if (toSettle === 0n && toReachQuorum <= 0n) return 0;
  const needed = min(max(toSettle, toReachQuorum), min(toMissQuorum + 1n, late));
  return poll.scale.toNumber(max(needed, poll.late.reduce(min)));
}
