/** Applies what the owner of a run writes about its rounds. Each entry may come twice, or again from a later owner. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { digestOfStored } from '../../../base/encoding/same-value.ts';
import type { WholeEntry } from '../../../work/workflows/journal/commands.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { add, isStale } from '../../../work/workflows/journal/rows/entries.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';
import { bytesOfParticipant, maxDecisions, type Opening, type RoundEntry } from './commands.ts';
import { checkThreshold, endRound } from './progress.ts';
import { leaveRound } from './retention.ts';
import {
  decisionDigests,
  decisions,
  findRound,
  heldRounds,
  idOf,
  indexOfPerson,
  isOpen,
  keptRounds,
  keyOfRounds,
  openRounds,
  payerOfRound,
  type RoundHead,
  roundAt,
  roundOfCall,
  roundValues,
  saveParticipant,
  saveRound,
  strictAfter,
} from './rows.ts';
import { endScreening } from './screening.ts';
import { digestOfTerms } from './signatures.ts';
import { sweep } from './sweep.ts';

type Act<Name> = RoundEntry & { readonly act: Name };

/** Appends the wait of a round, with the round's id in the place of the question, and asks the first participants. */
export function openRound(change: Change, run: Run, wait: WholeEntry, opening: Opening): void {
  const { rows } = change;
  const { at, call, timeoutMs, value: question } = wait;
  const { name, home, trace, isChecked, warns, threshold, signing } = opening;
  const strict = run.number > (rows.get(strictAfter, []) ?? 0) && opening.strict;
  const draft = draftOf(change, run, call as number);
  if (opening.from !== draft.participants || timeoutMs === undefined || question === undefined)
    throw new Error('A round needs its question, its deadline and all its participants.');
  addParticipants(change, draft, opening);
  const counting = { ...(warns && { warns }), ...(strict && { strict }) };
  const terms = { name, home, trace, isChecked, openedAt: at, deadlineAt: at + timeoutMs, ...counting };
  const signed = signing && { signing, digest: digestOfTerms({ ...terms, ...signing, id: idOf(draft), question }) };
  const round = { ...draft, terms: { ...terms, ...signed }, threshold };
  if (signing?.keys !== undefined) {
    if (signing.keys.length !== draft.participants) throw new Error('A sealed round needs a key for each participant.');
    round.sealing = { awaited: draft.participants };
  }
  const payer = payerOfRound(round);
  rows.put(roundValues, [round.number, 'question'], question, payer);
  rows.put(openRounds, [round.number], true, payer);
  rows.put(keptRounds, [round.asker.roundKey, round.number], true, payer);
  add(rows, run, { ...wait, value: encodeValue(idOf(round)) });
  if (round.participants === 0) endRound(change, round, 'complete');
  else sweep(change, round);
}

export function actOnRound(change: Change, run: Run, entry: RoundEntry): void {
  if (entry.act === 'prepares') prepare(change, run, entry);
  else if (entry.act === 'decides') noteDecision(change, run, entry);
  else if (entry.act === 'holds') hold(change, run, entry);
  else steer(change, roundAt(change.rows, run.number, entry.call), entry);
}

function steer(
  change: Change,
  round: RoundHead | undefined,
  entry: Act<'awaits' | 'settles' | 'checks' | 'screens'>,
): void {
  if (entry.act === 'checks' && round?.terms?.isChecked && round.ended !== undefined && !round.isRedacted)
    change.rows.put(roundValues, [round.number, 'verdict'], entry.value, payerOfRound(round));
  else if (entry.act === 'settles' && isOpen(round)) endRound(change, round, 'settled');
  else if (entry.act === 'screens' && isOpen(round)) endScreening(change, round, entry);
  else if (entry.act === 'awaits' && isOpen(round)) {
    round.threshold = entry.threshold;
    if (round.responded > entry.seen) checkThreshold(change, round);
    else saveRound(change.rows, round);
  }
}

function prepare(change: Change, run: Run, entry: Act<'prepares'>): void {
  if (isStale(change.rows, run, { kind: 'waits', call: entry.call, name: '' })) return;
  const draft = draftOf(change, run, entry.call);
  if (entry.value !== undefined)
    change.rows.put(roundValues, [draft.number, 'schema'], entry.value, payerOfRound(draft));
  if (entry.from === draft.participants) addParticipants(change, draft, entry);
  saveRound(change.rows, draft);
}

/** Returns the round that a call is preparing. A new owner starts afresh, as its code may name other participants. */
function draftOf(change: Change, run: Run, call: number): RoundHead {
  const { rows, context } = change;
  const { id, number, token, starter, workflow, subject } = run;
  const known = roundAt(rows, number, call);
  if (known?.asker.token === token) return known;
  leaveRound(change, run, call);
  const roundKey = keyOfRounds.of(run) ?? number;
  keyOfRounds.set(run, roundKey);
  const draft = {
    number: context.nextToken(),
    asker: { id, number, call, token, roundKey, starter, workflow, subject },
    participants: 0,
    responded: 0,
    weight: 0,
    bytes: 0,
    decisions: 0,
    cursor: 0,
    chain: '',
  };
  rows.put(roundOfCall, [number, call], draft.number, payerOfRound(draft));
  return draft;
}

function addParticipants({ rows }: Change, draft: RoundHead, { seats }: Pick<Opening, 'seats'>): void {
  for (const participant of seats) {
    const index = draft.participants;
    saveParticipant(rows, draft, index, { ...participant, state: 'missing' });
    if ('subject' in participant) {
      const { subject } = participant;
      rows.put(indexOfPerson, [draft.number, 'person', subject], index, payerOfRound(draft, subject));
    }
    draft.participants += 1;
    draft.bytes += bytesOfParticipant(participant);
  }
}

function hold({ rows }: Change, run: Run, { id }: Act<'holds'>): void {
  const round = findRound(rows, id);
  if (round?.asker.number === run.number && round.decisions === 0)
    rows.put(heldRounds, [round.number], true, payerOfRound(round));
}

/** Records a decision once, although every replay sends it. A rerun under another id cannot add any. */
function noteDecision({ rows }: Change, run: Run, { id, value }: Act<'decides'>): void {
  const round = findRound(rows, id);
  if (round?.ended === undefined || round.asker.roundKey !== keyOfRounds.of(run)) return;
  if (rows.has(heldRounds, [round.number])) rows.delete(heldRounds, [round.number]);
  if (round.isRedacted || round.decisions === maxDecisions) return;
  const digest = digestOfStored(value).toBase64();
  if (rows.has(decisionDigests, [round.number, 'digest', digest])) return;
  rows.put(decisionDigests, [round.number, 'digest', digest], true, payerOfRound(round));
  rows.put(decisions, [round.number, 'decision', round.decisions], value, payerOfRound(round));
  round.decisions += 1;
  saveRound(rows, round);
}
