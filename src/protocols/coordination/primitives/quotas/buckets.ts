/**
 * The rules of quotas: one token bucket per limit, refilled in agreed time. Only the validators issue tokens, which
 * bounds the combined usage of all nodes.
 *
 * Invariants:
 * - In any interval of agreed time, at most `rate × time + capacity` tokens of a limit are granted and kept.
 * - While a node that recently got fewer tokens wants more, half of the bucket is reserved for it.
 * - A limit is removed only when its bucket is full, which takes at most a day.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import { type Answer, done, name as limit, whole } from '../../../store/declare.ts';
import { refused } from './refusals.ts';

/** The most nodes tracked per limit. The least recently seen is evicted first. */
export const maxClients = 64;
/** The highest rate in tokens per second, and the largest capacity. */
export const maxQuotaRate = 1e9;
/** A limit with a full bucket is removed after being unused this long. All times here are in agreed time. */
export const unusedLimitMs = 60_000;
/** The longest time that an empty bucket may take to fill, so that no limit is kept forever. */
export const maxFillMs = 86_400_000;
/** The length of a counting window. A node's grants count for one to two windows. */
const windowMs = 1_000;
/** A node that got less than it wanted counts as wanting more for this long. */
const throttledMs = 250;

export const rate = v.pipe(v.number(), v.minValue(1e-6), v.maxValue(maxQuotaRate));
export const capacity = whole(1, maxQuotaRate);

/** Takes as many of the tokens as there are, and none come back. Stored logs have it in place of a draw (`draws.ts`). */
export const takeCommand = v.strictObject({
  kind: v.literal('quotas.take'),
  limit,
  rate,
  capacity,
  want: whole(1),
});
/** Queries a limit's `[rate, capacity]`; undefined if it is not in use. */
export const configQuery = v.strictObject({ kind: v.literal('quotas.terms'), limit });

export type QuotasCommand = v.InferOutput<typeof takeCommand>;
type Terms = Pick<QuotasCommand, 'limit' | 'rate' | 'capacity'>;
export type QuotasQuery = v.InferOutput<typeof configQuery>;

export interface Client {
  /** The tokens granted in the current window of `windowMs`, and in the previous one. */
  granted: number;
  grantedBefore: number;
  window: number;
  /** If the node got less than it wanted, it counts as wanting more until this time. */
  throttledUntil: number;
}

export interface StrictRate {
  readonly bucket: TokenBucket;
  /** Ordered from least to most recently seen. */
  readonly clients: Map<NodeId, Client>;
}

/** Returns a refusal if the command contradicts itself, or the limit as it is in use. */
export function refusalOf(
  command: Terms & { readonly want: number },
  known: StrictRate | undefined,
): Answer | undefined {
  const { rate, capacity } = command;
  if (command.want > capacity) return refused('INVALID_ARGUMENT', { reason: 'above-capacity' });
  if (capacity * 1_000 > rate * maxFillMs) return refused('INVALID_ARGUMENT', { reason: 'rate-too-low' });
  const inUse = known?.bucket.state;
  if (inUse === undefined || (inUse.rate === rate && inUse.capacity === capacity)) return undefined;
  return refused('CONFLICT', { name: command.limit, rate: inUse.rate, capacity: inUse.capacity });
}

export function fullRate({ rate, capacity }: Terms, time: number): StrictRate {
  return { bucket: new TokenBucket({ rate, capacity, tokens: capacity, now: time }), clients: new Map() };
}

export function termsOf(known: StrictRate | undefined): Answer {
  const inUse = known?.bucket.state;
  return done(inUse && [inUse.rate, inUse.capacity]);
}

/** Returns when a limit that was used at `time` can be removed. */
export function unusedAt({ bucket }: StrictRate, time: number): number {
  const fullInMs = Math.ceil(bucket.waitMs(bucket.state.capacity, 0, time));
  return time + Math.max(unusedLimitMs, fullInMs + 1);
}

/** Returns true while the grants of a node can affect later ones. */
export const isRecent = ({ window }: Client, time: number): boolean => Math.floor(time / windowMs) <= window + 1;

type Grant = [granted: number, retryAfterMs: number];

/** Grants as many of the wanted tokens as are free. */
export const grant = (limit: StrictRate, node: NodeId, want: number, time: number): Grant =>
  grantSome(limit, node, want, time, (free) => Math.max(0, Math.min(want, Math.floor(free))));

/** Grants the part of `want` that `partOf` chooses, given the tokens that are free for this node. */
export function grantSome(
  { bucket, clients }: StrictRate,
  node: NodeId,
  want: number,
  time: number,
  partOf: (free: number) => number,
): Grant {
  const client = clients.get(node) ?? { granted: 0, grantedBefore: 0, window: 0, throttledUntil: 0 };
  clients.delete(node);
  clients.set(node, client);
  roll(client, time);
  const { rate, capacity } = bucket.state;
  const mine = client.granted + client.grantedBefore;
  let throttled = 0;
  let someoneHasLess = false;
  for (const [other, counts] of clients) {
    if (other === node || counts.throttledUntil <= time) continue;
    throttled += 1;
    roll(counts, time);
    someoneHasLess ||= counts.granted + counts.grantedBefore < mine;
  }
  const kept = someoneHasLess ? capacity / 2 : 0;
  const granted = partOf(bucket.level(time) - kept);
  bucket.spend(granted, time);
  client.granted += granted;
  client.throttledUntil = granted < want ? time + throttledMs : 0;
  if (granted === want) return [granted, 0];
  // Retry once a good part of the rest has refilled. The more nodes compete, the longer that takes.
  const worthIt = Math.min(want - granted, Math.max(1, capacity / 2));
  return [granted, Math.max(1, Math.ceil(Math.min(throttledMs / 2, (worthIt * (1 + throttled) * 1_000) / rate)))];
}

function roll(client: Client, time: number): void {
  const window = Math.floor(time / windowMs);
  if (window === client.window) return;
  client.grantedBefore = window === client.window + 1 ? client.granted : 0;
  client.granted = 0;
  client.window = window;
}
