/**
 * The rows of patched states. The row of an agent's fenced save is the *base*, and each later save adds one patch.
 *
 * The reducer never applies a patch, because it cannot read a large base. So the validators' nodes *fold* the patches
 * into a new base, on request (`folder.ts`). A deadline repeats that request until no patch is left.
 *
 * Invariant: an agent has a chain, and the chain has a deadline, exactly while the agent has patches.
 */
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import {
  type Payer,
  type RowContext,
  type RowDeadline,
  type RowReader,
  shareOf,
  table,
} from '../../../protocols/store/declare.ts';

/** A smaller state is always stored whole: a patch would change as many pages. */
export const minPatchedBytes = 4_096;
/** The most that the patches of one state may weigh. With the base, they fit into one answer. */
export const maxChainWeight = 64 * 1024;
/** Each patch counts with 256 bytes more, which limits the rows that a wake reads. */
export const weightOf = (patch: Uint8Array): number => valueBytes(patch) + 256;
/** What a patch overwrites stays stored until the fold. Erasure has this much time to spare (`storage/erasure.ts`). */
export const foldAfterMs = 2 * 60_000;
export const askAgainMs = 30_000;

/** Its events are [id, the save to fold up to, the validator that is asked]. Without a validator, all are asked. */
export const foldTopic = 'states/fold';
const timerPrefix = 'fold ';

/** Sums up the patches of an agent, so that the next one reads neither them nor the base. */
export interface Chain {
  readonly kind: string;
  /** The last save, the size of its whole state, and who pays for it. */
  readonly savedAt: number;
  readonly size: number;
  readonly node: NodeId;
  readonly subject: string | undefined;
  readonly weight: number;
  readonly foldAt: number;
  /** Set once a fold is overdue, or needs a majority: the digest of the base that each validator has offered. */
  readonly offers?: readonly (readonly [validator: NodeId, digest: string])[] | undefined;
}

export const chains = table<[id: string], Chain>('states.chain');
export const patches = table<[id: string, savedAt: number], Uint8Array>('states.patch');

export const payerOf = (id: string, { node, kind, subject }: Chain): Payer => ({
  node,
  name: kind,
  share: shareOf(subject, 'agent', id),
});

const timerOf = (id: string, { foldAt }: Chain): RowDeadline => ({ at: foldAt, key: timerPrefix + id, kind: 'timer' });

/** Replaces the chain `before`, and moves its deadline. A chain without weight is deleted. */
export function putChain(id: string, before: Chain | undefined, chain: Chain, context: RowContext): void {
  const isEmpty = chain.weight === 0;
  if (isEmpty) context.rows.delete(chains, [id]);
  else context.rows.put(chains, [id], chain, payerOf(id, chain));
  if (!isEmpty && before?.foldAt === chain.foldAt) return;
  if (before !== undefined) context.unschedule(timerOf(id, before));
  if (!isEmpty) context.schedule(timerOf(id, chain), payerOf(id, chain));
}

export const patchesUpTo = (rows: RowReader, id: string, savedAt: number) => [
  ...rows.range(patches, [id]).filter(([[, at]]) => at <= savedAt),
];

/** Deletes the patches that a new base includes. Those that stay were written during its fold. */
export function dropPatches(id: string, savedAt: number, context: RowContext): void {
  const chain = context.rows.get(chains, [id]) as Chain;
  let { weight } = chain;
  for (const [key, patch] of patchesUpTo(context.rows, id, savedAt)) {
    context.rows.delete(patches, key);
    weight -= weightOf(patch);
  }
  putChain(id, chain, { ...chain, weight, foldAt: context.time + foldAfterMs, offers: undefined }, context);
}

/** Asks all validators for a fold, because a reader waits for it. */
export function demandFold(id: string, { rows, emit }: RowContext): void {
  const chain = rows.get(chains, [id]);
  if (chain !== undefined) emit(foldTopic, [id, chain.savedAt]);
}

export const isFoldTimer = ({ kind, key }: RowDeadline): boolean =>
  kind === 'timer' && String(key).startsWith(timerPrefix);

/** Asks one validator at first, so that they share the work, and later all of them. */
export function onFoldTimer({ key }: RowDeadline, context: RowContext): void {
  const { rows, validators, time } = context;
  const id = String(key).slice(timerPrefix.length);
  const chain = rows.get(chains, [id]) as Chain;
  const asked = chain.offers === undefined ? validators[chain.foldAt % validators.length] : undefined;
  context.emit(foldTopic, [id, chain.savedAt, asked]);
  putChain(id, undefined, { ...chain, foldAt: time + askAgainMs, offers: chain.offers ?? [] }, context);
}

/** Returns the next agents that have patches, each with its last save. */
export function pageOfChains(rows: RowReader, after: string | undefined, most: number) {
  const found = rows.range(chains, [], { after: after === undefined ? undefined : [after] }).take(most);
  return [...found.map(([[id], { savedAt }]) => [id, savedAt] as const)];
}
