/** The validators' side of links. The node that has a connection checks its signatures, since a mesh trusts its nodes. */

import { sameBytes } from '../../../base/encoding/byte-fields.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { hubName, subjectOfLink } from '../../../base/links/links.ts';
import { peerIn } from '../../../base/links/users.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowReader,
  type RowReducer,
  refused,
  since,
} from '../../../protocols/store/declare.ts';
import { messageRules } from '../../messages/channels/rules.ts';
import { dated } from '../wire/condition.ts';
import { refusalOf, stateOfInvitation } from './admission.ts';
import {
  type Changes,
  type Command,
  type CommandOf,
  commands,
  linksTopic,
  pageBytes,
  type Query,
  queries,
} from './commands.ts';
import * as crews from './crews.ts';
import * as enrolment from './enrolment/changes.ts';
import { isOccupied, listPage } from './enrolment/queries.ts';
import { summaryRow } from './enrolment/rows.ts';
import { decide } from './enrolment/verdict.ts';
import { leapTo } from './ratchet.ts';
import {
  bannedPeers,
  changes,
  type Device,
  type Hub,
  hubRow,
  keyOf,
  maxSuccessions,
  payer,
  type Site,
  seedRow,
  sites,
  uplinkRow,
} from './rows.ts';
import { linkRules } from './rules.ts';
import { dropApplicant, saveInvited, saveSite, saveSummary, withCrew, withGrant, withoutDevice } from './saving.ts';

const maxCopies = 8;

export class LinksReducer implements RowReducer<Command, Query> {
  readonly name = 'links';
  readonly commands = since(9, commands);
  readonly queries = since(9, queries);

  /** Only invitations and keys need free quota. A full site must still connect, and a full hub narrow a grant. */
  quotaClassOf({ kind }: Command): QuotaClass {
    return kind === 'links.invite' || kind === 'links.createKey' ? 'new' : 'end';
  }

  apply(command: Command, context: RowCommandContext): Answer {
    switch (command.kind) {
      case 'links.found':
        return onFound(command, context);
      case 'links.rotate':
        return onRotate(command, context);
      case 'links.invite':
        return onInvite(command, context);
      case 'links.grant':
        return onGrant(command, context);
      case 'links.forget':
        return onForget(command, context);
      case 'links.admit':
        return onAdmit(command, context);
      case 'links.kinds':
        return onKinds(command, context);
      case 'links.report':
        return onReport(command, context);
      case 'links.copy':
        return onCopy(command, context);
      case 'links.leave':
        return onLeave(command, context);
      case 'links.save':
        return onSave(command, context);
      case 'links.define':
        return enrolment.onDefine(command, context);
      case 'links.undefine':
        return enrolment.onUndefine(command, context);
      case 'links.createKey':
        return enrolment.onCreateKey(command, context);
      case 'links.revoke':
        return enrolment.onRevoke(command, context);
      case 'links.enrol':
        return enrolment.onEnrol(command, context);
      case 'links.approve':
        return enrolment.onApprove(command, context);
      case 'links.reject':
        return enrolment.onReject(command, context);
      case 'links.confirmRestore':
        if (context.follows(messageRules.crews)) context.rows.put(crews.leastRevision, [], context.nextToken(), payer);
        return saveSummary({ isRestored: false }, context);
      case 'links.defineCrew':
        return onDefineCrew(command, context);
      case 'links.deleteCrew':
        return crews.onDeleteCrew(command, context);
      case 'links.assign':
        return onAssign(command, context);
      case 'links.remember':
        return crews.onRemember(command, context);
      case 'links.keepRoster':
        return crews.onKeepRoster(command, context);
    }
  }

  query(query: Query, rows: RowReader): Answer {
    if (query.kind === 'links.changes') return done(changesAfter(query.after, rows));
    if (query.kind === 'links.decide') return done(decide(query, rows, query.date));
    if (query.kind === 'links.isOccupied') return done(isOccupied(query, rows));
    if (query.kind === 'links.page') return done(listPage(query, rows));
    if (query.kind === 'links.seed') return done({ hub: rows.get(hubRow, []), seed: rows.get(seedRow, []) });
    if (query.kind === 'links.crew') return done(crews.contentOf(rows, query.name));
    if (query.kind === 'links.remembered') return done(crews.rememberedIn(rows));
    if (query.kind === 'links.formerSeed') return done(rows.get(crews.formerSeeds, [query.key]));
    if (query.kind === 'links.roster') return done(rows.get(crews.rosterRow, []));
    const isBanned = rows.has(bannedPeers, [hubName]);
    return done({ uplink: rows.get(uplinkRow, []), isBanned, ...crews.crewOfSite(rows) });
  }

