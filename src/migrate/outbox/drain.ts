/**
 * Sends the entries that are left in the outboxes of a zone (`stored.ts`), and removes each when it has ended. An entry
 * that is refused or expires moves to the zone's queue `quorate/undelivered`, so that nothing is lost.
 *
 * Only one node sends an outbox at a time, by the rules of 0.6.0. Its owner does while the zone's lock of that name is
 * free. When the owner has been away for ten minutes, another node takes the lock, and holds it until the owner is back.
 */

import * as v from 'valibot';
import { ignoring, reportUnless } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { printable } from '../../base/reporting/printable.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import { pause } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import { describeThrown, withCauses } from '../../base/thrown.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import type { Lock } from '../../protocols/coordination/primitives/locks/locks.ts';
import type { Tasks } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import { compareNumbers } from '../../protocols/messaging/receipts.ts';
import { givenName } from '../../protocols/store/store.ts';
import { type DeliveryParts, deliver, type Entry, hasEnded, type Item, noteEnded } from './delivery.ts';
import { ownerOfOutbox } from './stored.ts';

export interface DrainParts extends DeliveryParts {
  readonly coordination: Pick<Coordination, 'tasks' | 'lock' | 'inspect'>;
  readonly logger: Logger;
}

/** How long a node may be absent before another takes over. One of 0.6.0 checks the lock only after half of this. */
const awayMs = 600_000;
/** An entry expires only after this process has tried for this long, or for its `keepMs`: a clock may be wrong. */
const leastMs = 3_600_000;
/** How long a stop waits for the entries of other nodes that are in flight. The next sender would repeat them. */
const finishMs = 10_000;
/** The most outboxes that are sent at a time. Members can invent nodes, so any excess has to wait. */
const maxSent = 64;
const firstPauseMs = 50;
const longestPauseMs = 2_000;
const undeliveredQueue = 'quorate/undelivered';
const inZone = { scope: 'zone' } as const;

/** Another node may be malicious, and may have stored anything. */
const itemSchema = v.object({
  kind: v.picklist(['cast', 'task', 'result']),
  // Otherwise it could make this node add a task to its own outbox, and send that in its own name.
  to: v.pipe(
    givenName,
    v.check((to) => ownerOfOutbox(to) === undefined),
  ),
  method: v.optional(givenName),
  // Strict, because these fields are copied into a command.
  task: v.optional(v.strictObject({ key: v.unknown(), token: v.unknown() })),
  until: v.number(),
  keepMs: v.number(),
});

interface Outbox {
  readonly tasks: Tasks<Item>;
  /** Undefined for this node's own outbox. */
  readonly lock: Lock | undefined;
  /** Monotonic time at which this process began to send it. */
  readonly since: number;
}

export class OutboxDrain {
  readonly #parts: DrainParts;
  /** The absent nodes with entries: how many, and the monotonic time at which the node was first missed. */
  readonly #away = new Map<NodeId, { readonly since: number; count: number }>();
  readonly #sending = new Map<NodeId, Promise<void>>();
  /** The entries that have been read and have not ended, with their agent or queue. */
  readonly #waiting = new Map<Entry, string>();
  #isFinishing = false;

  constructor(parts: DrainParts) {
    this.#parts = parts;
  }

