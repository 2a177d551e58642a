/** The state of a channel, and the words in which health, the command line and the dashboard tell it. */
import { homesInWords } from '../absent-homes.ts';
import { hubName } from '../identity/hub-name.ts';
import { duration } from './figures.ts';
import { type RefusalReason, refusals } from './link-refusals.ts';

/** The messages that the agents and workflows of one home send to another. The name of the root is `''`. */
export interface ChannelStatus {
  readonly from: string;
  /** Undefined for the messages whose home is not known yet. */
  readonly to: string | undefined;
  /** The agent or run for which the oldest message is meant. Without `to`, it has only the first segment of the key. */
  readonly receiver?: string | undefined;
  /** The calls, results and cancellations that the receiver has not acknowledged. Delayed ones count when they are due. */
  readonly backlog: number;
  /** How long the oldest of them has waited, or 0. */
  readonly ageMs: number;
  /** Why they wait. Only a validator of `from` knows that, once it has tried to send them. */
  readonly why: string | undefined;
  /** The link across which `to` lies. Only a validator of `from` states it. While it is down, a courier may be in reach. */
  readonly link?: { readonly name: string; readonly isUp: boolean; readonly hasCourier?: boolean };
  /**
   * The one-way messages that the other side of a link has refused, with the receiver and the reason of one. They stay on
   * disk, and are tried again when the grant changes, and from time to time.
   */
  readonly refused?: { readonly count: number; readonly receiver: string; readonly reason: RefusalReason };
  /**
   * Set once a message with `expiresInMs` or `replace` has been dropped. Each is counted once, where it waited. A status
   * whose `to` equals its `from` counts those that waited in no channel: in an inbox, for a delay or for their home.
   */
  readonly dropped?: DroppedMessages;
  /** They stay until an operator acknowledges them. */
  readonly losses: readonly ChannelLoss[];
}

/** How many messages have been dropped so far, as their senders have asked. */
export type DroppedMessages = { readonly expired: number; readonly replaced: number };

/** Messages on which two homes no longer agree. */
export interface ChannelLoss {
  /**
   * - `gap`: the receiver was restored and lacks them, and the sender no longer keeps them.
   * - `forgotten`: the sender was restored, and has forgotten that it sent them. The receiver has them.
   * - `undelivered`: their home was forgotten before it had acknowledged them. No caller waited for them.
   */
  readonly kind: 'gap' | 'forgotten' | 'undelivered';
  /** For a sender on an old disk image, this includes the messages that were on their way when the image was made. */
  readonly count: number;
  /** They were sent between these times, in milliseconds since 1970. `since` is 0 if they were the first ones. */
  readonly since: number;
  readonly until: number;
  /** The agent for which the first undelivered message was meant. */
  readonly receiver?: string | undefined;
}

/** Returns true for a channel to a linked site that is off, which is normal. */
const isToAbsentSite = ({ link }: ChannelStatus): boolean => link?.isUp === false && link.name !== hubName;

/** Returns false for a young backlog, which may only be a burst, or a restart of its receiver. */
export const isOld = ({ ageMs }: ChannelStatus): boolean => ageMs >= 30_000;

export const isLate = (status: ChannelStatus): boolean => isOld(status) && !isToAbsentSite(status);

const messages = (count: number): string => (count === 1 ? '1 message' : `${count} messages`);

function targetOf({ to, link }: ChannelStatus): string {
  if (link !== undefined) return link.name === hubName ? 'the hub' : `the site '${link.name}'`;
  return to === undefined ? 'agents whose home is not known' : homesInWords([to]);
}

export const refusedInWords = (status: ChannelStatus): string =>
  `${targetOf(status)} has refused ${messages(status.refused?.count ?? 0)}`;

export const detailsOfRefused = ({ receiver, reason }: NonNullable<ChannelStatus['refused']>): string =>
  `One is for '${receiver}'. ${refusals[reason].text}`;

export const backlogInWords = (status: ChannelStatus): string =>
  `a backlog of ${messages(status.backlog)} to ${targetOf(status)} is ${duration(status.ageMs)} old`;

export function lossInWords(status: ChannelStatus, { kind, count }: ChannelLoss): string {
  const target = targetOf(status);
  if (kind === 'gap') return `${target} was restored, and has a gap of ${messages(count)} that cannot be sent again`;
  if (kind === 'undelivered') return `${target} was forgotten before it had taken ${messages(count)}`;
  return `a restore or an old disk has made the sender forget up to ${messages(count)} that ${target} has received`;
}

export function detailsOfLoss({ since, until, receiver }: ChannelLoss): string {
  const text = (date: number): string => new Date(date).toJSON();
  const span = since === 0 ? `up to ${text(until)}` : `from ${text(since)} to ${text(until)}`;
  return `They were sent ${span}${receiver === undefined ? '' : `, the first to '${receiver}'`}.`;
}

/** Returns sentences on why a channel waits, and on what it has lost. */
export function notesOn(status: ChannelStatus): string[] {
  const { receiver, why, refused, dropped, losses } = status;
  return [
    ...(receiver === undefined ? [] : [`The oldest message is for '${receiver}'.`]),
    ...(why === undefined ? [] : [why]),
    ...(refused === undefined ? [] : [`Set aside: ${refusedInWords(status)}. ${detailsOfRefused(refused)}`]),
    ...(dropped === undefined
      ? []
      : [`Dropped as their senders asked: ${dropped.expired} expired, ${dropped.replaced} replaced.`]),
    ...losses.map((loss) => `Not acknowledged: ${lossInWords(status, loss)}. ${detailsOfLoss(loss)}`),
  ];
}
