/** The answers to the queries about rounds. Each reads a bounded number of rows, and fits into a reply. */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { noNode } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { pageOfNamed } from '../../../protocols/coordination/primitives/named.ts';
import {
  type Answer,
  done,
  type Follows,
  type QuotaClass,
  type RowContext,
  type RowReader,
  type RowReducer,
} from '../../../protocols/store/declare.ts';
import { refused } from '../../../work/workflows/journal/refusals.ts';
import { findRun, readRun } from '../../../work/workflows/journal/rows/run.ts';
import { open } from '../../../work/workflows/journal/rows/tables.ts';
import { type RoundQuery, roundQueries } from './commands.ts';
import { participantsIn } from './named.ts';
import type { ParticipantView, RoundSummaryView, RoundView } from './replies.ts';
import {
  allParticipants,
  askedPeople,
  awaitsVerdict,
  decisions,
  endOfReveals,
  finalView,
  findRound,
  idOf,
  indexOfPerson,
  isAwaited,
  isOpened,
  keptRounds,
  keyOfRounds,
  type OpenedRound,
  openRounds,
  type ParticipantRow,
  participantOf,
  participantRows,
  roundHeads,
  roundValues,
  screenings,
  strictAfter,
  unscreened,
} from './rows.ts';
import { roundRules } from './rules.ts';
import { chainOf, digestOfValue, type RoundStatement, withoutErrors } from './statement.ts';

type Query<Verb extends string> = RoundQuery & { kind: `rounds.${Verb}` };

/** A page ends when it has this many bytes. Its last item may exceed that. */
const maxPageBytes = 64 * 1024;
const maxPageParticipants = 1_000;
const maxPageRounds = 100;

/** Has no commands. A round changes together with its run, so the journal has its commands. */
export class RoundsReducer implements RowReducer<never, RoundQuery> {
  readonly name = 'rounds';
  readonly commands = v.variant('kind', []);
  readonly queries = roundQueries;

  quotaClassOf(command: never): QuotaClass {
    return command;
  }

  apply(command: never): Answer {
    return command;
  }

  upgraded(before: Follows, { rows, follows }: RowContext): void {
    const payer = { node: noNode, name: this.name };
    if (!follows(roundRules.strictRounds) || before(roundRules.strictRounds)) return;
    const [newest] = rows.first(open, [], { reverse: true })?.[0] ?? [];
    if (newest !== undefined) rows.put(strictAfter, [], newest, payer);
  }

  query(query: RoundQuery, rows: RowReader): Answer {
    if (query.kind === 'rounds.list') return done(pageOfRounds(rows, query));
    if (query.kind === 'rounds.named') return done(pageOfNamed(query, participantsIn(rows, query)));
    const round = findRound(rows, query.id);
    if (round === undefined) return refused('NOT_FOUND', { id: query.id });
    switch (query.kind) {
      case 'rounds.get':
        return viewOf(rows, round, query);
      case 'rounds.seats':
        return pageOfParticipants(rows, round, query);
      case 'rounds.decisions':
        return done(pageOfDecisions(rows, round, query));
      case 'rounds.screening':
        return done(rows.get(screenings, [round.number, 'screening', query.subject, query.ticket]) ?? {});
      case 'rounds.unscreened':
        return pageOfUnscreened(rows, round, query);
      case 'rounds.statement':
        return done(statementOf(rows, round, query));
    }
  }

  settled(query: RoundQuery, rows: RowReader): Value | undefined {
    if (query.kind !== 'rounds.statement') return undefined;
    const round = findRound(rows, query.id);
    return round && statementOf(rows, round, query);
  }
}

function summaryOf(round: OpenedRound): RoundSummaryView {
  const { asker, terms, ended, sealing } = round;
  const isRevealing = ended === undefined && sealing?.closed !== undefined;
  return {
    id: idOf(round),
    name: terms.name,
    run: asker.id,
    subject: asker.subject,
    openedAt: terms.openedAt,
    deadlineAt: isRevealing ? endOfReveals(round) : terms.deadlineAt,
    end: ended?.end,
    endedAt: ended?.at,
    participants: round.participants,
    responded: sealing && !ended ? round.participants - sealing.awaited : round.responded,
    decisions: round.decisions,
  };
}

const valuesOf = (rows: RowReader, { number }: OpenedRound): Pick<RoundView, 'question' | 'schema' | 'verdict'> => ({
  question: rows.get(roundValues, [number, 'question']) as Uint8Array,
  schema: rows.get(roundValues, [number, 'schema']),
  verdict: rows.get(roundValues, [number, 'verdict']),
});

const isFinal = (rows: RowReader, round: OpenedRound): boolean =>
  round.ended !== undefined && round.cursor === round.participants && !awaitsVerdict(rows, round);

function viewOf(rows: RowReader, round: OpenedRound, { id, subject }: Query<'get'>): Answer {
  if (subject !== undefined && !rows.has(indexOfPerson, [round.number, 'person', subject]))
    return refused('NOT_FOUND', { id });
  return done({
    ...summaryOf(round),
    ...valuesOf(rows, round),
    isChecked: round.terms.isChecked,
    isFinal: isFinal(rows, round),
  } satisfies RoundView);
}

