/**
 * How to tell that a validator has forgotten votes. Pure.
 *
 * Intuition: a log that has lost its end, or was put back from a copy, looks like a sound log. Only a record outside it
 * can tell. So a validator's *history* lists its starts, each with the position at which it found its log, and its peers
 * keep copies. A history that lacks a start which a peer remembers, or that starts again behind a vote which a peer has
 * seen, belongs to a validator that has forgotten.
 *
 * Invariants:
 * - A start is on disk before any peer hears of it, and a vote is in the log before a history names it. So a validator
 *   with a sound disk never contradicts a copy of its history.
 * - A validator that has forgotten votes only in epochs that began after it found out. Votes belong to one epoch, so it
 *   cannot contradict itself there.
 *
 * Sources: Alagappan et al., "Protocol-Aware Recovery" (FAST '18), in which a replica with a faulty log abstains; and the
 * crash vectors of Michael et al., "Recovering Shared Objects Without Stable Storage" (DISC '17).
 */
import { bool, list, record, uint, type ValueOf } from '../../base/encoding/byte-fields.ts';
import type { LogRecord } from './effects.ts';
import { nodeId } from './group.ts';
import type { Message } from './messages.ts';

/** How far a log reaches: its epoch, and the highest view and sequence in that. Compaction does not lower it. */
export const position = record({ epoch: uint, view: uint, seq: uint });
export type Position = ValueOf<typeof position>;

export const origin: Position = { epoch: 0, view: 0, seq: 0 };

/** Returns true if `one` has a vote that `other` lacks. */
export const isBeyond = (one: Position, other: Position): boolean =>
  one.epoch === other.epoch ? one.view > other.view || one.seq > other.seq : one.epoch > other.epoch;

/** Returns `known` itself if `next` adds nothing. */
export function furthest(known: Position, next: Position): Position {
  if (!isBeyond(next, known)) return known;
  if (next.epoch > known.epoch) return next;
  return { epoch: known.epoch, view: Math.max(known.view, next.view), seq: Math.max(known.seq, next.seq) };
}

export const positionOf = ({ kind, epoch, view, seq }: LogRecord): Position => ({
  epoch,
  view: kind === 'executed' ? 0 : view,
  seq,
});

/** Returns what a message shows to be in the log of its sender. A client's status shows nothing, and has executed nothing. */
export function voteIn(message: Message): Position | undefined {
  if (message.type === 'commit') return { epoch: message.epoch, view: message.view, seq: message.seq };
  if (message.type !== 'status' || message.executed === 0) return undefined;
  return { epoch: message.epoch, view: message.view, seq: message.executed };
}

export const endOfLog = (records: readonly LogRecord[]): Position => records.map(positionOf).reduce(furthest, origin);

const start = record({
  /** The date in the high bits, and random low bits. */
  id: uint,
  /** Where the log ended. */
  from: position,
  /** True if the validator has forgotten votes, and does not know yet from which epoch on it may vote. */
  abstains: bool,
  /** The first epoch in which it votes. */
  firstEpoch: uint,
  /** True if it knew of no other validator, and so asked none. */
  isAlone: bool,
});
export type Start = ValueOf<typeof start>;

/** A peer that has missed more starts of a validator cannot check that one's history. */
const maxStarts = 32;

export const history = record({
  node: nodeId,
  /** Oldest first. */
  starts: list(maxStarts, start),
  /** The highest vote that is known of the last start. */
  reached: position,
});
export type History = ValueOf<typeof history>;

export const withStart = ({ node, starts }: History, next: Start): History => ({
  node,
  starts: [...starts, next].slice(-maxStarts),
  reached: next.from,
});

export const lastIdOf = ({ starts }: History): number => starts.at(-1)?.id ?? 0;

/** Returns true if the last start knew of no other validator, and has voted in the epoch in which it began. */
export function hasDecidedAlone({ starts, reached }: History): boolean {
  const last = starts.at(-1);
  return last?.isAlone === true && reached.epoch === last.from.epoch && isBeyond(reached, last.from);
}

/** Returns true for a copy that the known history has replaced. Where two have parted, only their dates can tell. */
export const isSuperseded = (copy: History, known: History): boolean =>
  lastIdOf(copy) < lastIdOf(known) && !copy.starts.some(({ id }) => id === lastIdOf(known));

export type Comparison =
  /** The told history is the known one, or an earlier part of it. */
  | { readonly kind: 'known' }
  /** It adds starts or votes. If the validator has forgotten, it abstained at once. */
  | { readonly kind: 'continues' }
  /** The validator has forgotten, and has not voted since. */
  | { readonly kind: 'behind' }
  /** It has forgotten, and has voted since, beginning in this start. `abstained` is true if it has found out by now. */
  | { readonly kind: 'forked'; readonly start: Start; readonly abstained: boolean };

/** Compares what is told of a validator with what was known of it. */
export function compare(known: History, told: History): Comparison {
  const [ours, theirs] = [known.starts.at(-1), told.starts.at(-1)];
  if (theirs === undefined) return { kind: 'known' };
  if (ours === undefined) return { kind: 'continues' };
  if (ours.id === theirs.id) return { kind: isBeyond(told.reached, known.reached) ? 'continues' : 'known' };
  const shared = told.starts.findLastIndex((one) => known.starts.some(({ id }) => id === one.id));
  const later = told.starts.slice(shared + 1);
  const [next] = later;
  if (next === undefined) return { kind: 'known' };
  const isTooOld = shared < 0 && later.length === maxStarts;
  const hasAll = told.starts[shared]?.id === ours.id && !isBeyond(known.reached, next.from);
  // A log of a later epoch needs none of the known votes. An only validator that was restored has no other history.
  if (isTooOld || hasAll || next.from.epoch > known.reached.epoch) return { kind: 'continues' };
  const noticed = later.findIndex(({ abstains }) => abstains);
  const unaware = noticed < 0 ? later : later.slice(0, noticed);
  const voted = unaware.find(({ from }, index) => isBeyond(later[index + 1]?.from ?? told.reached, from));
  if (voted !== undefined) return { kind: 'forked', start: voted, abstained: noticed >= 0 };
  return { kind: noticed < 0 ? 'behind' : 'continues' };
}
