/** Writes the rows of a hub, with the indexes, counts and events that go with them. */

import { type Answer, done, type RowContext, type RowReader } from '../../../protocols/store/declare.ts';
import { linksTopic } from './commands.ts';
import { enlist } from './crews.ts';
import {
  type Applicant,
  applicants,
  applicantsByKey,
  blankSummary,
  enrolmentKeys,
  grantUsers,
  type KeyRow,
  type Summary,
  summaryRow,
} from './enrolment/rows.ts';
import { bannedPeers, changes, payer, type Site, sites } from './rows.ts';
import { linkRules } from './rules.ts';

export function saveSite(name: string, site: Partial<Site>, context: RowContext): Answer {
  const { rows } = context;
  const { grantName: formerGrant, crew: formerCrew } = rows.get(sites, [name]) ?? {};
  if (formerGrant !== site.grantName) {
    if (formerGrant !== undefined) rows.delete(grantUsers, [formerGrant, 'site', name]);
    if (site.grantName !== undefined) rows.put(grantUsers, [site.grantName, 'site', name], true, payer);
  }
  const changesRoster = enlist(name, formerCrew, site, context);
  const change = context.nextToken();
  if (site.change !== undefined) rows.delete(changes, [site.change]);
  rows.put(changes, [change], name, payer);
  rows.put(sites, [name], { ...site, change, ...(changesRoster && { rosterChange: change }) }, payer);
  context.emit(linksTopic, true);
  return done();
}

/** A banned site loses its device at once: lifting the ban for the new one must not let a stolen one back in. */
export const saveInvited = (name: string, site: Partial<Site>, context: RowContext): Answer =>
  saveSite(name, context.rows.has(bannedPeers, [name]) ? withoutDevice(site, context) : site, context);

/** The new `serial` outdates the vouchers of all former devices. */
export const withoutDevice = (site: Partial<Site>, context: RowContext): Partial<Site> => ({
  ...site,
  device: undefined,
  formerKey: site.device?.key ?? site.formerKey,
  ...(context.follows(linkRules.enrolment) && { serial: site.invitation?.serial ?? context.nextToken() }),
});

export function withGrant(
  site: Partial<Site> | undefined,
  { grant, grantName }: Pick<Site, 'grant' | 'grantName'>,
): Partial<Site> {
  const { grantName: _, ...rest } = site ?? {};
  return { ...rest, grant, ...(grantName !== undefined && { grantName }) };
}

export function withCrew({ crew: _, ...site }: Partial<Site>, crew: string | undefined): Partial<Site> {
  return crew === undefined ? site : { ...site, crew };
}

export const summaryOf = (rows: RowReader): Summary => rows.get(summaryRow, []) ?? blankSummary;

export function saveSummary(changed: Partial<Summary>, context: RowContext): Answer {
  const { rows } = context;
  rows.put(summaryRow, [], { ...summaryOf(rows), ...changed, change: context.nextToken() }, payer);
  context.emit(linksTopic, true);
  return done();
}

export function addApplicant(name: string, applicant: Applicant, context: RowContext): void {
  dropApplicant(name, context);
  context.rows.put(applicants, [name], applicant, payer);
  countApplicant(name, applicant, 1, context);
}

export function dropApplicant(name: string, context: RowContext): void {
  const applicant = context.rows.get(applicants, [name]);
  if (applicant === undefined) return;
  context.rows.delete(applicants, [name]);
  countApplicant(name, applicant, -1, context);
}

function countApplicant(name: string, { enrolmentKey, serial }: Applicant, by: 1 | -1, context: RowContext): void {
  const { rows } = context;
  saveSummary({ pending: summaryOf(rows).pending + by }, context);
  if (serial !== undefined || enrolmentKey === undefined) return;
  const key = rows.get(enrolmentKeys, [enrolmentKey]) as KeyRow;
  rows.put(enrolmentKeys, [enrolmentKey], { ...key, pending: key.pending + by }, payer);
  if (by > 0) rows.put(applicantsByKey, [enrolmentKey, name], true, payer);
  else rows.delete(applicantsByKey, [enrolmentKey, name]);
}