  /** Takes the number of entries in each outbox of the zone, and begins to send those that are this node's task. */
  update(unsent: ReadonlyMap<NodeId, number>): void {
    const { store, entries } = this.#parts;
    const present = new Set(entries.nodes());
    for (const node of this.#away.keys()) if (present.has(node) || !unsent.has(node)) this.#away.delete(node);
    for (const [owner, count] of unsent) {
      const since = this.#away.get(owner)?.since ?? store.clock.now();
      if (!present.has(owner)) this.#away.set(owner, { since, count });
      const isDue = owner === store.self || (store.clock.now() - since >= awayMs && this.#sending.size < maxSent);
      if (!isDue || this.#sending.has(owner)) continue;
      // The next update tries again. `TIMED_OUT` means that another node has the lock.
      const sent = this.#sendOutbox(owner).catch(reportUnless(store.onError, 'sending an outbox', QuorateError));
      this.#sending.set(
        owner,
        sent.finally(() => this.#sending.delete(owner)),
      );
    }
  }

  findings(): Finding[] {
    const orphaned = [...this.#away].filter(([node]) => !this.#sending.has(node));
    const count = orphaned.reduce((sum, [, away]) => sum + away.count, this.#waiting.size);
    if (count === 0) return [];
    const [first] = this.#waiting;
    const owner = first?.[0].owner ?? orphaned[0]?.[0];
    const next = first ? `The next is for '${printable(first[1])}'` : 'Their node is away, so another will send them';
    const found = `${count} ${count === 1 ? 'entry' : 'entries'} of an outbox ${count === 1 ? 'has' : 'have'} not been delivered yet`;
    const advice = `${next}. Each is sent when its receiver can be reached. To see or cancel them: quorate tasks list zone/${this.#parts.store.zone}/outbox/${owner}`;
    return [warn('outbox', found, advice)];
  }

  /** Begins no more attempts, and waits for those that only this node could recognise as sent. */
  async finish(): Promise<void> {
    const { self, clock } = this.#parts.store;
    this.#isFinishing = true;
    const ofOthers = [...this.#sending].flatMap(([owner, sent]) => (owner === self ? [] : [sent]));
    await within(clock, finishMs, Promise.all(ofOthers));
  }

  async #sendOutbox(owner: NodeId): Promise<void> {
    const { coordination, store } = this.#parts;
    const name = `outbox/${owner}`;
    await using lock = owner === store.self ? undefined : await coordination.lock(name, { ...inZone, wait: false });
    const outbox: Outbox = { tasks: coordination.tasks<Item>(name, inZone), lock, since: store.clock.now() };
    const found = await this.#read(owner, outbox.tasks);
    for (const [entry, to] of found) this.#waiting.set(entry, to);
    const sendInOrder = async (queued: readonly [Entry, string][]): Promise<void> => {
      for (const [entry] of queued) {
        if (!(await this.#send(entry, outbox))) return;
        this.#waiting.delete(entry);
      }
    };
    const report = reportUnless(store.onError, 'sending from an outbox', QuorateError);
    const byReceiver = Map.groupBy(found, ([{ receiver }]) => receiver);
    await Promise.all(byReceiver.values().map((queued) => sendInOrder(queued).catch(report)));
    for (const [entry] of found) this.#waiting.delete(entry);
    this.#away.delete(owner);
  }

  /** Returns the entries in order, each with its agent or queue, and cancels the tasks that are none. */
  async #read(owner: NodeId, tasks: Tasks<Item>): Promise<[Entry, string][]> {
    const { store, signal } = this.#parts;
    const found: [Entry, string][] = [];
    const isOwn = owner === store.self;
    for await (const { key, input, addedBy } of tasks.list({ state: 'ready', signal })) {
      const [, epoch, count] = /^(\d{1,16})\.(\d{1,16})\./.exec(key) ?? [];
      const number = [Number(epoch), Number(count)] as const;
      // Any member can add to this queue. Its tasks must not be sent in the owner's name.
      const isValid = addedBy === owner && number.every(Number.isSafeInteger) && (isOwn || v.is(itemSchema, input));
      if (isValid && input !== undefined) {
        const receiver = `${input.kind === 'cast' ? 'agent' : 'queue'}${isOwn ? '' : ` of ${owner}`} ${input.to}`;
        found.push([{ owner, key, number, receiver }, input.to]);
      } else if (!isValid) await tasks.cancel(key, { signal });
    }
    return found.sort(([one], [other]) => compareNumbers(one.number, other.number));
  }

  /** Returns true when the entry has ended and is removed, and false if it is left to the next sender. */
  async #send(entry: Entry, outbox: Outbox): Promise<boolean> {
    const { store, entries, signal } = this.#parts;
    const backoff = new Backoff(store.rng, firstPauseMs, longestPauseMs);
    const isOwnerBack = (): boolean => outbox.lock !== undefined && entries.livenessOf(entry.owner) === 'live';
    while (!this.#isFinishing && outbox.lock?.held !== false && !isOwnerBack()) {
      // The zone may be without a quorum, or full. The entry stays, and its receiver recognises a repeat.
      if (await this.#attempt(entry, outbox).catch(ignoring(QuorateError))) return true;
      await pause(store.clock, backoff.next(), signal);
    }
    return false;
  }

  async #attempt(entry: Entry, { tasks, lock, since }: Outbox): Promise<boolean> {
    const { coordination, signal } = this.#parts;
    const taken = lock ? undefined : await coordination.inspect(`outbox/${entry.owner}`, { ...inZone, signal });
    if (taken !== undefined && taken.holders.length > 0) return false;
    // Another node may have sent it meanwhile, or an operator may have cancelled it.
    const stored = await tasks.get(entry.key, { signal });
    if (stored?.state !== 'ready') return true;
    if (!hasEnded(this.#parts, entry) && !(await this.#end(entry, stored.input as Item, since))) return false;
    await tasks.cancel(entry.key, { signal });
    // A cancelled task keeps its message for a day. Only an owner of 0.6.0 that was away needs that.
    if (lock === undefined) await tasks.delete(entry.key, { signal });
    return true;
  }

  /** Delivers an entry or sets it aside. Returns false if it has to wait. */
  async #end(entry: Entry, item: Item, since: number): Promise<boolean> {
    const { store, signal } = this.#parts;
    const isLate = store.clock.wallNow() >= item.until && store.clock.now() - since >= Math.min(item.keepMs, leastMs);
    try {
      if (isLate) throw new QuorateError('TIMED_OUT', 'Its keepMs has passed without an answer.');
      if (!(await deliver(this.#parts, entry, item))) return false;
    } catch (error) {
      if (signal.aborted || isQuorateError(error, 'STOPPED')) throw error;
      await this.#setAside(entry, item, error);
    }
    noteEnded(this.#parts, entry);
    return true;
  }

  async #setAside({ owner, key }: Entry, { kind, to, method, value }: Item, failure: unknown): Promise<void> {
    const { coordination, store, logger, signal } = this.#parts;
    const thrown = describeThrown(failure);
    const error = withCauses(thrown.message, thrown);
    const task = { key: `${owner}/${key}`, input: { kind, to, method, value, error } };
    await coordination.tasks(undeliveredQueue, inZone).add(task, { signal }).catch(ignoring('ALREADY_EXISTS'));
    const kept = `It is kept as a task of the queue zone/${store.zone}/${undeliveredQueue}.`;
    logger.warn(printable(`The entry of an outbox for '${to}' has failed: ${error} ${kept}`), { key: task.key });
  }
}
