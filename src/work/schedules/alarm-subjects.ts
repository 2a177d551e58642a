/**
 * An alarm belongs to the subject whose call has set it last. So does an alarm that is set by the call of such an alarm.
 * That call has no subject of its own, so a *ring* remembers it for as long as the call may run.
 */
import { calledMethod, isNamedAfter, runIdOf } from '../../base/access/owned-ids.ts';
import { principalsOf } from '../../base/links/users.ts';
import { type Payer, type RowContext, type RowReader, someSharers, table } from '../../protocols/store/declare.ts';
import { findRun } from '../workflows/journal/rows/run.ts';
import { alarmOfCall } from './alarm-calls.ts';
import { agentsOfAlarms } from './alarm-names.ts';
import type { CommandOf } from './commands.ts';
import { senderOfAlarm } from './ringing.ts';
import { alarmsBySubject, payerOf, type Schedule, setSuspension } from './store.ts';

interface Ring extends Pick<Schedule, 'name' | 'owner'> {
  readonly subject: string;
  readonly token: number;
}

const rings = table<[id: string], Ring>('schedules.ring');
const checkMs = 60_000;

/** Returns the id of a ring. It is that of the call's run, if the method is durable. */
export const ringIdOf = (agent: string, method: string, sender: string): string =>
  runIdOf(agent, calledMethod({ agent, method }), sender);

export const ringOf = (rows: RowReader, id: string): Ring | undefined => rows.get(rings, [id]);

export const setterOf = (rows: RowReader, { subject, cause }: CommandOf<'set'>): string | undefined =>
  subject ?? (cause === undefined ? undefined : ringOf(rows, cause)?.subject);

/** Returns false if other users may rely on an alarm that this subject has set, such as the one that closes an auction. */
export function isOnlyFor(rows: RowReader, schedule: string, subject: string): boolean {
  const agent = agentsOfAlarms(schedule).slice(0, -1);
  if (isNamedAfter(`${agent}/${schedule.slice(schedule.indexOf('#') + 1)}`, subject)) return true;
  const users = someSharers(rows, 'agent', agent);
  return users.length > 0 && users.every((user) => user === subject);
}

/** The bans that suspend alarms, by the `shortNameOf` their subjects. */
export const suspensions = table<[ban: string]>('schedules.suspension');

/** Returns the ban that suspends a subject's alarms. For work from a link, that may be the user's or the link's. */
export function suspensionOf(rows: RowReader, subject: string): string | undefined {
  return principalsOf(subject).find((ban) => rows.has(suspensions, [ban]));
}

/** Suspends an alarm that only a banned subject needs, and resumes any other. The caller saves it. */
export function followBan(context: RowContext, alarm: Schedule): void {
  const { name, subject } = alarm;
  const ban = subject && suspensionOf(context.rows, subject);
  const isMeant = ban && (alarm.suspendedBy !== undefined || isOnlyFor(context.rows, name, subject));
  setSuspension(context, alarm, isMeant ? ban : undefined);
}

type Indexed = readonly [schedule: string, ring: string];

export function nextAlarm(rows: RowReader, subject: string, after: Indexed | undefined): Indexed | undefined {
  const [key] = rows.first(alarmsBySubject, [subject], { after: after && [subject, ...after] }) ?? [];
  return key && [key[1], key[2]];
}

export function noteRing(context: RowContext, schedule: Schedule, token: number, task: string): void {
  const { name, owner, subject, definition } = schedule;
  const { target } = definition;
  if (subject === undefined || target.kind !== 'agent') return;
  const id = ringIdOf(target.name, target.method ?? '', senderOfAlarm(task));
  const payer = payerOf(schedule);
  context.rows.put(rings, [id], { name, owner, subject, token }, payer);
  context.rows.put(alarmsBySubject, [subject, name, id], true, payer);
  checkLater(context, id, payer);
}

const checkLater = ({ schedule, time }: RowContext, key: string, payer: Payer): void =>
  schedule({ at: time + checkMs, key, kind: 'retention' }, payer);

/** Forgets a ring once its call and its run are over. */
export function checkRing(context: RowContext, id: string): void {
  const { rows } = context;
  const ring = ringOf(rows, id) as Ring;
  const run = findRun(rows, id);
  const isCalled = alarmOfCall(rows, ring.token) !== undefined;
  if (isCalled || (run !== undefined && run.ended === undefined)) checkLater(context, id, payerOf(ring));
  else {
    rows.delete(rings, [id]);
    rows.delete(alarmsBySubject, [ring.subject, ring.name, id]);
  }
}
