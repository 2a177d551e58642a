/** What health says about the storage of the validators. None of it makes a node unready: open work must finish. */

import { byteSize, duration, inDays } from '../../base/reporting/figures.ts';
import { type Finding, fail, warn } from '../../base/reporting/finding.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { asWord } from '../../base/terms.ts';
import { keysShare, reserveShare, spareShare } from '../../protocols/store/machine/quota.ts';
import { overhead } from '../../protocols/store/quota/quota-declaration.ts';
import type { StorageUsage, StorageUser } from '../../protocols/store/quota/usage.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { ofArchive } from './archive.ts';

type NameOf = (node: string) => string;

/** How long forgotten work is reported, and how often a finding is logged, in milliseconds. */
const hourMs = 3_600_000;
/** How long damage is reported, also if it was repaired. */
const dayMs = 24 * hourMs;
const maxNamed = 3;
/** A sound disk syncs within tens of milliseconds, even one that spins. */
const slowSyncMs = 250;
/** Room for a few of the largest values. */
const fewValuesBytes = 256 << 20;

const raise = 'give every validator a larger disk, or a larger coordination.quotaBytes (--quota)';
const howToFree: Readonly<Record<StorageUser['kind'], (name: string) => string>> = {
  queue: (name) => `Let tasks finish, or cancel those that are not needed ('quorate tasks list ${name}' shows them)`,
  workflow: (name) =>
    `Let runs end, and delete their history: quorate workflows delete --workflow ${name} --ended --keep-keys`,
  map: (name) => `Delete entries: quorate map delete ${name} KEY`,
  agents: () =>
    "Give kinds deleteAfterIdleMs, or delete states that are no longer needed ('quorate agents saved' lists them): quorate agents delete ID",
  schedules: () => 'Delete schedules that are no longer needed: quorate schedules delete NAME',
  streams: (name) => `Give streams a shorter keepMs, or delete some ('quorate streams ${name}' lists them)`,
  documents: () => 'Delete documents that are no longer needed, with mesh.documents.delete or with their agents',
  proposals: () => 'Wait for the votes to end, and propose with a shorter deadlineMs',
  barrier: () => 'Use barriers again instead of creating new ones: each is kept until it is unused for an hour',
  locks: () => "Release locks and claims that are no longer needed ('quorate lock list' shows them)",
  counters: () => "Delete counters ('quorate export --only counters' lists them): quorate counters delete NAME",
  sequences: () => 'Stop creating sequences, which cannot be deleted: let many uses share one, or use counters',
  channels: () =>
    "Bring back the homes for which messages wait ('quorate channels' shows them), or delay fewer messages",
  limit: () => 'Check that callers cannot invent keys for that limit: each key is kept until its period ends',
  uploads: () => 'Wait for the uploads to finish or expire',
};

const named = (nodes: readonly string[], nameOf: NameOf): string => nodes.map(nameOf).sort().join(', ');

/** These are not counted by name. */
const unnamedKinds = ['uploads', 'schedules', 'proposals', 'locks', 'counters', 'sequences', 'channels'];

function describeUser({ kind, name, bytes }: StorageUser): string {
  return `${unnamedKinds.includes(kind) ? kind : `${kind} '${nameOfWorkflow(name)}'`} (${byteSize(bytes)})`;
}

/** Yields the findings about the quota. `now` is the time on the wall clock. Pure. */
function* ofUsage(usage: StorageUsage, now: number, nameOf: NameOf): Generator<Finding> {
  const { usedBytes, quotaBytes, level, fullInDays, largest, nodes, forgotten, forgottenAt, limitedBy = [] } = usage;
  if (level !== 'ok' || usage.isFullSoon) {
    const used = `${byteSize(usedBytes)} of ${byteSize(quotaBytes)} (${Math.round((100 * usedBytes) / quotaBytes)} %)`;
    const writers = nodes.slice(0, maxNamed).map(({ node, bytes }) => `${nameOf(node)} (${byteSize(bytes)})`);
    const [first] = largest;
    const users = first === undefined ? '' : `; most by ${largest.slice(0, maxNamed).map(describeUser).join(', ')}`;
    const limit = limitedBy.length === 0 ? '' : `; the quota follows the free space of ${named(limitedBy, nameOf)}`;
    const facts = `${used} are in use${limit}${users}${writers.length === 0 ? '' : `; stored by ${writers.join(', ')}`}`;
    const advice = `${first === undefined ? 'Delete what is not needed' : howToFree[first.kind](asWord(first.name))}. Or ${raise}.`;
    const refused =
      usedBytes >= quotaBytes * reserveShare * 0.99 ? 'even open work cannot save' : 'new work is refused';
    const forecast = fullInDays === undefined ? '' : `at this rate, the storage is full ${inDays(fullInDays)}`;
    if (level === 'full') yield fail('storage', `the storage is full, and ${refused}: ${facts}`, advice);
    else if (level === 'ok') yield warn('growth', `${forecast}: ${facts}`, advice);
    else yield warn('storage', `the storage is nearly full: ${facts}${forecast && `; ${forecast}`}`, advice);
  }
  if (forgottenAt !== undefined && now - forgottenAt < hourMs) {
    const found = `ended tasks, runs and votes are forgotten early to make room: ${forgotten.toLocaleString('en-US')} so far, the last ${duration(Math.max(0, now - forgottenAt))} ago`;
    const advice = `This happens above ${100 * spareShare} % of the quota, first to those without an idempotency key. Set the retention of their queue, workflow or kind, or ${raise}.`;
    yield warn('retention', found, advice);
  }
  yield* ofKeys(usage, now);
}

