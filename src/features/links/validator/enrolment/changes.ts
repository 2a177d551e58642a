/**
 * The commands of enrolment. A key is an invitation with many uses: each use, like each approval, makes an ordinary
 * invitation that only one device's key can redeem. `links.admit` does the rest.
 */

import { type Answer, done, type RowContext } from '../../../../protocols/store/declare.ts';
import { defineRefusals } from '../../../../protocols/store/store.ts';
import type { CommandOf } from '../commands.ts';
import { keysOfCrews, refuseCrew } from '../crews.ts';
import { emptyGrant, type Hub, hubRow, maxInvitationMs, payer, type Site, sites } from '../rows.ts';
import { addApplicant, dropApplicant, saveInvited, saveSummary, summaryOf, withCrew, withGrant } from '../saving.ts';
import {
  type Applicant,
  applicants,
  applicantsByKey,
  enrolmentKeys,
  grantUsers,
  type KeyRow,
  keysByDigest,
  maxNamedGrants,
  namedGrants,
  rejected,
} from './rows.ts';
import { conflictOf, decide, hasGrant } from './verdict.ts';

const reasons = [
  'no-grant',
  'many-grants',
  'grant-in-use',
  'grant-exists',
  'grant-lost',
  'key-exists',
  'no-key',
  'exhausted',
  'not-pending',
  'name-in-use',
] as const;
export type Reason = (typeof reasons)[number];
const { refused } = defineRefusals({ handled: reasons });

export function refuseUnknownGrant(name: string | undefined, { rows }: RowContext): Answer | undefined {
  return name === undefined || rows.has(namedGrants, [name])
    ? undefined
    : refused('NOT_FOUND', { reason: 'no-grant', name });
}

export function onDefine({ name, grant }: Omit<CommandOf<'define'>, 'kind'>, context: RowContext): Answer {
  const { rows } = context;
  const grants = summaryOf(rows).grants + (rows.has(namedGrants, [name]) ? 0 : 1);
  if (grants > maxNamedGrants) return refused('LIMIT_EXCEEDED', { reason: 'many-grants', limit: maxNamedGrants });
  rows.put(namedGrants, [name], grant, payer);
  return saveSummary({ grants, grantsChange: context.nextToken() }, context);
}

export function onUndefine({ name }: CommandOf<'undefine'>, context: RowContext): Answer {
  const { rows } = context;
  const [, sort, user] = rows.first(grantUsers, [name])?.[0] ?? [];
  if (user !== undefined) return refused('CONFLICT', { reason: 'grant-in-use', name, sort, user });
  if (!rows.delete(namedGrants, [name])) return done();
  return saveSummary({ grants: summaryOf(rows).grants - 1, grantsChange: context.nextToken() }, context);
}

export function onCreateKey(command: CommandOf<'createKey'>, context: RowContext): Answer {
  const { kind: _, name, digest, expiresInMs, grant, ...terms } = command;
  const { grantName, crew } = terms;
  const { rows, date } = context;
  const hub = rows.get(hubRow, []);
  if (hub === undefined) return refused('CONFLICT');
  if (rows.has(keysByDigest, [digest])) return done();
  if (rows.has(enrolmentKeys, [name])) return refused('ALREADY_EXISTS', { reason: 'key-exists', name });
  if (grant !== undefined && rows.has(namedGrants, [grantName]))
    return refused('ALREADY_EXISTS', { reason: 'grant-exists', name: grantName });
  const ofCrew = refuseCrew(rows, crew);
  if (ofCrew !== undefined) return ofCrew;
  const granted = grant ? onDefine({ name: grantName, grant }, context) : refuseUnknownGrant(grantName, context);
  if (granted?.ok === false) return granted;

  const unused = { isRevoked: false, enrolled: 0, pending: 0 };
  rows.put(
    enrolmentKeys,
    [name],
    { ...terms, ...unused, expiresAt: date + expiresInMs, restores: hub.restores },
    payer,
  );
  rows.put(keysByDigest, [digest], name, payer);
  rows.put(grantUsers, [grantName, 'key', name], true, payer);
  if (crew !== undefined) rows.put(keysOfCrews, [crew, name], true, payer);
  return done();
}

