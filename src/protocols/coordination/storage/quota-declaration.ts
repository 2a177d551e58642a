/** A validator tells its group how much it can store: what its options say, or else what its disk and memory allow. */
import { isQuorateError } from '../../../base/errors.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { accepted, understood } from '../client/answers.ts';
import type { CoordinationTools } from '../client/tools.ts';
import { leastQuotaBytes, mostQuotaBytes, reserveShare } from '../machine/quota.ts';
import { usageSchema } from '../machine/storage-reducer.ts';
import { formatMachine } from '../primitives/state-machines/format-machine.ts';
import { topicOf } from '../primitives/state-machines/reducer.ts';

/** How many bytes of files or memory a counted byte may take: pages are half full at worst. */
export const overhead = 2;
/** How often a validator looks at its disk, in milliseconds. */
const lookMs = 30_000;
/** The least change of the quota that is worth a command. */
const worthDeclaring = 0.05;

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

/** A fixed quota, or a function that measures the room. It resolves with undefined while that is unknown. */
export type QuotaSource = number | (() => Promise<Room | undefined>);

/** Declares the quota once the group has one, and again when the room has changed, until `signal` aborts. */
export async function declareQuota(tools: CoordinationTools, source: QuotaSource, signal: AbortSignal): Promise<void> {
  const { client, clock } = tools;
  const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, isPatient: true };
  const declare = async (bytes: number): Promise<unknown> =>
    accepted(await client.repeat({ kind: 'storage.quota', bytes }, persistence));
  try {
    await client.until({
      topic: topicOf(formatMachine.name),
      read: async (over) => (await client.isUpgraded({ signal: over })) || undefined,
      everyMs: 10 * lookMs,
      signal,
    });
    if (typeof source === 'number') return void (await declare(source));
    for (let declared = 0, usedBytes = 0; ; await pause(clock, lookMs, signal)) {
      const room = await source();
      if (room === undefined || Math.abs(quotaFor(room, usedBytes) - declared) < declared * worthDeclaring) continue;
      const answer = await client.retry((within) => client.query({ kind: 'storage.usage' }, within), persistence);
      usedBytes = understood(usageSchema, accepted(answer)).bytes;
      declared = quotaFor(room, usedBytes);
      await declare(declared);
    }
  } catch (error) {
    // These are expected: the mesh has stopped, or this node is no longer a validator.
    const isOver = signal.aborted || isQuorateError(error, 'STOPPED') || isQuorateError(error, 'NOT_PERMITTED');
    if (!isOver) tools.onError(error, 'declaring the quota');
  }
}
