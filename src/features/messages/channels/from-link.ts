/** The checks of a batch from a link that need this group's state. `links/mail/border.ts` has made all others. */

import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { hubName, subjectOfLink } from '../../../base/links/links.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { type Answer, type RowCommandContext, type RowReader, refused } from '../../../protocols/store/declare.ts';
import { bans } from '../../../work/ended-work.ts';
import { backlogOf, ofLink, runOverheadBytes } from '../../../work/workflows/journal/rows/backlogs.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import { accepted, type CommandOf, type Envelope, type FromLink, type Lane, tooMany } from './commands.ts';
import { beforeUploads, beyondRoom, roomOfLink, storedBy } from './room.ts';
import { awaited, cursorCharges, cursors, ofGroup, parcels } from './rows.ts';
import { messageRules } from './rules.ts';

/**
 * New channels at once from one site to one home of its hub. Each newly founded group of validators at the site needs
 * two. The link regains one each hour, and the messages of a further channel wait for that.
 * @limit Links
 */
export const maxChannelsOfSite = 32;
/**
 * New channels at once from a hub to one of its sites. Each home of the hub needs two when it first writes to the site.
 * The link regains one each hour, and the messages of a further channel wait for that.
 * @limit Links
 */
export const maxChannelsOfHub = 1_024;
export const regainChannelMs = 3_600_000;

/**
 * Charges a peer for a new channel, or returns a refusal. The limit is a rate, because homes come and go while their
 * cursors must stay: without its cursor, a late batch would be taken twice.
 */
function chargeChannel({ rows, follows, time }: RowCommandContext, { peer, device }: FromLink): Answer | undefined {
  const limit = peer === hubName ? maxChannelsOfHub : maxChannelsOfSite;
  const [now, cost] = follows(messageRules.channelRates) ? [time, regainChannelMs] : [0, 1];
  const paidAt = Math.max(now, rows.get(cursorCharges, [peer, device]) ?? 0) + cost;
  if (paidAt > now + limit * cost) return tooMany('channels-per-link', limit);
  rows.put(cursorCharges, [peer, device], paidAt, ofGroup);
  return undefined;
}

/** Returns the inputs of the calls among these messages. */
export const inputsIn = (envelopes: readonly Envelope[]): Uint8Array[] =>
  envelopes.map(({ message }) => fieldOf(message, 'input')).filter((input) => input instanceof Uint8Array);

export const sizeOf = (input: Uint8Array): number => runOverheadBytes + valueBytes(input);

/** Returns a refusal if the calls of a batch must wait at the peer. */
function beyondShare(context: RowCommandContext, envelopes: readonly Envelope[], link: FromLink): Answer | undefined {
  const { rows, fill, follows } = context;
  const { peer, main, roomAhead = Number.POSITIVE_INFINITY } = link;
  const inputs = inputsIn(envelopes);
  if (!follows(journalRules.fairBacklogs) || inputs.length === 0) return undefined;
  const room = roomOfLink(rows, beforeUploads(fill, inputs), peer, main);
  // What waits here may be on its way to the further home.
  const [waiting] = backlogOf(rows, ofLink(peer));
  return beyondRoom({ ...room, backlog: Math.min(room.backlog, roomAhead - waiting) }, peer, inputs.map(sizeOf));
}

/** Returns true for the copy of a cancellation, which has passed the backlog of calls in which its original waits. */
export const isEarlyCancel = ({ follows }: RowCommandContext, lane: Lane, { message }: Envelope): boolean =>
  follows(journalRules.fairBacklogs) && lane === 'results' && fieldOf(message, 'kind') === 'cancel';

/** Such a copy is dropped if it must be passed on and has no room, because a refusal would hold up results. */
export function hasRoomForCopy({ rows, fill }: RowCommandContext, link: FromLink | undefined): boolean {
  if (link === undefined) return true;
  const { peer, main, storedBytes = Number.POSITIVE_INFINITY } = link;
  return storedBy(rows, peer) < storedBytes && roomOfLink(rows, fill, peer, main).storage > 0;
}

/** Returns a refusal if the peer may store nothing more. Otherwise its limits bind the rest of the command. */
export function admit(context: RowCommandContext, command: CommandOf<'deliver'>, link: FromLink): Answer | undefined {
  const { rows, client } = context;
  const { peer, storedBytes, openWork } = link;
  const subject = subjectOfLink(peer);
  if (rows.has(bans, [subject])) return refused('NOT_PERMITTED', { reason: 'revoked', subject, isBanned: true });
  const { source, envelopes } = command;
  const refusal =
    beyondShare(context, envelopes, link) ?? (rows.has(cursors, source) ? undefined : chargeChannel(context, link));
  if (refusal !== undefined) return refusal;
  // Results and early cancellations always pass, because they end work.
  const addsWork = envelopes.some(
    (one) => fieldOf(one.message, 'kind') !== 'result' && !isEarlyCancel(context, source[1], one),
  );
  if (addsWork && (storedBytes ?? openWork) !== undefined) {
    const limits = { kind: 'subjects.limit', of: subject, storedBytes, openWork, isPooled: true };
    accepted(context.forward(limits, client));
    context.limitTo(subject);
  }
  return undefined;
}

/** What pairs a result with its call. Channels know nothing else of the journal's messages. */
type Message =
  | { readonly kind: 'result'; readonly id: string }
  | { readonly kind: 'call'; readonly sender: { readonly run: string; readonly call?: number } };

/** Drops each result whose call is not awaited from one of these homes, and gives the others their caller. */
export function withCallers(rows: RowReader, envelopes: readonly Envelope[], homes: readonly string[]): Envelope[] {
  return envelopes.flatMap((envelope) => {
    const message = envelope.message as Message;
    if (message.kind !== 'result') return [envelope];
    const [id, row] = rows.get(awaited, [message.id]) ?? [];
    if (id === undefined || row === undefined || !homes.includes(row[0])) return [];
    const asked = rows.get(parcels, [id])?.message as Message | undefined;
    if (asked?.kind !== 'call') return [];
    const { run: caller, call } = asked.sender;
    return [{ receiver: caller, message: { ...message, caller, call } }];
  });
}
