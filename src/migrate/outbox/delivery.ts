/**
 * One attempt to deliver an entry of an outbox. It sends what 0.6.0 would have sent, so a receiver of either release
 * recognises a repeat: a call by its ticket (`receipts.ts`), and a command by its number or its `addId`.
 */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { attempt, ignoring, isOneOf } from '../../base/catching.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { hubName } from '../../base/links/links.ts';
import { pause } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import { newTaskCommand } from '../../protocols/coordination/primitives/tasks/new-task.ts';
import { accepted } from '../../protocols/coordination/primitives/tasks/refusals.ts';
import { errorMessages } from '../../protocols/coordination/primitives/tasks/replies.ts';
import type { NewTask, Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { invitesRetry, unknownOutcome } from '../../protocols/messaging/outcome.ts';
import { compareNumbers, type MessageNumber, maxFormer, ticketText } from '../../protocols/messaging/receipts.ts';
import type { Registry } from '../../protocols/registry/registry.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { isRetryable, type Sent, type Store } from '../../protocols/store/store.ts';
import { overtakenText } from './receipts.ts';
import { noteKey } from './stored.ts';

/** The input of a task in an outbox. */
export interface Item {
  readonly kind: 'cast' | 'task' | 'result';
  /** Agent or queue. */
  readonly to: string;
  /** Message, task or result. */
  readonly value: Value;
  readonly method?: string | undefined;
  /** The task that a result belongs to. */
  readonly task?: Pick<Task, 'key' | 'token'> | undefined;
  /** When it expires, in milliseconds since 1970. Without `keepMs` that is the latest date. */
  readonly until: number;
  readonly keepMs: number;
}

export interface Entry {
  /** The node that has stored it. */
  readonly owner: NodeId;
  readonly key: string;
  readonly number: MessageNumber;
  /** Names its note. The entries of one receiver are sent one at a time, in the order of their numbers. */
  readonly receiver: string;
}

/** For the entries of a member that has become a site. */
export interface OutboxLinks {
  linkOf(agent: string): string | undefined;
  isUp(peer: string): boolean;
  addTask(queue: string, task: NewTask, signal: AbortSignal): Promise<unknown>;
}

export interface DeliveryParts {
  /** For the validators of the whole mesh, not of the zone. */
  readonly store: Store;
  readonly registry: Pick<Registry, 'find' | 'lookup'>;
  readonly messaging: Pick<LocalMessaging, 'call' | 'callAt' | 'wake'>;
  readonly entries: SharedEntries;
  /** Resolves when this node's writes to `entries` are on disk. */
  readonly settled: () => Promise<void>;
  readonly outbox: { readonly links: OutboxLinks | undefined };
  readonly signal: AbortSignal;
}

/** After a partition, an agent's former host may become reachable this much later than the new one; a guess. */
const rejoinMs = 2_000;
const noteSchema = v.tupleWithRest([v.number(), v.number()], v.custom<NodeId>(isNodeId));

function noteOf({ entries }: DeliveryParts, { receiver }: Entry): { number: MessageNumber; nodes: NodeId[] } {
  const note = v.safeParse(noteSchema, entries.own(noteKey(receiver)));
  const [epoch, count, ...nodes] = note.success ? note.output : ([0, 0] as const);
  return { number: [epoch, count], nodes };
}

/** Returns whether only the removal of an entry is left. */
export const hasEnded = (parts: DeliveryParts, entry: Entry): boolean =>
  compareNumbers(entry.number, noteOf(parts, entry).number) < 0;

export function noteEnded({ entries }: DeliveryParts, { receiver, number: [epoch, count] }: Entry): void {
  // Without room for the note, the receiver still recognises a repeat.
  attempt(() => entries.set(noteKey(receiver), [epoch, count + 1]), 'LIMIT_EXCEEDED');
}

/** Returns false if the receiver cannot be reached now. Throws if it refuses, or if a repeat could run twice. */
export async function deliver(parts: DeliveryParts, entry: Entry, item: Item): Promise<boolean> {
  const note = noteOf(parts, entry);
  const reached = compareNumbers(entry.number, note.number) === 0 ? note.nodes : [];
  const link = item.kind === 'cast' ? parts.outbox.links?.linkOf(item.to) : undefined;
  if (link !== undefined) return callAcross(parts, entry, item, reached, link);
  if (item.kind === 'cast') return call(parts, entry, item, reached);
  return item.kind === 'task' && parts.store.isAcrossLink ? addAcross(parts, item) : submit(parts, entry, item);
}

async function submit({ store, signal }: DeliveryParts, entry: Entry, item: Item): Promise<boolean> {
  const command: Sent =
    item.kind === 'task'
      ? additionOf(store, entry, item.value as unknown as NewTask)
      : { kind: 'tasks.finish', ...item.task, result: encodeLarge('A result', item.value) };
  const numbered = { ...command, queue: item.to, ...(entry.owner === store.self && { sent: entry.number }) };
  const options = { need: item.kind === 'task' ? 'new' : 'open', signal } as const;
  const answer = await store.client.submit(numbered, options).catch(ignoring(isRetryable));
  if (answer !== undefined) accepted(answer, { ...errorMessages, CONFLICT: () => overtakenText(item.to) });
  return answer !== undefined;
}

function additionOf(store: Store, { owner, key }: Entry, task: NewTask): Sent {
  // An outbox accepted any number, even one that `add` takes for a mistake.
  const notBefore =
    typeof task.notBefore === 'number' ? new Date(Math.max(0, Math.ceil(task.notBefore))) : task.notBefore;
  // Whichever node sends the entry, it is one addition.
  const addId = hash('sha256', `${owner} ${key}`, 'buffer').readUIntBE(0, 6);
  return { kind: 'tasks.add', tasks: [{ ...newTaskCommand(store, { ...task, notBefore }), addId }] };
}

async function call(parts: DeliveryParts, entry: Entry, item: Item, former: readonly NodeId[]): Promise<boolean> {
  const { registry, messaging, entries, store, signal } = parts;
  const { to, value, method } = item;
  // Whatever keeps a call from reaching the agent may pass.
  const found = messaging.wake(to, { signal }).then(() => registry.find(to));
  const node = (await found.catch(ignoring(QuorateError)))?.node;
  if (node === undefined) return false;
  if (former.length > maxFormer) throw unknownOutcome(to, 'moved');
  const others = former.filter((other) => other !== node);
  if (others.some((other) => entries.livenessOf(other) === 'silent')) await pause(store.clock, rejoinMs, signal);
  if (!(await noteReached(parts, entry, [...former, node]))) return false;
  const owner = entry.owner === store.self ? undefined : entry.owner;
  const idempotencyKey = ticketText({ number: entry.number, owner, former });
  // Only the drain retries, because it must look up the agent's host before each attempt.
  const options = { idempotencyKey, retries: 0, ...(method !== undefined && { method }) };
  // Only a former host knows whether the handler still runs there, and its receipt may not have reached `node` yet.
  const asked = others.findLast((other) => entries.livenessOf(other) === 'live') ?? node;
  let reached = former;
  try {
    if (registry.lookup(to)?.node === node) {
      await (former.length === 0 ? messaging.call(to, value, options) : messaging.callAt(asked, to, value, options));
      return true;
    }
  } catch (error) {
    if (isQuorateError(error, 'UNKNOWN_OUTCOME') && error.data['reason'] !== 'moved')
      reached = [...former, isNodeId(error.data['node']) ? error.data['node'] : node];
    else if (!isHeldUp(error)) throw error;
  }
  await noteReached(parts, entry, reached);
  return false;
}

/** A peer keeps no receipts, so a cast that may have arrived is not sent again. */
async function callAcross(
  parts: DeliveryParts,
  entry: Entry,
  { to, value, method }: Item,
  reached: readonly NodeId[],
  link: string,
): Promise<boolean> {
  if (!parts.outbox.links?.isUp(link)) return false;
  if (reached.length > 0) throw unknownOutcome(to, 'moved');
  try {
    if (await noteReached(parts, entry, [parts.store.self])) {
      await parts.messaging.call(to, value, { retries: 0, ...(method !== undefined && { method }) });
      return true;
    }
  } catch (error) {
    if (isOneOf(error, 'UNKNOWN_OUTCOME', 'TIMED_OUT') || !isHeldUpAcross(error)) throw error;
  }
  await noteReached(parts, entry, []);
  return false;
}

/** The hub recognises a repeat by the task's key. */
async function addAcross({ outbox: { links }, signal }: DeliveryParts, { to, value }: Item): Promise<boolean> {
  if (!links?.isUp(hubName)) return false;
  const added = links.addTask(to, value as unknown as NewTask, signal).then(() => true);
  return (await added.catch(ignoring('UNKNOWN_OUTCOME', 'TIMED_OUT', isHeldUpAcross))) ?? false;
}

/** Writes the nodes that an entry may have reached to disk. Returns false if it or the feed is full: health says so. */
async function noteReached(parts: DeliveryParts, entry: Entry, nodes: readonly NodeId[]): Promise<boolean> {
  try {
    parts.entries.set(noteKey(entry.receiver), [...entry.number, ...new Set(nodes)]);
    await parts.settled();
    return true;
  } catch (error) {
    if (isOneOf(error, 'DATA_DIR_UNUSABLE', 'ARCHIVE_UNAVAILABLE', 'LIMIT_EXCEEDED')) return false;
    throw error;
  }
}

/** Returns whether a call has not run, and may later. An operator may have to mend an archive or a `home` first. */
const isHeldUp = (error: unknown): boolean =>
  isOneOf(error, 'NOT_DELIVERED', 'ARCHIVE_UNAVAILABLE') ||
  (isQuorateError(error, 'CONFLICT') && error.data['reason'] === 'home') ||
  (isQuorateError(error, 'REJECTED') && ['circuit-open', 'rate-limited'].includes(String(error.data['reason']))) ||
  invitesRetry(error, false);

/** An operator may still widen the grant. */
const isHeldUpAcross = (error: unknown): boolean =>
  isOneOf(error, 'NOT_PERMITTED', 'NOT_DELIVERED', 'RATE_LIMITED', 'DATA_DIR_UNUSABLE') || isRetryable(error);
