/** What a hub knows of a site's health, and how it sorts the findings of many sites into a few troubles. */

import type { StorageSummary } from '../reporting/storage-summary.ts';
import { hubName } from './links.ts';
import type { MirrorAge } from './mirror-age.ts';

/**
 * What a site has last reported for all its devices. It has no ids and no texts of errors, so the hub keeps no user's
 * data in it. `links.diagnose` asks the site for those. Times are by the hub's clock, in milliseconds since 1970.
 */
export interface SiteReport {
  /** When it last changed. It holds while the site is online, and otherwise held at `lastSeenAt`. */
  readonly at: number;
  /** The options `release` of its devices, each once. */
  readonly releases: readonly string[];
  /**
   * The checks of `mesh.health()` that have a finding there, worst first, without `zone` or `home` in front. `devices`
   * means that a device does not answer, and `copies` that one disk holds everything. A finding comes and goes within
   * 30 s, but one that keeps returning stays for up to 15 minutes. `since` is when the hub learnt of it.
   */
  readonly findings: readonly { readonly check: string; readonly level: 'warn' | 'fail'; readonly since: number }[];
  /** That of the site's home. Sizes may be ten minutes old, and off by a tenth or a mebibyte. */
  readonly storage: StorageSummary | undefined;
  /** The age is 0 while an online site is under two minutes behind. Undefined if the site mirrors nothing. */
  readonly mirror: MirrorAge | undefined;
}

/** `unknown` is the trouble of a site that does not report. */
export const troubles = ['stuck', 'failed', 'channels', 'storage', 'mirror', 'copies', 'other', 'unknown'] as const;
export type SiteTrouble = (typeof troubles)[number];

const checksOf: Partial<Record<SiteTrouble, readonly string[]>> = {
  stuck: ['runs', 'halted', 'deadlocks', 'wakes', 'hosts', 'refusals', 'retries'],
  failed: ['messages', 'failures', 'tasks', 'alarms', 'bans'],
  channels: ['channels', 'losses', 'flood', 'senders', 'crew messages'],
  storage: ['storage', 'growth', 'retention', 'idempotency', 'disk', 'disks', 'damage', 'values'],
  mirror: ['mirror', 'trials'],
  copies: ['copies'],
};

/** A site whose devices are switched off in turn reports these last. They say nothing more than that it is offline. */
const checksOfClosing = ['margin', 'agreement', 'devices', 'stopping'];

export const troubleOf = (check: string): SiteTrouble =>
  troubles.find((trouble) => checksOf[trouble]?.includes(check)) ?? 'other';

export interface Reporting {
  readonly name: string;
  readonly state: string;
  readonly isNeighbour?: true | undefined;
  readonly report?: Pick<SiteReport, 'releases' | 'findings'> | undefined;
}

/** Returns the findings of a site's report that still need an operator. */
export const openFindingsOf = ({ state, report }: Reporting): SiteReport['findings'] =>
  report?.findings.filter(({ check }) => state === 'online' || !checksOfClosing.includes(check)) ?? [];

/** Returns none for a link from which no report is expected: a hub, a neighbour, or a site that is banned or has no device. */
export function troublesOf({ name, state, isNeighbour, report }: Reporting): SiteTrouble[] {
  if (name === hubName || isNeighbour || (state !== 'online' && state !== 'offline')) return [];
  if (report === undefined) return ['unknown'];
  const found = openFindingsOf({ name, state, report }).map(({ check }) => troubleOf(check));
  return troubles.filter((trouble) => found.includes(trouble));
}

export const reportsTrouble = (link: Reporting): boolean => link.report !== undefined && troublesOf(link).length > 0;