export function onRevoke({ name }: CommandOf<'revoke'>, context: RowContext): Answer {
  const { rows } = context;
  const key = rows.get(enrolmentKeys, [name]);
  if (key === undefined) return refused('NOT_FOUND', { reason: 'no-key', name });
  rows.put(enrolmentKeys, [name], { ...key, isRevoked: true }, payer);
  rows.delete(grantUsers, [key.grantName, 'key', name]);
  if (key.crew !== undefined) rows.delete(keysOfCrews, [key.crew, name]);
  for (const [[, site]] of rows.range(applicantsByKey, [name])) dropApplicant(site, context);
  return done();
}

export function onEnrol(command: CommandOf<'enrol'>, context: RowContext): Answer {
  const { verdict, applicant } = decide(command, context.rows, context.date);
  if (applicant === undefined) return done(verdict);
  if (verdict === 'invited') return invite(command.name, applicant, {}, context) ?? done(verdict);
  addApplicant(command.name, applicant, context);
  return done(verdict);
}

export function onApprove(command: CommandOf<'approve'>, context: RowContext): Answer {
  const { devices, replace } = command;
  const { rows } = context;
  for (const { name, key } of devices) {
    const applicant = rows.get(applicants, [name]);
    if (applicant?.key !== key) {
      const { device, invitation } = rows.get(sites, [name]) ?? {};
      if (key === device?.key || key === invitation?.digest) continue;
      return refused('NOT_FOUND', { reason: 'not-pending', name });
    }
    const conflict = conflictOf(name, applicant, rows);
    if (conflict !== undefined && !replace) return refused('ALREADY_EXISTS', { reason: 'name-in-use', name, conflict });
    const refusal = invite(name, applicant, command, context);
    if (refusal !== undefined) return refusal;
    dropApplicant(name, context);
  }
  return done();
}

export function onReject({ devices }: CommandOf<'reject'>, context: RowContext): Answer {
  const { rows } = context;
  for (const { name, key } of devices) {
    if (rows.get(applicants, [name])?.key === key) dropApplicant(name, context);
    else if (!rows.has(rejected, [key])) return refused('NOT_FOUND', { reason: 'not-pending', name });
    rows.put(rejected, [key], true, payer);
  }
  return done();
}

/** Returns a refusal, if any. A successor keeps the grant and crew of its site, and does not count towards the key's maximum. */
function invite(
  name: string,
  applicant: Applicant,
  chosen: Pick<Site, 'grantName' | 'crew'>,
  context: RowContext,
): Answer | undefined {
  const { rows, date } = context;
  const { key, serial, enrolmentKey } = applicant;
  const site = rows.get(sites, [name]);
  const isNew = !hasGrant(site);
  const grantName = chosen.grantName ?? (isNew ? applicant.grantName : undefined);
  const crew = chosen.crew ?? (isNew ? applicant.crew : site?.crew);
  if (isNew && grantName === undefined) return refused('NOT_FOUND', { reason: 'grant-lost', name });
  const refusal = refuseUnknownGrant(grantName, context) ?? refuseCrew(rows, crew, name);
  if (refusal !== undefined) return refusal;
  if (isNew && serial === undefined && enrolmentKey !== undefined) {
    const terms = rows.get(enrolmentKeys, [enrolmentKey]) as KeyRow;
    if (terms.enrolled >= terms.maxSites)
      return refused('LIMIT_EXCEEDED', { reason: 'exhausted', name: enrolmentKey, limit: terms.maxSites });
    rows.put(enrolmentKeys, [enrolmentKey], { ...terms, enrolled: terms.enrolled + 1 }, payer);
  }
  const { restores } = rows.get(hubRow, []) as Hub;
  // A returning device keeps its serial, so that a successor which the hub has also lost can still come forward.
  const kept = serial !== undefined && serial > (site?.serial ?? -1) ? serial : undefined;
  const invitation = { digest: key, expiresAt: date + maxInvitationMs, restores, serial: kept };
  const granted = grantName === undefined ? site : withGrant(site, { grant: emptyGrant, grantName });
  saveInvited(name, withCrew({ ...granted, enrolmentKey, invitation }, crew), context);
  return undefined;
}
