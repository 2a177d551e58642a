/** A validator tells its group how much it can store: what its options say, or else what its disk and memory allow. */

import { isQuorateError } from '../../../base/errors.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { parseReply, unwrap } from '../client/answers.ts';
import { leastQuotaBytes, mostQuotaBytes, reserveShare, spareShare } from '../machine/quota.ts';
import { usageSchema } from '../machine/storage-reducer.ts';
import type { Store } from '../store.ts';

/** How many bytes of files or memory a counted byte may take: pages are half full at worst. */
export const overhead = 2;
/** How often a validator looks at its disk, in milliseconds. */
const lookMs = 30_000;
/** With cold values, the quota has to keep ahead of the writers. */
const coldLookMs = 5_000;
/** The least change of the quota that is worth a command. */
const worthDeclaring = 0.05;
/** A disk with less free space counts as full. */
const fullBytes = 1 << 20;

/** What limits a validator. Either may be `Infinity`. */
export interface Room {
  readonly freeDiskBytes: number;
  /** The memory of the machine, if the validator keeps its state there. */
  readonly memoryBytes: number;
}

/** Returns the quota with which open work can still use its reserve: of the disk, or of about a third of the memory. */
export function quotaFor({ freeDiskBytes, memoryBytes }: Room, usedBytes = 0): number {
  const bytes = Math.min((usedBytes + freeDiskBytes / overhead) / reserveShare, memoryBytes / 8);
  return Math.floor(Math.min(Math.max(bytes, leastQuotaBytes), mostQuotaBytes));
}

/**
 * Returns what cold values add to the quota of the rest. Warnings and early forgetting begin at shares of the whole
 * quota, so it is more than their size, until the rest has reached such a share by itself.
 */
const quotaOfCold = (coldBytes: number, warmBytes: number, warmQuota: number): number =>
  Math.ceil(warmBytes < warmQuota * spareShare ? coldBytes / spareShare : coldBytes);

export interface QuotaSource {
  /** The size of the values that are only in the archive. */
  readonly coldBytes?: () => number | undefined;
  /** The quota in the options. */
  readonly chosenBytes: number | undefined;
  /** Resolves with undefined while the room is unknown. */
  readonly room: () => Promise<Room | undefined>;
  /** True while a full disk keeps the validator from running. A user's disk quota shows only in this way. */
  readonly hasRunOut: () => boolean;
  readonly f: number;
}

const noRoom: Room = { freeDiskBytes: 0, memoryBytes: Number.POSITIVE_INFINITY };

/** Declares the quota, and again when the room has changed, until `signal` aborts. */
export async function declareQuota(store: Store, source: QuotaSource, signal: AbortSignal): Promise<void> {
  const { client, clock } = store;
  const { chosenBytes, f } = source;
  const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
  let [usedBytes, last] = [0, { bytes: 0, isFull: false }];
  const readUsage = async (): Promise<void> => {
    const answer = await client.retry((within) => client.query({ kind: 'storage.usage' }, within), persistence);
    usedBytes = parseReply(usageSchema, unwrap(answer)).bytes;
  };
  const cold = (): number => (chosenBytes === undefined && source.coldBytes?.()) || 0;
  let added = 0;
  const look = async (): Promise<void> => {
    const room = source.hasRunOut() ? noRoom : await source.room();
    // The free space no longer shows how much is stored.
    if (cold() > 0) await readUsage();
    const quota = (): number | undefined => {
      if (chosenBytes !== undefined || room === undefined) return chosenBytes;
      const warmBytes = Math.max(0, usedBytes - cold());
      const bytes = quotaFor(room, warmBytes);
      added = quotaOfCold(cold(), warmBytes, bytes);
      return Math.min(bytes + added, mostQuotaBytes);
    };
    const guess = quota();
    if (guess === undefined) return;
    const isFull = room !== undefined && room.freeDiskBytes < fullBytes;
    // The first read waits until the group has a quota.
    if (last.bytes === 0) await readUsage();
    if (isFull === last.isFull && Math.abs(guess - last.bytes) < (last.bytes - added) * worthDeclaring) return;
    if (chosenBytes === undefined && last.bytes > 0) await readUsage();
    last = { bytes: quota() ?? guess, isFull };
    const disk = { isMeasured: chosenBytes === undefined, isFull, f };
    unwrap(await client.repeat({ kind: 'storage.quota', bytes: last.bytes, room: disk }, persistence));
  };
  try {
    for (; ; await pause(clock, cold() > 0 ? coldLookMs : lookMs, signal)) await look();
  } catch (error) {
    // These are expected: the mesh has stopped, or this node is no longer a validator.
    const isOver = signal.aborted || isQuorateError(error, 'STOPPED') || isQuorateError(error, 'NOT_PERMITTED');
    if (!isOver) store.onError(error, 'declaring the quota');
  }
}
