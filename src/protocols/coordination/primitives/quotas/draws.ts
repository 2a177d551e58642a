/**
 * The rules of draws: requests for the tokens of a strict rate that are granted whole, and can be given back.
 *
 * Tokens cannot simply be put back, because the bucket would have overflowed with them if it has come near its
 * capacity since. So each open draw remembers how near that was.
 *
 * Invariant: the bucket holds exactly what it would hold if the tokens that were given back had never been granted.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import { name as limit, since, whole } from '../../../store/declare.ts';
import { capacity, grantSome, maxQuotaRate, rate, type StrictRate, unusedLimitMs } from './buckets.ts';
import { maxWants } from './totals.ts';

/** The most open draws of one limit. The oldest is closed first, and counts as used. */
export const maxDraws = 128;
/** The allowance for rounding errors, in tokens. */
export const tolerance = 1e-6;

const amount = v.pipe(v.number(), v.minValue(0), v.maxValue(maxQuotaRate));

export const drawCommand = since(
  11,
  v.strictObject({
    kind: v.literal('quotas.draw'),
    limit,
    rate,
    capacity,
    /** As in the reports of totals. */
    epoch: whole(),
    number: whole(1),
    /** Each is granted in full or not at all, strictly in order. */
    wants: v.pipe(v.array(amount), v.maxLength(maxWants)),
    /** Further tokens, of which any whole number is useful. */
    extra: whole(0, maxQuotaRate),
    /** The numbers of the node's earlier draws that stay open. All others are closed. */
    open: v.pipe(v.array(whole(1)), v.maxLength(maxDraws)),
    /** The tokens that are given back, by the number of their draw. */
    unused: v.pipe(v.array(v.strictTuple([whole(1), amount])), v.maxLength(maxDraws)),
  }),
);

export type DrawCommand = v.InferOutput<typeof drawCommand>;

export interface Draw {
  readonly node: NodeId;
  readonly epoch: number;
  readonly number: number;
  readonly at: number;
  readonly tokens: number;
  /** The least room that the bucket has had between this draw and the next open one. */
  room: number;
}

const roomIn = (bucket: TokenBucket, time: number): number => bucket.state.capacity - bucket.level(time);

/** Records how far the bucket has filled. Call it before any tokens are taken. */
export function noteRoom(draws: readonly Draw[], bucket: TokenBucket, time: number): void {
  const last = draws.at(-1);
  if (last !== undefined) last.room = Math.min(last.room, roomIn(bucket, time));
}

/** Applies a draw, and returns `[granted, retryAfterMs, left]`. One that a later draw has overtaken changes nothing. */
export function applyDraw(
  limit: StrictRate,
  draws: Draw[],
  command: DrawCommand,
  node: NodeId,
  time: number,
): number[] {
  const { bucket } = limit;
  const { epoch, number, wants, extra } = command;
  const own = draws.filter((draw) => draw.node === node);
  if (own.some((draw) => draw.epoch > epoch || (draw.epoch === epoch && draw.number >= number))) {
    return [0, 0, bucket.level(time)];
  }
  const unused = new Map(command.unused);
  for (const draw of own) {
    const isSameProcess = draw.epoch === epoch;
    if (isSameProcess && command.open.includes(draw.number)) continue;
    bucket.refund(close(draws, draw, isSameProcess ? (unused.get(draw.number) ?? 0) : 0), time);
  }
  const all = wants.reduce((sum, want) => sum + want, 0) + extra;
  const [tokens, retryAfterMs] = grantSome(limit, node, all, time, (free) => partOf(command, free));
  // A draw without tokens is kept too, so that an earlier one which arrives late takes none.
  draws.push({ node, epoch, number, at: time, tokens, room: roomIn(bucket, time) });
  return [tokens, retryAfterMs, bucket.level(time)];
}

/** Closes the draws that are too many, or older than a minute and than the time in which the bucket fills. */
export function closeOldDraws(draws: Draw[], bucket: TokenBucket, time: number): void {
  const { rate, capacity } = bucket.state;
  const from = time - Math.max(unusedLimitMs, (capacity * 1_000) / rate);
  while (draws.length > maxDraws || (draws[0]?.at ?? time) < from) draws.shift();
}

/** Returns how much of a draw fits into `free` tokens. */
function partOf({ wants, extra }: DrawCommand, free: number): number {
  let granted = 0;
  for (const want of wants) {
    if (granted + want > free + tolerance) return granted;
    granted += want;
  }
  return granted + Math.max(0, Math.min(extra, Math.floor(free - granted)));
}

/** Removes a draw, and returns how many of its unused tokens the bucket would still hold. */
function close(draws: Draw[], draw: Draw, unused: number): number {
  const index = draws.indexOf(draw);
  let kept = Math.min(unused, draw.tokens);
  for (const later of draws.slice(index)) {
    kept = Math.min(kept, later.room);
    later.room -= kept;
  }
  draws.splice(index, 1);
  const before = draws[index - 1];
  if (before !== undefined) before.room = Math.min(before.room, draw.room);
  return kept;
}
