/**
 * The validators' side of chains (`base/chain.ts`). They store each run's *place*, which is its origin and depth, count
 * runs, and cancel those of a stopped chain. The host of a run enforces the limits (`work/workflows/run/chain-limits.ts`).
 *
 * Only a chain that has `maxCalls` or was stopped has a row. Its key is a digest, because the id of a run may name a user
 * who is erased later.
 */

import { hash } from 'node:crypto';
import { below, type Chain, type ChainLimits, endsSleep, newChain, restMs, stricter } from '../../../base/chain.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type RowReader, table } from '../../../protocols/store/declare.ts';
import type { Written } from '../../../work/workflows/journal/commands.ts';
import type { Standing } from '../../../work/workflows/journal/replies.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { runField, runIdField } from '../../../work/workflows/journal/rows/fields.ts';
import type { Asked } from '../../../work/workflows/journal/rows/part.ts';
import { findRun, type IndexedBy, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';

/** The value is a count of runs, or the date of a stop. */
const chainRows = table<[digest: string], readonly [value: number, expiresAt: number]>('journal.chain');

export const chainPrefix = 'chain ';

/** What the head of a run has about its chain. */
export const inChain = {
  /** The id of the run that began the chain. That run itself has none, and the depth 0. */
  origin: runIdField(72),
  depth: runField<number>(73, 0),
  /** The date at which the chain began, unless that is the start of this run. */
  since: runField<number | undefined>(74, undefined),
  /** The id of the run of the chain that has asked for this one. */
  askedBy: runIdField(75),
  maxDepth: runField<number | undefined>(76, undefined),
  maxCalls: runField<number | undefined>(77, undefined),
  /** Its number among the runs of the chain that count against `maxCalls` in this home. */
  ordinal: runField<number | undefined>(78, undefined),
  /** The date at which its last long sleep ended. What it asks for since then belongs to a new chain. */
  restedAt: runField<number | undefined>(79, undefined),
};

export const byOrigin: IndexedBy = { name: 'origin', isId: true, of: inChain.origin.of };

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

const limitsOf = (run: Run): ChainLimits => ({
  maxDepth: inChain.maxDepth.of(run),
  maxCalls: inChain.maxCalls.of(run),
});

/** Returns the place at which a run has begun. */
export function chainOf(run: Run): Chain {
  const start = newChain(inChain.origin.of(run) ?? run.id, inChain.since.of(run) ?? run.startedAt);
  return { ...start, depth: inChain.depth.of(run), ...stricter(limitsOf(run)) };
}

/** Returns the place from which a run asks for others now. After a long sleep, that is the start of a new chain. */
function presentChainOf(run: Run): Chain {
  const restedAt = inChain.restedAt.of(run);
  return restedAt === undefined ? chainOf(run) : newChain(run.id, restedAt);
}

/** Returns the place of a run's message. One with a long delay names its chain only so that a stop reaches it. */
export function chainOfMessage(run: Run, delayMs = 0): Chain {
  const chain = presentChainOf(run);
  return delayMs >= restMs ? newChain(chain.origin, chain.since) : below(chain, limitsOf(run));
}

/** Returns what the host needs to check a run against the limits. Undefined for a run that begins its own chain. */
export function standingOf(run: Run): Standing | undefined {
  if (inChain.since.of(run) === undefined) return undefined;
  const ordinal = inChain.ordinal.of(run);
  const isExempt = run.source !== undefined || run.continued > 0;
  return { ...chainOf(run), ...(ordinal !== undefined && { ordinal }), ...(isExempt && { isExempt }) };
}

function setPlace(run: Run, chain: Chain): void {
  inChain.origin.set(run, chain.origin === run.id ? undefined : chain.origin);
  inChain.since.set(run, chain.since);
  inChain.depth.set(run, chain.depth);
  inChain.askedBy.set(run, chain.askedBy);
  tightenLimits(run, chain);
}

function tightenLimits(run: Run, limits: ChainLimits): void {
  const { maxDepth, maxCalls } = stricter(limitsOf(run), limits);
  inChain.maxDepth.set(run, maxDepth);
  inChain.maxCalls.set(run, maxCalls);
}

/** Gives a run the limits of its code, and puts a new one into the chain that has asked for it. */
export function joinChain(change: Change, run: Run, { chain, limits }: Asked): void {
  if (limits !== undefined) tightenLimits(run, limits);
  if (chain === undefined || chain.depth === 0) return;
  setPlace(run, chain);
  if (inChain.maxCalls.of(run) !== undefined) countInChain(change, run);
}

/** Returns the number of a run among those of its chain in this home. Each run is counted once. */
export function countInChain(change: Change, run: Run): number {
  const counted = inChain.ordinal.of(run);
  if (counted !== undefined) return counted;
  const key = countKeyOf(chainOf(run));
  const ordinal = (change.rows.get(chainRows, [key])?.[0] ?? 0) + 1;
  inChain.ordinal.set(run, ordinal);
  putRow(change, run.starter, key, ordinal, countKeptMs);
  return ordinal;
}

/** Begins a new chain at the end of a long sleep. A sleep whose host does not state its length counts as long. */
export function noteRest({ rows, context, date }: Change, run: Run, entry: Written): void {
  if (entry.kind !== 'done' || !context.follows(journalRules.chains)) return;
  if (!endsSleep(entry) || (entry.tookMs ?? restMs) < restMs || isStopped(rows, presentChainOf(run))) return;
  inChain.restedAt.set(run, date);
  inChain.maxDepth.set(run, undefined);
  inChain.maxCalls.set(run, undefined);
}

/** A run that continues as new is still the same run, so it gets no deeper and is not counted again. */
export function continueChain(former: Run, run: Run): void {
  const askedBy = inChain.restedAt.of(former) === undefined ? inChain.askedBy.of(former) : undefined;
  setPlace(run, { ...presentChainOf(former), askedBy });
}

/** Gives a rerun the place of its original. If that chain was stopped, the rerun begins a new one. */
export function repeatInChain({ rows, date }: Change, source: Run, run: Run): void {
  const chain = chainOf(source);
  if (isStopped(rows, chain)) return;
  // A rerun of the origin repeats the whole chain, so it needs a count of its own.
  setPlace(run, chain.depth === 0 ? newChain(chain.origin, date) : { ...chain, askedBy: inChain.askedBy.of(source) });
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
