/**
 * The validators' side of chains (`base/chain.ts`). They store each run's place in its head, count runs, and cancel those
 * of a stopped chain. The host of a run compares its place with the limits (`run/chain-limits.ts`).
 *
 * Only a chain that has `maxCalls` or was stopped has a row. Its key is a digest, because the id of a run may name a user
 * who is erased later.
 */

import { hash } from 'node:crypto';
import { below, type Chain, type ChainLimits, endsSleep, newChain, restMs, stricter } from '../../../base/chain.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type RowReader, table } from '../../../protocols/store/declare.ts';
import type { Entry } from './commands.ts';
import type { Standing } from './replies.ts';
import type { Change } from './rows/change.ts';
import { findRun, type Run } from './rows/run.ts';
import { journalRules } from './rules.ts';

/** The value is a count of runs, or the date of a stop. */
const chainRows = table<[digest: string], readonly [value: number, expiresAt: number]>('journal.chain');

export const chainPrefix = 'chain ';

/**
 * How long the count of a chain is kept after its latest run has arrived.
 * @limit Workflows
 */
const countKeptMs = 86_400_000;
/**
 * How long a stopped chain stays stopped.
 * @limit Workflows
 */
const stopKeptMs = 30 * 86_400_000;

const digestOf = (text: string): string => hash('sha256', text, 'base64url').slice(0, 22);
const stopKeyOf = (origin: string): string => digestOf(`stop ${origin}`);
const countKeyOf = ({ origin, since }: Chain): string => digestOf(`count ${since} ${origin}`);

function putRow({ rows, context, time }: Change, node: NodeId, key: string, value: number, keptMs: number): void {
  const payer = { node, name: 'chains' };
  const deadline = { key: chainPrefix + key, kind: 'retention' } as const;
  const [, former] = rows.get(chainRows, [key]) ?? [];
  if (former !== undefined) context.unschedule({ ...deadline, at: former });
  rows.put(chainRows, [key], [value, time + keptMs], payer);
  context.schedule({ ...deadline, at: time + keptMs }, payer);
}

export function expireChainRow({ rows }: Change, key: string): void {
  rows.delete(chainRows, [key]);
}

/** Returns the place at which a run has begun. */
export function chainOf(run: Run): Chain {
  return { ...newChain(run.origin ?? run.id, run.chainSince ?? run.startedAt), depth: run.depth, ...stricter(run) };
}

/** Returns the place from which a run asks for others now. */
const presentChainOf = (run: Run): Chain =>
  run.restedAt === undefined ? chainOf(run) : newChain(run.id, run.restedAt);

/** Returns the place of a run's message. One with a long delay names its chain only so that a stop reaches it. */
export function chainOfMessage(run: Run, delayMs = 0): Chain {
  const chain = presentChainOf(run);
  return delayMs >= restMs ? newChain(chain.origin, chain.since) : below(chain, run);
}

/** Returns what the host of a run must know of its chain. */
export function standingOf(run: Run): Standing {
  const { ordinal, source, continued } = run;
  const isExempt = source !== undefined || continued > 0;
  return { ...chainOf(run), ...(ordinal !== undefined && { ordinal }), ...(isExempt && { isExempt }) };
}

function place(run: Run, chain: Chain): void {
  run.origin = chain.origin === run.id ? undefined : chain.origin;
  run.chainSince = chain.since;
  run.depth = chain.depth;
  run.askedBy = chain.askedBy;
  limitChain(run, chain);
}

export function limitChain(run: Run, limits: ChainLimits): void {
  Object.assign(run, stricter(run, limits));
}

/** Puts a new run into the chain that has asked for it. Call it before the run is first saved. */
export function joinChain(change: Change, run: Run, chain: Chain): void {
  if (chain.depth === 0) return;
  place(run, chain);
  if (run.maxCalls !== undefined) countInChain(change, run);
}

export function countInChain(change: Change, run: Run): number {
  if (run.ordinal !== undefined) return run.ordinal;
  const key = countKeyOf(chainOf(run));
  run.ordinal = (change.rows.get(chainRows, [key])?.[0] ?? 0) + 1;
  putRow(change, run.starter, key, run.ordinal, countKeptMs);
  return run.ordinal;
}

/** Notes the end of a long sleep. A sleep whose host does not state its length counts as long. */
export function noteRest({ rows, context, date }: Change, run: Run, entry: Entry): void {
  const isRest = context.follows(journalRules.chains) && endsSleep(entry) && (entry.tookMs ?? restMs) >= restMs;
  if (!isRest || isStopped(rows, presentChainOf(run))) return;
  run.restedAt = date;
  run.maxDepth = undefined;
  run.maxCalls = undefined;
}

/** A run that continues as new is still the same run, so it gets no deeper and is not counted again. */
export function continueChain({ context }: Change, former: Run, run: Run): void {
  if (!context.follows(journalRules.chains)) return;
  place(run, { ...presentChainOf(former), askedBy: former.restedAt === undefined ? former.askedBy : undefined });
}

/** Gives a rerun the place of its original. If that chain was stopped, the rerun begins a new one. */
export function repeatInChain({ rows, context, date }: Change, source: Run, run: Run): void {
  const chain = chainOf(source);
  if (!context.follows(journalRules.chains) || isStopped(rows, chain)) return;
  // A rerun of the origin repeats the whole chain, so it needs a count of its own.
  place(run, chain.depth === 0 ? newChain(chain.origin, date) : { ...chain, askedBy: source.askedBy });
}

export function stopChain(change: Change, node: NodeId, origin: string): void {
  putRow(change, node, stopKeyOf(origin), change.date, stopKeptMs);
}

/** A stop does not apply to a later run that has the same id as the origin. */
export function isStopped(rows: RowReader, { origin, since }: Chain): boolean {
  if (rows.first(chainRows, []) === undefined) return false;
  const [stoppedAt] = rows.get(chainRows, [stopKeyOf(origin)]) ?? [];
  return stoppedAt !== undefined && Math.min(since, findRun(rows, origin)?.startedAt ?? since) <= stoppedAt;
}