function* ofKeys({ keysAtRisk, keyForgottenAt }: StorageUsage, now: number): Generator<Finding> {
  const advice = `A repeat of such a run is refused, and does not get its result. Set keepMs on the kinds and workflows that need less time or must keep theirs, or ${raise}.`;
  if (keyForgottenAt !== undefined && now - keyForgottenAt < dayMs) {
    const ago = duration(Math.max(0, now - keyForgottenAt));
    yield warn(
      'idempotency',
      `runs with an idempotency key are deleted early to make room, the last ${ago} ago`,
      advice,
    );
  } else if (keysAtRisk) {
    const found = `the oldest runs with an idempotency key will be deleted early once ${100 * keysShare} % of the quota is in use`;
    yield warn('idempotency', found, advice);
  }
}

/** Yields the findings about one group's storage, and about the copy of the validator here. Pure. */
export function* ofStorage(status: OrderingStatus, now: number, nameOf: NameOf): Generator<Finding> {
  const { storage, notUpgraded = [], validators } = status;
  if (storage !== undefined) yield* ofUsage(storage, now, nameOf);
  const old = notUpgraded.filter((id) => validators.includes(id)).map(nameOf);
  const those = `the upgrade of these validators: ${old.sort().join(', ')}`;
  if (old.length > 0 && storage === undefined) {
    yield fail('upgrade', `all commands wait for ${those}`, 'Upgrade and start them, or remove those that are gone.');
  } else if (old.length > 0 && old.length < validators.length) {
    // While all of them lag, nothing is half done.
    const advice = 'Upgrade and start them, one at a time. Until then, the former rules and limits apply.';
    yield warn('upgrade', `what is new in this release waits for ${those}`, advice);
  }
  const full = storage?.fullDisks?.filter((id) => validators.includes(id)) ?? [];
  if (full.length > 0) {
    const advice = `Free some disk space on ${named(full, nameOf)}, or replace the validator. The others decide while they are a quorum, but tolerate fewer failures.`;
    yield warn('disks', `these validators have reported a full disk: ${named(full, nameOf)}`, advice);
  }
  yield* ofOwnCopy(status, now);
  yield* ofArchive(status, nameOf);
}

function* ofOwnCopy(
  { missingValues = 0, lostValues = 0, strandedValues = 0, damagedAt, syncMs = 0 }: OrderingStatus,
  now: number,
): Generator<Finding> {
  if (strandedValues > 0) {
    const found = `large values are only in an archive that the validator here was started without: ${strandedValues.toLocaleString('en-US')}`;
    yield fail('values', found, 'Reading those values fails. Set archive (--archive) again.');
  } else if (lostValues > 0) {
    const found = `large values, or chunks of them, are damaged or missing here, and no running validator has them: ${lostValues.toLocaleString('en-US')}`;
    const advice =
      "Reading those values fails. Start the validators that are down. If the mesh had an archive, they may be there: set archive (--archive) again. Otherwise write the values again, delete what holds them, or go back to a backup with 'quorate recover'.";
    yield fail('values', found, advice);
  } else if (missingValues > 0) {
    const found = `the validator here lacks large values that the others have stored: ${missingValues.toLocaleString('en-US')}`;
    const advice = 'It fetches them by itself. Stop no other validator until then. If this lasts, check its network.';
    yield warn('values', found, advice);
  }
  if (syncMs > slowSyncMs) {
    const found = `the disk of the validator here is slow: a write to its log takes ${duration(syncMs)}`;
    const advice =
      'Whenever a quorum needs this validator, every write waits for that disk. Stop what else keeps it busy, or move the data directory to a faster one.';
    yield warn('syncs', found, advice);
  }
  if (damagedAt !== undefined && now - damagedAt < dayMs) {
    const found = `the validator here found damage in its files ${duration(Math.max(0, now - damagedAt))} ago`;
    yield warn('damage', found, 'It repairs that from the other validators, where they have a copy. Check the disk.');
  }
}

/** Returns the free space below which the disk of a validator is nearly full, if it fills before the quota does. */
export function wantedDiskBytes({ storage, replica, coldBytes = 0 }: OrderingStatus): number {
  if (storage === undefined || replica === undefined) return 0;
  const { usedBytes, quotaBytes } = storage;
  return Math.min(overhead * (quotaBytes - usedBytes), Math.max(fewValuesBytes, (usedBytes - coldBytes) / 4));
}

/** Returns a function that logs the findings about a usage, for programs that never look at their health. */
export function usageLogger(logger: Logger, clock: Clock, nameOf: NameOf): (usage: StorageUsage) => void {
  const loggedAt = new Map<string, number>();
  return (usage) => {
    for (const { check, level, found, advice } of ofUsage(usage, clock.wallNow(), nameOf)) {
      if (clock.now() - (loggedAt.get(check + level) ?? Number.NEGATIVE_INFINITY) < hourMs) continue;
      loggedAt.set(check + level, clock.now());
      logger.warn(`${found.charAt(0).toUpperCase()}${found.slice(1)}. ${advice}`);
    }
  };
}
