/**
 * The receiver's side of an outbox, for `drain.ts` and for running nodes of 0.6.0. Both repeat a message until it is
 * answered, so its receiver keeps receipts in the shared entries.
 *
 * For each sender and agent, a receipt holds the number of the last
 * message that ended on this node, and its error if it failed.
 *
 * Receipts are on disk, so they survive a restart. When an agent has moved, its new host reads the receipts of the
 * former hosts. It trusts only the nodes that the sender names, so no other member can mark a message as applied.
 */

import * as v from 'valibot';
import { encodeValue } from '../../base/encoding/codec.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { describeThrown, reviveThrown, thrownIn } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { senderOf } from '../../protocols/messaging/invocation.ts';
import { unknownOutcome } from '../../protocols/messaging/outcome.ts';
import {
  compareNumbers,
  type HandlerOutcome,
  type MessageNumber,
  type Numbered,
  type Receipts,
  readTicket,
} from '../../protocols/messaging/receipts.ts';
import { type EntryKey, entryKeys } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { formerEntries } from './stored.ts';

/**
 * A node's receipts for outbox messages, one for each pair of sender and agent: about 2,000 for one sender, and 8,000
 * in all. Beyond it, the largest sender loses its oldest receipt, and that message can run again.
 */
export const maxReceiptBytes = 1024 * 1024; // A quarter of the node's quota, so that senders cannot exhaust that.
/** Maximum size of one sender's receipts, in bytes: enough for about 2,000 agents. */
export const maxSenderBytes = maxReceiptBytes / 4;
/** Upper bound of an entry's size, excluding its key and value. */
const overheadBytes = 40;
const maxErrorText = 300;
const maxCauseBytes = 1_024;

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const receiptSchema = v.tuple([count, count, v.optional(v.string()), v.optional(v.unknown())]);

export interface SharedReceiptsParts {
  readonly entries: SharedEntries;
  readonly former: readonly FormerFeed[];
  /** Flushes the written entries to disk. */
  readonly flush: () => void;
  readonly onError: (error: unknown, where: string) => void;
}

interface OfSender {
  readonly sender: string;
  /** The size of each receipt in bytes, by key, oldest first. */
  readonly sizes: Map<string, number>;
  bytes: number;
}

export class SharedReceipts implements Receipts {
  readonly #parts: SharedReceiptsParts;
  readonly #bySender = new Map<string, OfSender>();
  #bytes = 0;

  constructor(parts: SharedReceiptsParts) {
    this.#parts = parts;
    for (const [key, value] of formerEntries(parts.entries, parts.former, entryKeys.receipt)) this.#write(key, value);
  }

  find({ agent, callerNode, idempotencyKey }: Numbered): HandlerOutcome | undefined {
    const ticket = readTicket(idempotencyKey);
    if (ticket === undefined) return undefined;
    const key = keyOf(senderOf(callerNode), ticket.owner, agent);
    const { entries } = this.#parts;
    const ofOwner = ticket.owner && entries.own(keyOf(ticket.owner, undefined, agent));
    const here = outcomeIn(entries.own(key), ticket.number, agent) ?? outcomeIn(ofOwner, ticket.number, agent);
    if (here !== undefined) return here;
    const unsure: NodeId[] = [];
    for (const node of ticket.former) {
      const receipt = entries.of(key).get(node) ?? new Map(entries.hiddenOf(key)).get(node);
      const there = outcomeIn(receipt, ticket.number, agent);
      if (there !== undefined) return there;
      const liveness = entries.livenessOf(node);
      if (liveness !== 'live' && liveness !== 'gone') unsure.push(node);
    }
    return unsure.length === 0 ? undefined : { error: unknownOutcome(agent, 'moved', unsure[0]) };
  }

  keep({ agent, callerNode, idempotencyKey }: Numbered, outcome: HandlerOutcome): void {
    const ticket = readTicket(idempotencyKey);
    if (ticket === undefined) return;
    const key = keyOf(senderOf(callerNode), ticket.owner, agent);
    const { entries, flush } = this.#parts;
    // A message that its sender abandoned may end after a later one. Keep the later receipt.
    if (outcomeIn(entries.own(key), ticket.number, agent) !== undefined) return;
    const error = 'error' in outcome ? failureFields(outcome.error) : [];
    this.#write(key, [...ticket.number, ...error]);
    flush();
  }

  #write(key: EntryKey, receipt: Value): void {
    const { entries, onError } = this.#parts;
    const sender = key.split(/[ /]/, 2)[1] as string;
    const own = this.#bySender.get(sender) ?? { sender, sizes: new Map<string, number>(), bytes: 0 };
    this.#bySender.set(sender, own);
    this.#forget(own, key); // Re-inserting the key makes it the newest.
    const bytes = overheadBytes + Buffer.byteLength(key) + encodeValue(receipt).length;
    own.sizes.set(key, bytes);
    own.bytes += bytes;
    this.#bytes += bytes;
    try {
      entries.set(key, receipt);
    } catch (error) {
      onError(error, `the receipt '${key}'`);
    }
    while (own.bytes > maxSenderBytes) this.#forgetOldest(own);
    while (this.#bytes > maxReceiptBytes) {
      this.#forgetOldest([...this.#bySender.values()].reduce((most, one) => (one.bytes > most.bytes ? one : most)));
    }
  }

  #forgetOldest(of: OfSender): void {
    const [oldest] = of.sizes.keys();
    if (oldest === undefined) return;
    this.#forget(of, oldest);
    this.#parts.entries.delete(oldest);
    if (of.sizes.size === 0) this.#bySender.delete(of.sender);
  }

  #forget(of: OfSender, key: string): void {
    const bytes = of.sizes.get(key) ?? 0;
    of.sizes.delete(key);
    of.bytes -= bytes;
    this.#bytes -= bytes;
  }
}

/**
 * Returns the key of a receipt. Messages sent on behalf of `owner` have their own key, so that a substitute cannot mark
 * the owner's messages as applied.
 */
const keyOf = (sender: NodeId, owner: NodeId | undefined, agent: AgentId): EntryKey =>
  entryKeys.receipt(`${sender}${owner === undefined ? '' : `/${owner}`} ${agent}`);

/** Returns the fields of a receipt that follow the number if the handler threw. */
function failureFields({ message, cause }: QuorateError): Value[] {
  const text = message.slice(0, maxErrorText).toWellFormed();
  return cause === undefined ? [text] : [text, describeThrown(cause, maxCauseBytes)];
}

/** The error text for a message from an earlier epoch than the last one that its receiver has seen. */
export const overtakenText = (to: string): string =>
  `The outbox entry for '${to}' was refused, because a later process of its node has sent there. The node's disk may be an older copy: set its clock and restart it. Check whether the entry arrived earlier before you send it again.`;

/** Returns the outcome of the message, if the receipt is for this message or a later one. */
function outcomeIn(receipt: unknown, number: MessageNumber, agent: AgentId): HandlerOutcome | undefined {
  const { success, output } = v.safeParse(receiptSchema, receipt);
  if (!success) return undefined;
  const [epoch, last, error, thrown] = output;
  const order = compareNumbers(number, [epoch, last]);
  if (order > 0) return undefined;
  if (number[0] < epoch) return { error: new QuorateError('HANDLER_FAILED', overtakenText(agent), { agent }) };
  if (order < 0 || error === undefined) return { value: undefined };
  const cause = thrown === undefined ? undefined : reviveThrown(thrownIn(thrown));
  return { error: new QuorateError('HANDLER_FAILED', error, { agent }, { cause }) };
}
