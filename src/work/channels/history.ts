/**
 * Finds a receiver's cursor in the sender's history, after either side may have gone back in time. Pure.
 *
 * A digest proves that the receiver has the sender's rows up to the cursor. Without that proof, the cursor is from a
 * history that the sender has forgotten, and epochs tell where the two parted, as the leader epochs of Kafka do. A
 * group that runs from an old disk image does not know it, and so begins no epoch. All its unacknowledged rows are
 * therefore sent: the journal recognises a repeat, but nothing would make up for a skipped message.
 */
import type { Mark } from './commands.ts';
import type { Epoch, Head, Place } from './rows.ts';

/** The cursor of a receiver that has taken nothing. */
export const beginning: Mark = { epoch: 0, number: 0, date: 0, digest: '' };

/** Each restore adds an epoch. A cursor from before the oldest one counts as forgotten. */
const maxEpochs = 32;

export const isSameRow = (one: Mark, other: Mark): boolean => one.digest === other.digest && one.epoch === other.epoch;

/** No batch follows a cursor with refusals until the sender has seen them, so a lost reply cannot hide them. */
export const isSameMark = (one: Mark, other: Mark): boolean =>
  isSameRow(one, other) && String(one.refused) === String(other.refused);

export const epochOf = ({ epochs }: Head, number: number): number =>
  epochs.findLast(({ after }) => after < number)?.id ?? beginning.epoch;

/** Returns the epochs with a new one behind a place. Its id is above all others, and at least `least`. */
export function withEpoch(epochs: readonly Epoch[], { number, date }: Place, least: number): Epoch[] {
  const id = Math.max(Math.floor(least), (epochs.at(-1)?.id ?? beginning.epoch) + 1);
  return [...epochs.filter(({ after }) => after <= number), { id, after: number, date }].slice(-maxEpochs);
}

export interface Location {
  /** The last of the sender's rows that the receiver is known to have. */
  readonly shared: number;
  /** The receiver also has rows that the sender has forgotten. */
  readonly isForked: boolean;
}

/** `own` is the sender's place with the cursor's number, if it keeps that. */
export function locate(head: Head, cursor: Mark, own: Place | undefined): Location {
  const { epochs, acknowledged, base, start = 0 } = head;
  const hasOwnEpoch = epochOf(head, cursor.number) === cursor.epoch;
  const hasOwnRows = cursor.number < base.number ? hasOwnEpoch : own?.digest === cursor.digest;
  if (hasOwnRows) return { shared: Math.max(cursor.number, start), isForked: !hasOwnEpoch };

  const next = epochs.find(({ id }) => id > cursor.epoch);
  if (next === undefined) return { shared: acknowledged, isForked: true };
  // A row that is younger than the cursor was written on an old disk image, before the restore that ended its epoch.
  const hasWholeEpoch =
    epochs.some(({ id }) => id === cursor.epoch) && cursor.number > next.after && cursor.date >= next.date;
  return { shared: hasWholeEpoch ? next.after : Math.min(acknowledged, next.after), isForked: true };
}