  recovered(context: RowContext): void {
    const hub = context.rows.get(hubRow, []);
    if (hub === undefined) return;
    saveHub({ ...hub, restores: hub.restores + 1 }, context);
    if (context.follows(linkRules.enrolment)) saveSummary({ isRestored: true, restoredKey: keyOf(hub) }, context);
  }

  /** The lost devices may have connected since this disk last heard of them. */
  survived(context: RowContext): void {
    const uplink = context.rows.get(uplinkRow, []);
    if (uplink === undefined) return;
    context.rows.put(uplinkRow, [], { ...uplink, ratchet: leapTo(uplink.ratchet, context.nextToken()) }, payer);
  }
}

/** Called by the command that bans a subject, or lifts its ban. */
export function followBanOfPeer(subject: string, isBanned: boolean, context: RowContext): void {
  const { rows } = context;
  const name = peerIn(subject);
  if (name === undefined || subject !== subjectOfLink(name)) return;
  if (isBanned) rows.put(bannedPeers, [name], true, payer);
  else rows.delete(bannedPeers, [name]);
  const site = rows.get(sites, [name]);
  if (site === undefined) context.emit(linksTopic, true);
  else saveSite(name, site, context);
}

function saveHub(hub: Hub, context: RowContext): Answer {
  context.rows.put(hubRow, [], hub, payer);
  context.emit(linksTopic, true);
  return done();
}

function onFound({ origin, seed }: CommandOf<'found'>, context: RowContext): Answer {
  if (context.rows.has(hubRow, [])) return done();
  context.rows.put(seedRow, [], seed, payer);
  return saveHub({ origin, generation: 0, successions: [], restores: 0 }, context);
}

/** A rotation that has lost a race succeeds without a change, because the old key is retired either way. */
function onRotate({ generation, seed, succession }: CommandOf<'rotate'>, context: RowContext): Answer {
  const hub = context.rows.get(hubRow, []);
  if (hub === undefined || generation > hub.generation + 1) return refused('CONFLICT');
  if (generation <= hub.generation) return done();
  const successions = [...hub.successions, succession].slice(-maxSuccessions);
  crews.keepSeed(hub, context);
  context.rows.put(seedRow, [], seed, payer);
  const rotatedAt = [...(hub.rotatedAt ?? []), context.date].slice(-maxSuccessions);
  return saveHub(
    { ...hub, generation, successions, ...(context.follows(linkRules.rotationDates) && { rotatedAt }) },
    context,
  );
}

function onInvite(command: CommandOf<'invite'>, context: RowContext): Answer {
  const { name, digest, expiresInMs, grant, grantName, crew, replace } = command;
  const { rows, date } = context;
  const hub = rows.get(hubRow, []);
  const site = rows.get(sites, [name]);
  if (hub === undefined) return refused('CONFLICT');
  if (digest === site?.invitation?.digest || digest === site?.device?.redeemed) return done();
  if (grant === undefined && site?.grant === undefined) return refused('NOT_FOUND', { name });
  const isInUse = site?.device !== undefined || stateOfInvitation({ hub, site }, date) === 'open';
  if (isInUse && !replace) return refused('ALREADY_EXISTS', { name });

  const invitation = { digest, expiresAt: date + expiresInMs, restores: hub.restores };
  const invited = { ...(grant === undefined ? site : withGrant(site, command)), invitation };
  return (
    enrolment.refuseUnknownGrant(grantName, context) ??
    crews.refuseCrew(rows, crew, name) ??
    saveInvited(name, withCrew(invited, crew ?? site?.crew), context)
  );
}

function onDefineCrew(command: CommandOf<'defineCrew'>, context: RowContext): Answer {
  const member = crews.defineCrew(command, context);
  if (member === undefined) return done();
  return saveSite(member, { ...context.rows.get(sites, [member]), rosterChange: context.nextToken() }, context);
}

function onAssign({ name, crew }: CommandOf<'assign'>, context: RowContext): Answer {
  const site = context.rows.get(sites, [name]);
  if (site?.grant === undefined) return refused('NOT_FOUND', { name });
  return crews.refuseCrew(context.rows, crew, name) ?? saveSite(name, withCrew(site, crew), context);
}

