/**
 * Records this node's delivery progress for each receiver, on disk, before a message is sent. A note holds a message
 * number and a list of nodes. All earlier messages have ended, and this message may have reached those nodes.
 *
 * A restarted process therefore does not repeat an ended message, even if the zone could not remove it yet. The note
 * also shows the new host of a moved agent which nodes to ask for a receipt.
 */

import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { compareNumbers, type MessageNumber } from '../../protocols/messaging/receipts.ts';
import { type EntryKey, entryKeys, type KeyFamily } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';

const noteKey = entryKeys.deliveryNote;
const noteSchema = v.tupleWithRest([v.number(), v.number()], v.custom<NodeId>(isNodeId));

export class DeliveryNotes {
  /** Whether the previous process of this node left any notes. */
  readonly isContinued: boolean;
  readonly #entries: SharedEntries;
  readonly #settled: () => Promise<void>;
  /** The lowest number in the notes of the previous process. */
  readonly #oldest: MessageNumber | undefined;

  /** `settled` resolves when the writes to `entries` are on disk. */
  constructor(entries: SharedEntries, former: readonly FormerFeed[], settled: () => Promise<void>) {
    this.#entries = entries;
    this.#settled = settled;
    const written = formerEntries(entries, former, noteKey);
    for (const [key, value] of written) this.#write(key, value);
    this.isContinued = written.length > 0;
    const notes = written.flatMap(([key]) => this.#read(key.slice(noteKey.prefix.length)) ?? []);
    this.#oldest = notes.map(({ number }) => number).sort(compareNumbers)[0];
  }

  /** Returns false if the previous process has ended this message, whoever its receiver is. */
  mayBeOpen(number: MessageNumber): boolean {
    return this.#oldest !== undefined && compareNumbers(number, this.#oldest) >= 0;
  }

  /** Creates the note for a receiver that has a pending message, unless it exists. */
  expect(receiver: string, number: MessageNumber): void {
    if (this.#read(receiver) === undefined) this.#write(noteKey(receiver), [...number]);
  }

  hasEnded(receiver: string, number: MessageNumber): boolean {
    const note = this.#read(receiver);
    return note !== undefined && compareNumbers(number, note.number) < 0;
  }

  /** Returns true if a note shows that this message has not ended on this node. */
  isOpen(receiver: string, number: MessageNumber): boolean {
    return this.#read(receiver) !== undefined && !this.hasEnded(receiver, number);
  }

  /** Returns the nodes that the message may have reached. */
  reached(receiver: string, number: MessageNumber): readonly NodeId[] {
    const note = this.#read(receiver);
    return note !== undefined && compareNumbers(number, note.number) === 0 ? note.nodes : [];
  }

  /** Records that the message may reach `node`, and resolves when that is on disk. Rejects with `DATA_DIR_UNUSABLE`. */
  async sending(receiver: string, number: MessageNumber, node: NodeId): Promise<void> {
    const reached = this.reached(receiver, number);
    if (!reached.includes(node)) this.#entries.set(noteKey(receiver), [...number, ...reached, node]);
    await this.#settled();
  }

  ended(receiver: string, [epoch, count]: MessageNumber): void {
    this.#write(noteKey(receiver), [epoch, count + 1]);
  }

  /** Deletes the note of a receiver that has no pending messages. */
  forget(receiver: string): void {
    this.#entries.delete(noteKey(receiver));
  }

  #write(key: EntryKey, value: Value): void {
    // This node may have exceeded its storage quota. Delivery continues, because receivers detect duplicates.
    attempt(() => this.#entries.set(key, value), 'LIMIT_EXCEEDED', 'PAYLOAD_TOO_LARGE', 'STOPPED');
  }

  #read(receiver: string): { readonly number: MessageNumber; readonly nodes: readonly NodeId[] } | undefined {
    const { success, output } = v.safeParse(noteSchema, this.#entries.own(noteKey(receiver)));
    if (!success) return undefined;
    const [epoch, count, ...nodes] = output;
    return { number: [epoch, count], nodes };
  }
}

/** Returns the entries that the previous process of this node wrote under the keys of a family. */
export function formerEntries(
  { self }: SharedEntries,
  former: readonly FormerFeed[],
  { prefix }: KeyFamily,
): [EntryKey, Value][] {
  const ours = former.filter(({ author, store }) => author === self && store === 'entries');
  return ours
    .flatMap((feed) => [...feed.entries])
    .filter((entry): entry is [EntryKey, Value] => entry[0].startsWith(prefix));
}
