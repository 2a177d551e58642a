/**
 * Deduplication of messages from an outbox (`migrate/outbox`), which their sender repeats until they are answered,
 * without a time limit. The idempotency key of such a message is called its ticket.
 *
 * A node sends these messages to an agent one at a time, in the order of their numbers. So the receiver needs to store
 * only the last one, because all earlier ones of that epoch have ended.
 */
import type { QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import type { Invocation } from './invocation.ts';

export type HandlerOutcome = { readonly value: unknown } | { readonly error: QuorateError };

/** The epoch of the sender's process that accepted the message, and the message's sequence number in that epoch. */
export type MessageNumber = readonly [epoch: number, count: number];

export interface Ticket {
  readonly number: MessageNumber;
  /** The node that wrote the message, if a different node sends it. */
  readonly owner?: NodeId | undefined;
  /** Earlier nodes of the agent, which the message may have reached. */
  readonly former: readonly NodeId[];
}

/** Maximum length of `former`. More would not fit into an idempotency key. */
export const maxFormer = 3;

const pattern = /^outbox (\d{1,16})\.(\d{1,16})(?: of (\w{1,52}))?((?: \w{1,52}){0,3})$/;

/** Returns the part of an idempotency key that stays the same when the message is resent. */
export function lastingKey(key: string): string {
  const ticket = readTicket(key);
  return ticket === undefined ? key : ticketText({ ...ticket, former: [] });
}

export const ticketText = ({ number, owner, former }: Ticket): string =>
  ['outbox', number.join('.'), ...(owner === undefined ? [] : ['of', owner]), ...former].join(' ');

/** Parses a ticket. Returns undefined for any other idempotency key. */
export function readTicket(key: string | undefined): Ticket | undefined {
  const match = pattern.exec(key ?? '');
  if (match === null) return undefined;
  const [, epoch, count, owner, former = ''] = match;
  if (owner !== undefined && !isNodeId(owner)) return undefined;
  return {
    number: [Number(epoch), Number(count)],
    owner,
    former: former.split(' ').slice(1) as NodeId[],
  };
}

export const compareNumbers = ([epoch, count]: MessageNumber, [otherEpoch, otherCount]: MessageNumber): number =>
  epoch - otherEpoch || count - otherCount;

export type Numbered = Pick<Invocation, 'agent' | 'callerNode' | 'idempotencyKey'>;

/** The outcomes of outbox messages, as stored by this node and others. */
export interface Receipts {
  /**
   * Returns the outcome of a message, or an error if it cannot be determined. Returns undefined if the handler has yet
   * to run.
   */
  find(message: Numbered): HandlerOutcome | undefined;
  keep(message: Numbered, outcome: HandlerOutcome): void;
}
