/** Reads a round from the validators of its home. */
import { ignoring } from '../../../base/catching.ts';
import type { OrderingOptions, ReadOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply } from '../../../protocols/store/store.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import { decisionsSchema, type RoundView, roundSchema, type SeatView, seatsSchema } from '../validator/replies.ts';

const nextOf = ({ next }: { readonly next?: number | undefined }): number | undefined => next;

/** Resolves with undefined if there is no such round, or if `subject` does not take part in it. */
export async function findRound(
  client: CommandClient,
  which: { readonly id: string; readonly subject?: string },
  options?: ReadOptions,
): Promise<RoundView | undefined> {
  const answer = await client.query({ kind: 'rounds.get', ...which }, options);
  return !answer.ok && answer.code === 'NOT_FOUND' ? undefined : parseReply(roundSchema, accepted(answer));
}

/** Resolves with all seats, in order. Only the `token` of the asker's owner unseals those of an open round. */
export async function readSeats(
  client: CommandClient,
  which: { readonly id: string; readonly token?: number },
  options?: ReadOptions,
): Promise<SeatView[]> {
  const pages = await Array.fromAsync(client.pages({ kind: 'rounds.seats', ...which }, seatsSchema, nextOf, options));
  return pages.flatMap(({ seats }) => seats);
}

/** Resolves with `count` of those for whom a round waits. Agents come first, because only their answers can be stuck. */
export async function firstMissing(
  client: CommandClient,
  id: string,
  count: number,
  options?: ReadOptions,
): Promise<SeatView[]> {
  const query = { kind: 'rounds.seats', id, onlyMissing: true };
  const missing: SeatView[] = [];
  for await (const { seats } of client.pages(query, seatsSchema, nextOf, options)) {
    if (missing.push(...seats) >= count) break;
  }
  return missing.sort((a, b) => Number(a.run === undefined) - Number(b.run === undefined)).slice(0, count);
}

export async function readDecisions(client: CommandClient, id: string, options?: ReadOptions): Promise<Uint8Array[]> {
  const pages = await Array.fromAsync(client.pages({ kind: 'rounds.decisions', id }, decisionsSchema, nextOf, options));
  return pages.flatMap(({ decisions }) => decisions);
}

/** Fetches the value of a seat, if it is large. One that is malformed is left out, and so fails only its own seat. */
export async function loadSeat(client: CommandClient, seat: SeatView, options?: OrderingOptions): Promise<SeatView> {
  if (seat.value === undefined) return seat;
  return { ...seat, value: await client.load(seat.value, options).catch(ignoring('UNSUPPORTED_VALUE')) };
}
