/** One attempt to deliver a message of an outbox: a call to an agent, or a command to a task queue. */
import * as v from 'valibot';
import { type Expected, isOneOf, reportUnless } from '../../base/catching.ts';
import { numberFrom } from '../../base/checks/arguments.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { hubName } from '../../base/links/links.ts';
import { pause } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import { keptTaskCommand } from '../../protocols/coordination/primitives/tasks/new-task.ts';
import { accepted } from '../../protocols/coordination/primitives/tasks/refusals.ts';
import { errorMessages } from '../../protocols/coordination/primitives/tasks/replies.ts';
import type { NewTask, Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { invitesRetry, unknownOutcome } from '../../protocols/messaging/outcome.ts';
import { maxFormer, ticketText } from '../../protocols/messaging/receipts.ts';
import type { Registry } from '../../protocols/registry/registry.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { givenName, isRetryable, type Sent, type Store } from '../../protocols/store/store.ts';
import type { DeliveryNotes } from './delivery-notes.ts';
import { type OutboxStore, ownerOfOutbox, type StoredMessage } from './outbox-store.ts';
import { overtakenText } from './shared-receipts.ts';

/**
 * After a partition, the former host of an agent may become reachable this much later than the new one; a guess.
 * Milliseconds.
 */
const rejoinMs = 2_000;
/**
 * The longest `keepMs` of a message in the outbox.
 * @limit Calls
 */
export const maxKeepMs = 30 * 86_400_000;

type Kind = 'cast' | 'task' | 'result';
export interface Item {
  readonly kind: Kind;
  /** Agent or queue. */
  readonly to: string;
  /** Message, task or result. */
  readonly value: Value;
  readonly method?: string | undefined;
  /** The task that a result belongs to. */
  readonly task?: Pick<Task, 'key' | 'token'> | undefined;
  /** Wall clock, milliseconds since 1970. */
  readonly until: number;
  readonly keepMs: number;
}

export const itemSchema = v.object({
  kind: v.picklist(['cast', 'task', 'result']),
  // Otherwise the owner could make this node add a task to its own outbox, and send that in its own name.
  to: v.pipe(
    givenName,
    v.check((to) => ownerOfOutbox(to) === undefined),
  ),
  method: v.optional(givenName),
  // Strict, because these fields are copied into a command.
  task: v.optional(v.strictObject({ key: v.unknown(), token: v.unknown() })),
  until: v.number(),
  keepMs: numberFrom(1, maxKeepMs),
});

/** A message, and what is kept between the attempts to deliver it. */
export interface Attempts {
  readonly message: StoredMessage<Item>;
  readonly receiver: string;
  /** The nodes that the message may have reached. */
  reached: readonly NodeId[];
  /** What the attempts share, so that a large value is loaded and encoded once. Dropped when the message ends. */
  loaded?: Item | undefined;
  command?: Sent | undefined;
}

export interface DeliveryParts {
  /** The tools for the validators of the whole mesh, not of the zone. */
  readonly store: Store;
  readonly registry: Pick<Registry, 'find' | 'lookup'>;
  readonly messaging: Pick<LocalMessaging, 'call' | 'callAt' | 'wake'>;
  readonly entries: SharedEntries;
  /** Returns undefined in a mesh without links. */
  readonly across: () => OutboxLinks | undefined;
}

/** The outbox takes nothing for the other side of a link. It only delivers what it had before a member became a site. */
export interface OutboxLinks {
  linkOf(agent: string): string | undefined;
  isUp(peer: string): boolean;
  addTask(queue: string, task: NewTask, signal: AbortSignal): Promise<unknown>;
}

interface OfOutbox {
  /** The node on whose behalf the outbox sends, or undefined for this node's own. */
  readonly owner: NodeId | undefined;
  readonly kept: OutboxStore<Item>;
  readonly notes: DeliveryNotes;
  readonly signal: AbortSignal;
}

export class Delivery {
  readonly #parts: DeliveryParts & OfOutbox;

  constructor(parts: DeliveryParts & OfOutbox) {
    this.#parts = parts;
  }

  /** Returns the peer that has the receiver, if that is across a link. */
  linkOf({ kind, to }: Pick<Item, 'kind' | 'to'>): string | undefined {
    if (kind === 'cast') return this.#parts.across()?.linkOf(to);
    return this.#parts.store.isAcrossLink ? hubName : undefined;
  }

  /** Makes one delivery attempt. Returns false if the receiver is unreachable, and throws if it refuses. */
  async attempt(sending: Attempts): Promise<boolean> {
    const { store, owner, signal } = this.#parts;
    const { key, number, item } = sending.message;
    const { kind, to: queue, task: done } = item;
    const link = kind === 'result' ? undefined : this.linkOf(item);
    if (link !== undefined) return this.#deliverAcross(sending, link);
    if (kind === 'cast') return this.#deliver(sending);
    const value = await this.load(sending);
    try {
      const origin = `${owner ?? store.self} ${key}`;
      sending.command ??=
        kind === 'task'
          ? {
              kind: 'tasks.add',
              tasks: [keptTaskCommand(store, value as unknown as NewTask, origin)],
            }
          : { kind: 'tasks.finish', ...done, result: encodeLarge('A result', value) };
      const command = { ...sending.command, queue, ...(owner === undefined && { sent: number }) };
      const options = { need: kind === 'task' ? 'new' : 'open', signal } as const;
      accepted(await store.client.submit(command, options), { ...errorMessages, CONFLICT: () => overtakenText(queue) });
      return true;
    } catch (error) {
      if (isRetryable(error)) return false;
      throw error;
    }
  }

  /** Returns the value of a message. A large one is loaded from the zone, however long that is unreachable. */
  async load(sending: Attempts): Promise<Value> {
    const { store, kept, signal } = this.#parts;
    const { key, item, isLarge } = sending.message;
    if (!isLarge) return item.value;
    const forever = { signal, retryUnsent: true, withinMs: Number.POSITIVE_INFINITY };
    sending.loaded ??= await store.client.retry(() => kept.load(key), forever);
    if (sending.loaded === undefined) throw cancelled(item.to);
    return sending.loaded.value;
  }

  async #deliver(sending: Attempts): Promise<boolean> {
    const { registry, messaging, entries, store, owner, notes, signal } = this.#parts;
    const { message, receiver } = sending;
    const { number, item } = message;
    const { to, method } = item;
    const awake = messaging.wake(to, { signal });
    // Whatever keeps a call from reaching the agent may pass before the message expires.
    const node = (await awake.then(() => registry.find(to)).catch(this.#unless(isQuorateError)))?.node;
    if (node === undefined) return false;
    const value = await this.load(sending);
    // The ticket may name `node` too: the call follows an agent that moves away from there.
    const former = sending.reached;
    if (former.length > maxFormer) throw unknownOutcome(to, 'moved');
    try {
      await notes.sending(receiver, number, node);
    } catch (error) {
      // The health check reports a full disk or feed.
      this.#unless('DATA_DIR_UNUSABLE', 'LIMIT_EXCEEDED', 'STOPPED')(error);
      return false;
    }
    const others = former.filter((other) => other !== node);
    if (others.some((other) => entries.livenessOf(other) === 'silent')) await pause(store.clock, rejoinMs, signal);
    if (registry.lookup(to)?.node !== node) return false;
    const idempotencyKey = ticketText({ number, owner: owner, former });
    // Only this outbox retries, because it must look up the agent's host before each attempt.
    const options = { idempotencyKey, retries: 0, ...(method !== undefined && { method }) };
    // Only a former host knows whether the handler still runs there, and its receipt may not have reached `node` yet.
    const asked = others.findLast((other) => entries.livenessOf(other) === 'live') ?? node;
    try {
      await (former.length === 0 ? messaging.call(to, value, options) : messaging.callAt(asked, to, value, options));
      return true;
    } catch (error) {
      const isUnknown = isQuorateError(error, 'UNKNOWN_OUTCOME') && error.data['reason'] !== 'moved';
      if (isUnknown) {
        const last = String(error.data['node']);
        sending.reached = [...new Set([...former, isNodeId(last) ? last : node])];
      }
      const isNotReached = isQuorateError(error, 'NOT_DELIVERED') || cannotWakeYet(error) || isHeldBack(error);
      if (isUnknown || isNotReached || invitesRetry(error, false)) return false;
      throw error;
    }
  }

  /** A task has its key. A peer keeps no receipts, so a cast that may have arrived is not sent again. */
  async #deliverAcross(sending: Attempts, link: string): Promise<boolean> {
    const { messaging, store, notes, signal } = this.#parts;
    const across = this.#parts.across();
    if (!across?.isUp(link)) return false;
    const { number, item } = sending.message;
    const { kind, to, method } = item;
    if (sending.reached.length > 0) throw unknownOutcome(to, 'moved');
    const value = await this.load(sending);
    try {
      if (kind === 'task') await across.addTask(to, value as unknown as NewTask, signal);
      else {
        await notes.sending(sending.receiver, number, store.self);
        await messaging.call(to, value, { retries: 0, ...(method !== undefined && { method }) });
      }
      return true;
    } catch (error) {
      const mayHaveArrived = isOneOf(error, 'UNKNOWN_OUTCOME', 'TIMED_OUT');
      // An operator may still widen the grant.
      const isHeldUp = isOneOf(error, 'NOT_PERMITTED', 'NOT_DELIVERED', 'RATE_LIMITED', 'DATA_DIR_UNUSABLE');
      if (mayHaveArrived ? kind === 'cast' : !isHeldUp && !isRetryable(error)) throw error;
      return false;
    }
  }

  #unless(...expected: readonly Expected[]): (error: unknown) => undefined {
    return reportUnless(this.#parts.store.onError, 'sending from the outbox', ...expected);
  }
}

/** Returns whether the receiver sleeps until an operator has mended its archive or its `home`. */
const cannotWakeYet = (error: unknown): boolean =>
  isQuorateError(error, 'ARCHIVE_UNAVAILABLE') ||
  (isQuorateError(error, 'CONFLICT') && error.data['reason'] === 'home');

/** Returns whether a breaker or a rate limit of this node stopped the call. The receiver has refused nothing then. */
const isHeldBack = (error: unknown): boolean =>
  isQuorateError(error, 'REJECTED') && ['circuit-open', 'rate-limited'].includes(String(error.data['reason']));

export const cancelled = (to: string): QuorateError =>
  new QuorateError(
    'GRANT_LOST',
    `The outbox entry for '${to}' was cancelled, or another node of the zone sent it while this node was offline. Check whether it arrived before you send it again.`,
    { to, reason: 'cancelled' },
  );