function onGrant(command: CommandOf<'grant'>, context: RowContext): Answer {
  const { name, grantName } = command;
  const site = context.rows.get(sites, [name]);
  if (site?.grant === undefined) return refused('NOT_FOUND', { name });
  return enrolment.refuseUnknownGrant(grantName, context) ?? saveSite(name, withGrant(site, command), context);
}

function onForget({ name }: CommandOf<'forget'>, context: RowContext): Answer {
  const site = context.rows.get(sites, [name]);
  if (site === undefined) return refused('NOT_FOUND', { name });
  dropApplicant(name, context);
  const emptied = { ...withGrant(withoutDevice(site, context), {}), invitation: undefined };
  return saveSite(name, withCrew(emptied, undefined), context);
}

function onAdmit(command: CommandOf<'admit'>, context: RowContext): Answer {
  const { rows, date } = context;
  const { kind: _, name, digest, origin, ...stated } = command;
  const site = rows.get(sites, [name]);
  const refusal = refusalOf(
    command,
    { hub: rows.get(hubRow, []), site, isBanned: rows.has(bannedPeers, [name]) },
    date,
  );
  if (site === undefined || refusal !== undefined) return done(refusal);
  if (site.device?.key === command.key)
    return saveSite(
      name,
      { ...site, device: { ...withoutStaleReport(site.device, command), ...stated, seenAt: date } },
      context,
    );

  const device = { ...stated, origin, redeemed: digest as string, seenAt: date };
  dropApplicant(name, context);
  return saveSite(name, { ...withoutDevice(site, context), invitation: undefined, device }, context);
}

function onKinds({ name, connection, kinds }: CommandOf<'kinds'>, context: RowContext): Answer {
  const site = context.rows.get(sites, [name]);
  if (site?.device?.holder?.connection !== connection) return done();
  return saveSite(name, { ...site, device: { ...site.device, kinds } }, context);
}

function onReport({ reports }: CommandOf<'report'>, context: RowContext): Answer {
  for (const { name, connection, condition } of reports) {
    const site = context.rows.get(sites, [name]);
    if (site?.device?.holder?.connection !== connection) continue;
    const report = dated(condition, site.device.report, context.date);
    saveSite(name, { ...site, device: { ...site.device, report } }, context);
  }
  return done();
}

/** With another version or offer, a site may never report again, and its last report would pass for current. */
function withoutStaleReport(device: Device, { version, offer }: Pick<Device, 'version' | 'offer'>): Device {
  const { report: _, ...rest } = device;
  return version === device.version && sameBytes(offer, device.offer) ? device : rest;
}

function onCopy({ name, key, mark }: CommandOf<'copy'>, context: RowContext): Answer {
  const site = context.rows.get(sites, [name]);
  if (site?.device?.key !== key) return done();
  const marks = new Set(site.device.copies?.marks);
  if (mark !== undefined) marks.add(mark);
  const copies = { seenAt: context.date, marks: [...marks].slice(-maxCopies) };
  return saveSite(name, { ...site, device: { ...site.device, copies } }, context);
}

function onLeave({ departures }: CommandOf<'leave'>, context: RowContext): Answer {
  for (const { name, connection, backlog, agoMs } of departures) {
    const site = context.rows.get(sites, [name]);
    if (site?.device?.holder?.connection !== connection) continue;
    const seenAt = Math.max(site.device.seenAt, context.date - agoMs);
    saveSite(name, { ...site, device: { ...site.device, holder: undefined, backlog, seenAt } }, context);
  }
  return done();
}

function onSave({ uplink }: CommandOf<'save'>, context: RowContext): Answer {
  if (uplink.revision !== (context.rows.get(uplinkRow, [])?.revision ?? 0) + 1) return done(false);
  context.rows.put(uplinkRow, [], uplink, payer);
  context.emit(linksTopic, true);
  return done(true);
}

function changesAfter(after: number, rows: RowReader): Changes {
  const summary = rows.get(summaryRow, []);
  const page: Changes = { hub: rows.get(hubRow, []), ...(summary && { summary }), changed: [], hasMore: false };
  let size = 0;
  for (const [, name] of rows.range(changes, [], { after: [after] })) {
    if (size >= pageBytes) return { ...page, hasMore: true };
    const site = rows.get(sites, [name]) as Site;
    page.changed.push({ name, site, isBanned: rows.has(bannedPeers, [name]) });
    size += encodeValue(page.changed.at(-1)).length;
  }
  return page;
}
