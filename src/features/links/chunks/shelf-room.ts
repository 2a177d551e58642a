/**
 * Chooses the partial value that leaves the disk to make room for another. Pure.
 *
 * Intuition. If the oldest value gave way, a crowd of sites that come in turn would evict each other, and none would
 * finish. So a value that is its peer's only one yields to more progress, unless it has been left for a week.
 */
import { sizeOf } from './outline.ts';

/**
 * Disk space for the values that have partly arrived over a node's links, and at most a tenth of what is free. One link
 * gets half of that, and at most 160 MiB. What finds no room is kept in memory, or sent anew.
 * @limit Links
 */
const maxShelfBytes = 2 ** 30;
const shareOfFreeSpace = 0.1;
/** Room for two of the largest values. */
const maxBytesPerPeer = 160 * 2 ** 20;
/** A value that was used this recently stays. Otherwise two that arrive together could replace each other without end. */
const busyMs = 60_000;
const neglectedMs = 7 * 86_400_000;

export interface Shelved {
  readonly peer: string;
  readonly bytes: number;
  /** On the wall clock. */
  readonly usedAt: number;
}

export interface Room {
  readonly total: number;
  readonly perPeer: number;
}

/** `usableBytes` are those that are free, and those that the values take now. */
export function roomWithin(usableBytes: number): Room {
  const total = Math.min(maxShelfBytes, usableBytes * shareOfFreeSpace);
  return { total, perPeer: Math.min(maxBytesPerPeer, total / 2) };
}

/** Returns the value that yields to `growing`, which has the size that it asks for. Undefined if none does. */
export function victimAmong<T extends Shelved>(others: readonly T[], growing: Shelved, room: Room): T | undefined {
  const ageOf = ({ usedAt }: Shelved): number => Math.abs(growing.usedAt - usedAt);
  const oldestFirst = others.toSorted((one, other) => ageOf(other) - ageOf(one));
  const byPeer = Map.groupBy(oldestFirst, ({ peer }) => peer);
  const isIdle = (value: T): boolean => ageOf(value) >= busyMs;
  const own = byPeer.get(growing.peer) ?? [];
  if (sizeOf(own) + growing.bytes > room.perPeer) return own.find(isIdle);

  const neglected = oldestFirst.find((value) => ageOf(value) >= neglectedMs);
  if (neglected !== undefined) return neglected;
  const surplus = [...byPeer.values()]
    .toSorted((one, other) => sizeOf(other) - sizeOf(one))
    .flatMap((values) => (values === own ? values : values.slice(0, -1)));
  const behind = oldestFirst.filter(({ bytes }) => bytes < growing.bytes).sort((one, other) => one.bytes - other.bytes);
  return [...surplus, ...behind].find(isIdle);
}
