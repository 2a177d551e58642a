/**
 * Decides about a device that has no invitation, but an enrolment key or a *voucher*: the hub's signed word that it once
 * admitted this device. Pure. The node that has the connection asks first, so that a refusal costs no command.
 *
 * Invariants:
 * - Only an operator gives away a name that is or was in use.
 * - A name has one pending device. Only a later voucher displaces it, so a key cannot be used to pass for a lost site.
 * - A key from before a restore admits nobody by itself, since it may have been revoked or used up after the backup.
 */
import type { RowReader } from '../../../../protocols/store/declare.ts';
import { isChoosable, type Voucher } from '../../wire/shapes.ts';
import { stateOfInvitation, type Verdict } from '../admission.ts';
import type { Application, Conflict } from '../commands.ts';
import { isFull } from '../crews.ts';
import { bannedPeers, hubRow, type Site, sites } from '../rows.ts';
import { summaryOf } from '../saving.ts';
import {
  type Applicant,
  applicants,
  enrolmentKeys,
  type KeyRow,
  keysByDigest,
  maxPendingPerKey,
  rejected,
} from './rows.ts';

type Decision = {
  readonly verdict: Verdict;
  /** Set if the device is to be invited or listed now. */
  readonly applicant?: Applicant;
};

export function decide(application: Application, rows: RowReader, date: number): Decision {
  const { name, key, voucher } = application;
  const site = rows.get(sites, [name]);
  const isOpen = stateOfInvitation({ hub: rows.get(hubRow, []), site }, date) === 'open';
  if (site?.device?.key === key || (isOpen && site?.invitation?.digest === key)) return { verdict: 'invited' };
  if (rows.has(rejected, [key])) return { verdict: 'rejected' };
  const waiting = rows.get(applicants, [name]);
  if (voucher !== undefined && voucher.serial > (site?.serial ?? -1))
    return byVoucher(application, voucher, waiting, date);
  return waiting?.key === key ? { verdict: 'pending' } : byKey(application, rows, date);
}

function byVoucher(
  { key, version }: Application,
  voucher: Omit<Voucher, 'signature'>,
  waiting: Applicant | undefined,
  since: number,
): Decision {
  if (voucher.serial <= (waiting?.serial ?? -1)) return { verdict: waiting?.key === key ? 'returning' : 'replaced' };
  return { verdict: 'returning', applicant: { key, version, since, ...voucher, hasData: false } };
}

function byKey({ name, key, version, digest, usedBy }: Application, rows: RowReader, date: number): Decision {
  const enrolmentKey = digest === undefined ? undefined : rows.get(keysByDigest, [digest]);
  if (enrolmentKey === undefined) return { verdict: 'unknown' };
  const terms = rows.get(enrolmentKeys, [enrolmentKey]) as KeyRow;
  const isNew = !hasGrant(rows.get(sites, [name]));
  if (terms.isRevoked) return { verdict: 'revoked' };
  if (terms.expiresAt <= date) return { verdict: 'expired' };
  if (!isChoosable(name, terms.prefix)) return { verdict: 'misnamed' };
  if (isNew && (terms.enrolled >= terms.maxSites || isFull(rows, terms.crew))) return { verdict: 'exhausted' };
  if (usedBy === 'home' || rows.has(applicants, [name])) return { verdict: 'taken' };

  const given = { enrolmentKey, grantName: terms.grantName, ...(terms.crew !== undefined && { crew: terms.crew }) };
  const applicant = { key, version, since: date, ...given, hasData: usedBy === 'data' };
  if (!needsApproval(terms, rows) && conflictOf(name, applicant, rows) === undefined)
    return { verdict: 'invited', applicant };
  return terms.pending < maxPendingPerKey ? { verdict: 'pending', applicant } : { verdict: 'crowded' };
}

export const hasGrant = (site: Site | undefined): boolean => site?.grant !== undefined;

/** Until a restore is confirmed, even a new key must not give away the name of a site that the hub has lost. */
export const needsApproval = ({ approval, restores }: KeyRow, rows: RowReader): boolean =>
  approval || restores !== rows.get(hubRow, [])?.restores || summaryOf(rows).isRestored;

/** Returns what a device would take over with its name. */
export function conflictOf(name: string, { key, serial, hasData }: Applicant, rows: RowReader): Conflict | undefined {
  const site = rows.get(sites, [name]);
  if (rows.has(bannedPeers, [name])) return 'banned';
  if (site === undefined) return hasData ? 'data' : undefined;
  if (site.device !== undefined) return 'site';
  if (site.invitation?.digest === key) return undefined;
  // A voucher is later than all that the backup had, but not than an invitation from after the restore.
  if (serial !== undefined && site.invitation?.restores !== rows.get(hubRow, [])?.restores) return undefined;
  return hasGrant(site) ? 'invited' : 'forgotten';
}