function statementOf(rows: RowReader, round: OpenedRound, query: Query<'statement'>): RoundStatement | undefined {
  const { number, terms, ended } = round;
  if (ended === undefined || !isFinal(rows, round) || query.decisions > round.decisions) return undefined;
  const { question, schema, verdict } = valuesOf(rows, round);
  const covered = rows.range(decisions, [number, 'decision']).take(query.decisions);
  return {
    id: query.id,
    name: terms.name,
    end: ended.end,
    openedAt: terms.openedAt,
    deadlineAt: terms.deadlineAt,
    endedAt: ended.at,
    hub: terms.signing?.hub,
    sealed: round.sealing && true,
    ...(terms.strict && { strict: terms.strict }),
    seats: query.withheld
      ? chainOf(withoutErrors(allParticipants(rows, round).map(finalView), query.withheld))
      : round.chain,
    question: digestOfValue(question),
    schema: schema && digestOfValue(schema),
    verdict: verdict && digestOfValue(verdict),
    decisions: Array.from(covered, ([, decision]) => digestOfValue(decision)),
  };
}

/** Fills a page from at most `limit` candidates. One without an item is filtered out, but counts towards the limit. */
function pageOf<Item extends Value>(
  candidates: Iterable<readonly [cursor: number, item: Item | undefined]>,
  limit = Number.POSITIVE_INFINITY,
): { readonly items: Item[]; readonly next: number | undefined } {
  const items: Item[] = [];
  let room = maxPageBytes;
  let left = limit;
  let last: number | undefined;
  for (const [cursor, item] of candidates) {
    if (room <= 0 || left === 0) return { items, next: last };
    last = cursor;
    left -= 1;
    if (item === undefined) continue;
    items.push(item);
    room -= encodeValue(item).length;
  }
  return { items, next: undefined };
}

function pageOfParticipants(rows: RowReader, round: OpenedRound, query: Query<'seats'>): Answer {
  const { number, asker, ended } = round;
  const { after = -1, onlyMissing, subject, token } = query;
  if (ended === undefined && token !== undefined && token !== readRun(rows, asker.number)?.token)
    return refused('STALE_TOKEN', { id: asker.id, token });
  const shown = (participant: ParticipantRow): ParticipantView | undefined => {
    if (ended !== undefined) return onlyMissing ? undefined : finalView(participant);
    if (isAwaited(round, participant)) return { ...participantOf(participant), state: 'missing', run: participant.run };
    if (onlyMissing) return undefined;
    return token === undefined ? { ...participantOf(participant), state: 'sealed' } : participant;
  };
  const only = subject === undefined ? undefined : rows.get(indexOfPerson, [number, 'person', subject]);
  if (subject !== undefined && only === undefined) return refused('NOT_FOUND', { id: query.id });
  const left = rows.range(participantRows, only === undefined ? [number, 'seat'] : [number, 'seat', only], {
    after: [number, 'seat', after],
  });
  const candidates = left.map(([[, , index], participant]) => [index, shown(participant)] as const);
  const { items, next } = pageOf(candidates, maxPageParticipants);
  return done({ seats: items, end: ended?.end, next });
}

function pageOfDecisions(rows: RowReader, { number }: OpenedRound, { after = -1 }: Query<'decisions'>): Value {
  const left = rows.range(decisions, [number, 'decision'], { after: [number, 'decision', after] });
  const { items, next } = pageOf(left.map(([[, , index], decision]) => [index, decision] as const));
  return { decisions: items, next };
}

function pageOfUnscreened(rows: RowReader, { number, asker }: OpenedRound, query: Query<'unscreened'>): Answer {
  const { token, after = -1 } = query;
  if (token !== readRun(rows, asker.number)?.token) return refused('STALE_TOKEN', { id: asker.id, token });
  const left = rows.range(unscreened, [number, 'unscreened'], { after: [number, 'unscreened', after] });
  const candidates = left.map(([[, , ticket], { value }]) => [ticket, { ticket, value }] as const);
  const { items, next } = pageOf(candidates, maxPageParticipants);
  return done({ answers: items, next });
}

function pageOfRounds(rows: RowReader, query: Query<'list'>): Value {
  const candidates = numbersFor(rows, query).map((number) => {
    const round = rows.get(roundHeads, [number]);
    return [number, isOpened(round) && matches(round, query) ? summaryOf(round) : undefined] as const;
  });
  const { items, next } = pageOf(candidates, maxPageRounds);
  return { rounds: items, next };
}

const matches = ({ asker, ended, isDropped }: OpenedRound, { run = asker.id, subject, open }: Query<'list'>): boolean =>
  !isDropped && run === asker.id && open !== (ended !== undefined) && (subject === undefined || ended === undefined);

/** Yields the numbers in the index that suits the query, newest first. */
function numbersFor(rows: RowReader, query: Query<'list'>): IteratorObject<number> {
  const { run, subject, open, after = Number.MAX_SAFE_INTEGER } = query;
  if (subject !== undefined)
    return rows.range(askedPeople, [subject], { after: [subject, after], reverse: true }).map(([key]) => key[1]);
  if (run !== undefined) {
    const asker = findRun(rows, run);
    const roundKey = (asker && keyOfRounds.of(asker)) ?? 0;
    return rows.range(keptRounds, [roundKey], { after: [roundKey, after], reverse: true }).map(([key]) => key[1]);
  }
  const index = open ? openRounds : roundHeads;
  return rows.range<[number], unknown>(index, [], { after: [after], reverse: true }).map(([key]) => key[0]);
}
