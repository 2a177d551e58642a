/** The rows of rounds. Each response rewrites its participant's row and the head, so the head holds no values. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { type Payer, type RowReader, type Rows, shareOf, table } from '../../../protocols/store/declare.ts';
import type { Signing } from '../../../work/workflows/journal/rows/attestation.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { runField } from '../../../work/workflows/journal/rows/fields.ts';
import { parseRoundId, roundIdOf, screeningTopic } from './commands.ts';
import type { ParticipantView, RoundNews, Screening } from './replies.ts';

/** The head of a round. Without `terms` it is a *draft*, whose participants are still being written. */
export interface RoundHead {
  readonly number: number;
  /** What the round needs of its run, which it may outlast. */
  readonly asker: {
    readonly id: string;
    readonly number: number;
    readonly call: number;
    readonly token: number;
    readonly roundKey: number;
    readonly starter: NodeId;
    readonly workflow: string;
    readonly subject: string | undefined;
  };
  terms?: Terms;
  participants: number;
  responded: number;
  /** The weight of those who have responded, and the weight at which the owner is told. */
  weight: number;
  threshold?: number | undefined;
  /** An upper bound of the size of all participants, with their values. */
  bytes: number;
  decisions: number;
  /**
   * For a sealed round. `awaited` counts the missing commitments. Once no more are taken, `closed` is the digest of
   * those that came, and `awaited` counts the missing answers.
   */
  sealing?: { readonly awaited: number; readonly closed?: string };
  ended?: { readonly end: NonNullable<RoundNews['end']>; readonly at: number };
  /** A person was erased after the end. The round then keeps neither a verdict nor decisions. */
  isRedacted?: true;
  /** The index of the next participant to ask, or after the end, to add to `chain` (`sweep.ts`). */
  cursor: number;
  /** The hash chain over the participants' final states, which is built after the end. */
  chain: string;
  /** When the round is deleted. Set once its run has given its id to another (`retention.ts`). */
  expiry?: { readonly at: number; readonly kind: 'spare' | 'retention' };
  /** No command or query finds the round any more. Its rows are being deleted. */
  isDropped?: true;
}

interface Terms {
  readonly name: string;
  readonly home: string;
  readonly trace: string | undefined;
  readonly isChecked: true | undefined;
  readonly warns?: true;
  readonly strict?: true;
  readonly openedAt: number;
  readonly deadlineAt: number;
  /** These two are set if sites take part, which sign the digest. */
  readonly signing?: Signing;
  readonly digest?: string;
}

export type OpenedRound = RoundHead & { readonly terms: Terms };

/** A late participant stays `missing` here, so ending a round takes one write. `to` is the home of an agent. */
export type ParticipantRow = ParticipantView & { readonly to?: string | undefined };

export const roundHeads = table<[round: number], RoundHead>('rounds.head');

const ofRounds = 'rounds.part';
export const roundParts = table<[round: number], Value>(ofRounds);
/** Stored rows and replies call a participant a `seat`. */
export const participantRows = table<[round: number, 'seat', index: number], ParticipantRow>(ofRounds);
export const indexOfPerson = table<[round: number, 'person', subject: string], number>(ofRounds);
export const roundValues = table<[round: number, 'question' | 'schema' | 'verdict'], Uint8Array>(ofRounds);
export const decisions = table<[round: number, 'decision', index: number], Uint8Array>(ofRounds);
export const decisionDigests = table<[round: number, 'digest', digest: string]>(ofRounds);
/** The screenings of the people who are missing, and the values of those that are pending. */
export const screenings = table<[round: number, 'screening', subject: string, ticket: number], Screening>(ofRounds);
export const unscreened = table<
  [round: number, 'unscreened', ticket: number],
  { readonly subject: string; readonly value: Uint8Array }
>(ofRounds);

export const openRounds = table<[round: number]>('rounds.open');
/** The ended rounds whose askers may still call the participants. A row lasts until the round's first decision. */
export const heldRounds = table<[round: number]>('rounds.held');
/** The round of each call, from its draft to the end of its wait. */
export const roundOfCall = table<[run: number, call: number], number>('rounds.call');
/** The number of the newest run that was open when the rule `strictRounds` began, if there was one. */
export const strictAfter = table<[], number>('rounds.strictAfter');
/** The rounds that go when a run is forgotten. */
export const keptRounds = table<[roundKey: number, round: number]>('rounds.kept');
/** The missing participants that have been asked: an agent by the run that answers, and a person by their subject. */
export const askedRuns = table<[id: string], readonly [round: number, index: number]>('rounds.askedRun');
export const askedPeople = table<[subject: string, round: number]>('rounds.askedPerson');

