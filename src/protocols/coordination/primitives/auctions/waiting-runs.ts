/** The runs that wait in an auction, and when each is answered. */
import type { Context, RunCall } from '../../../store/declare.ts';
import { type AuctionRecord, leaderOf, minimumOf, type WaitingRun } from './record.ts';

export const isCall = ({ call: [run, call] }: WaitingRun, other: RunCall): boolean =>
  run === other[0] && call === other[1];

/** Returns whether a run has yet to store the result. */
export const isKept = ({ runs = [] }: AuctionRecord): boolean => runs.some(({ agent }) => agent === undefined);

/** Answers the runs that wait to bid, if it is their turn or too late. The answer is the lowest useful bid, if any. */
export function answerBidders(record: AuctionRecord, { answer }: Context): void {
  if (record.runs === undefined) return;
  const [minimum, leader] = [minimumOf(record), leaderOf(record)?.agent];
  const isOver = record.phase !== 'bidding';
  const isDue = ({ agent, most }: WaitingRun): boolean =>
    most !== undefined && (isOver || (record.terms.mechanism === 'dutch' ? minimum <= most : agent !== leader));
  for (const { call } of record.runs.filter(isDue)) answer(call, isOver ? undefined : minimum);
  record.runs = record.runs.filter((run) => !isDue(run));
}

/** Answers the runs that want the result, and cancels those that still think about a bid. */
export function answerAll(record: AuctionRecord, context: Context): void {
  if (record.runs === undefined) return;
  answerBidders(record, context);
  for (const { call } of record.runs) context.answer(call);
  record.runs = record.runs.filter(({ agent }) => agent === undefined);
}

/** A bidder's run that has acted, or waits for its turn, ends by itself. */
export function excuse(record: AuctionRecord, bidder: string): void {
  if (record.runs !== undefined)
    record.runs = record.runs.filter(({ agent, most }) => agent !== bidder || most !== undefined);
}
