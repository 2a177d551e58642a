/** A ban is an entry in a home's ledger of tokens. The command that writes the entry also puts it in force for work. */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { decodeValue } from '../../base/encoding/codec.ts';
import { shortNameOf } from '../../base/links/users.ts';
import { accessMap, entries } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { decodedAs, name, type RowCommandContext, type RowReader } from '../../protocols/store/declare.ts';
import { bans } from '../ended-work.ts';
import { workRules } from '../rules.ts';
import { suspensions } from '../schedules/alarm-subjects.ts';
import { bansTopic, type Command } from './commands.ts';

export const banPrefix = 'ban/';

/** Runs in the command that bans a subject, or lifts its ban. */
export type OnBan = (subject: string, isBanned: boolean, context: RowCommandContext) => void;

const maxEntryBytes = 2_048;
const entrySchema = v.object({ banned: name, at: v.number(), workEndedAt: v.optional(v.number()) });

/** Returns undefined for a ban that is lifted. */
const entryIn = (stored: Uint8Array | undefined): v.InferOutput<typeof entrySchema> | undefined =>
  stored && decodedAs(entrySchema, stored, maxEntryBytes, decodeValue);

/** Returns undefined for a ban that is lifted, or that ends only tokens. */
function banIn(stored: Uint8Array | undefined): v.InferOutput<typeof entrySchema> | undefined {
  const entry = entryIn(stored);
  return entry?.workEndedAt === entry?.at ? entry : undefined;
}

/** Unlike the table `bans`, this includes a ban that ends only tokens. */
export function isBannedInLedger(rows: RowReader, subject: string): boolean {
  const key = banPrefix + hash('sha256', subject, 'base64url');
  return entryIn(rows.get(entries, [accessMap, key])?.[0]) !== undefined;
}

/** Follows a change of an entry. Its value is undefined while it does not exist. */
export function followBan(
  before: Uint8Array | undefined,
  now: Uint8Array | undefined,
  context: RowCommandContext,
  onBan: OnBan,
): void {
  const { rows, time, client } = context;
  const banned = entryIn(now)?.banned;
  const subject = banned ?? entryIn(before)?.banned;
  if (subject !== undefined) onBan(subject, banned !== undefined, context);
  const former = banIn(before);
  const ban = banIn(now);
  if (former !== undefined && former.banned !== ban?.banned) lift(former.banned, context);
  if (ban === undefined || rows.get(bans, [ban.banned])?.bannedAt === ban.at) return;
  const row = { token: context.nextToken(), at: time, bannedAt: ban.at };
  rows.put(bans, [ban.banned], row, { node: client, name: 'bans' });
  const debts = context.follows(workRules.debts);
  if (debts) rows.put(suspensions, [shortNameOf(ban.banned)], true, { node: client, name: 'bans' });
  const command: Command = { kind: 'endings.end', of: ban.banned, scope: debts ? 'ban' : 'all' };
  context.forward(command, client);
  context.emit(bansTopic, true);
}

function lift(subject: string, { rows, follows, client, forward }: RowCommandContext): void {
  rows.delete(bans, [subject]);
  const command: Command = { kind: 'endings.lift', of: shortNameOf(subject) };
  if (follows(workRules.debts) && rows.delete(suspensions, [command.of])) forward(command, client);
}