export const idOf = ({ asker, number }: RoundHead): string => roundIdOf(asker.id, number);

export const isOpened = (round: RoundHead | undefined): round is OpenedRound => round?.terms !== undefined;

export const isOpen = (round: RoundHead | undefined): round is OpenedRound =>
  isOpened(round) && round.ended === undefined;

export function findRound(rows: RowReader, id: string): OpenedRound | undefined {
  const parsed = parseRoundId(id);
  const round = parsed && rows.get(roundHeads, [parsed.number]);
  return isOpened(round) && round.asker.id === parsed?.run && !round.isDropped ? round : undefined;
}

export function roundAt(rows: RowReader, run: number, call: number): RoundHead | undefined {
  const number = rows.get(roundOfCall, [run, call]);
  return number === undefined ? undefined : rows.get(roundHeads, [number]);
}

export const awaitsVerdict = (rows: RowReader, { asker, terms }: OpenedRound): boolean =>
  terms.isChecked === true && rows.has(roundOfCall, [asker.number, asker.call]);

/** The asker's run pays for a round. The rows that name a person are that person's share, so that erasure finds them. */
export const payerOfRound = (round: RoundHead, person?: string): Payer => ({
  node: round.asker.starter,
  name: round.asker.workflow,
  share: shareOf(person, 'seat', idOf(round)) ?? shareOf(round.asker.subject, 'run', round.asker.id),
});

export function saveRound(rows: Rows, round: RoundHead): void {
  rows.put(roundHeads, [round.number], round, payerOfRound(round));
}

export const participantAt = (rows: RowReader, { number }: RoundHead, index: number): ParticipantRow =>
  rows.get(participantRows, [number, 'seat', index]) as ParticipantRow;

export const allParticipants = (rows: RowReader, { number }: RoundHead): ParticipantRow[] =>
  Array.from(rows.range(participantRows, [number, 'seat']), ([, participant]) => participant);

/** A sealed round first awaits those who have not committed, and then the answers of those who have. */
export const isAwaited = ({ sealing }: RoundHead, { state, commitment }: ParticipantRow): boolean =>
  state === 'missing' && (commitment === undefined) === (sealing?.closed === undefined);

export const endOfReveals = ({ terms: { openedAt, deadlineAt } }: OpenedRound): number =>
  Math.min(Number.MAX_SAFE_INTEGER, deadlineAt + (deadlineAt - openedAt));

export function saveParticipant(rows: Rows, round: RoundHead, index: number, participant: ParticipantRow): void {
  const person = participant.why === 'erased' ? undefined : participant.subject;
  rows.put(participantRows, [round.number, 'seat', index], participant, payerOfRound(round, person));
}

/** Takes a participant out of the indexes of those who have been asked, and drops their screenings. */
export function stopAsking(change: Change, { number }: RoundHead, { run, subject }: ParticipantRow): void {
  const { rows, context } = change;
  if (run !== undefined) rows.delete(askedRuns, [run]);
  if (subject === undefined) return;
  rows.delete(askedPeople, [subject, number]);
  for (const [key, { isPending }] of rows.range(screenings, [number, 'screening', subject])) {
    const [, , , ticket] = key;
    change.spentByParts += 1;
    rows.delete(screenings, key);
    if (!isPending) continue;
    rows.delete(unscreened, [number, 'unscreened', ticket]);
    context.emit(screeningTopic, { key: `${ticket}` });
  }
}

export const participantOf = ({
  agent,
  subject,
  weight,
}: ParticipantRow): Pick<ParticipantRow, 'agent' | 'subject' | 'weight'> =>
  agent === undefined ? { subject, weight } : { agent, weight };

/** Leaves out the fields that are needed only while a participant is being asked. */
export const withoutRoute = ({ run: _, to: __, ...participant }: ParticipantRow): ParticipantView => participant;

/** Returns a participant as it is once its round has ended. */
export function finalView(participant: ParticipantRow): ParticipantView {
  if (participant.state !== 'missing') return participant;
  if (participant.commitment === undefined) return { ...withoutRoute(participant), state: 'late' };
  return { ...withoutRoute(participant), state: 'gone', why: 'unrevealed' };
}

/** The key of a run's rounds, once it has had one. A run that takes over its id inherits the key. */
export const keyOfRounds = runField<number | undefined>(66, undefined);
/** Set if the run has such a successor: a number up to which its rounds are passed on (`retention.ts`). */
export const passedUpTo = runField<number | undefined>(67, undefined);
