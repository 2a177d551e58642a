/**
 * Registers this node as a worker. One lease covers all the workflows that it offers (`offers.ts`). A worker
 * that rests (`journal/worker-leases.ts`) executes nothing until it has a lease again.
 */

import { isQuorateError } from '../../../base/errors.ts';
import { delay } from '../../../base/runtime/clock.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { KeptLease, Sent, Store } from '../../../protocols/store/store.ts';
import { isExpected, leaseFromNow } from '../../../protocols/store/store.ts';
import { workerLeaseMs as leaseMs, restTopic } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { subjectsTurn } from '../journal/rows/large-runs.ts';
import { maxNodeName } from '../journal/worker-commands.ts';
import { Offers, type OffersParts } from './offers.ts';

export interface RegistrationParts extends OffersParts {
  readonly servesReserved: () => boolean;
  /** Returns the kinds for whose agents an outsider works. */
  readonly kinds?: () => readonly string[];
  /** Returns true if the worker has had no run since the last call, and may rest. */
  readonly wasIdle: () => boolean;
  /** Called when a lease is acquired, and when it has ended. */
  readonly onBegin: (afterRest: boolean) => void;
  readonly onEnd: () => void;
}

/** A worker rests after this many renewals in a row at which it was idle: 20 s. */
const renewalsBeforeRest = 8;
/** An event ends a rest. This reading only makes up for one that was lost. Milliseconds. */
const rereadMs = 60_000;
/** Delay before a retry after the validators rejected this node's workflows. */
const refusedMs = 10_000;

/** The last turn in each group. An outsider that comes back must not take up the session and catalog of its last stay. */
const lastTurns = new WeakMap<Store['client'], number>();

export class WorkerRegistration {
  readonly offers: Offers;
  readonly #parts: RegistrationParts;
  /** Counts the leases of this process. A new lease makes the validators reassign the runs of earlier ones. */
  #turn = 0;
  #lease: KeptLease | undefined;
  #idleRenewals = 0;
  /** Set during a rest, which aborting it ends. */
  #resting: AbortController | undefined;
  /** The last agreed time received, and the local time of its receipt. */
  #agreed = { time: 0, heardAt: 0 };

  constructor(parts: RegistrationParts) {
    this.#parts = parts;
    this.offers = new Offers({
      ...parts,
      attendance: () => this.#attendance(),
      onError: (error) => this.#report(error),
    });
  }

  get hasBegun(): boolean {
    return this.#turn > 0;
  }

  agreedNow(): number {
    return this.#agreed.time + this.#parts.store.clock.now() - this.#agreed.heardAt;
  }

  /** Tells the validators of these workflows, and of what else has changed. Never rejects: renewals make up for that. */
  async announce(workflows: Iterable<string>): Promise<void> {
    const { store, stopping } = this.#parts;
    for (const workflow of workflows) this.offers.onChanged(workflow);
    this.#endRest();
    if (this.hasBegun) await (this.offers.send() ?? this.#attendOnce({ signal: stopping }));
    else if (!store.isAcrossLink) void this.#serve();
  }

  /** Tells the validators that this node serves nothing any more. */
  announceLeaving(timeoutMs: number): void {
    this.offers.onLeaving();
    this.#endRest();
    void this.#attendOnce({ timeoutMs });
  }

  /** Call it when steps begin to wait for slots. Other nodes must not hand runs to slots that are no longer spare. */
  withdrawSpareSlots(workflow: string): void {
    const versions = this.#parts.versionsOf(workflow);
    if (versions.some((one) => one.slots.hasWaiters && this.offers.announcedSpareOf(one) > 0))
      void this.announce([workflow]);
  }

  /** Gives up all runs, and acquires a new lease. */
  restart(): void {
    if (this.#lease === undefined) return;
    this.end();
    if (!this.#parts.stopping.aborted) void this.#serve();
  }

  end(): void {
    this.#lease?.end();
    this.#lease = undefined;
    this.#parts.onEnd();
  }

  async #serve(afterRest = false): Promise<void> {
    const { store, stopping: signal, onBegin } = this.#parts;
    const { client, clock } = store;
    if (!afterRest) {
      this.#turn = (lastTurns.get(client) ?? 0) + 1;
      lastTurns.set(client, this.#turn);
    }
    this.#idleRenewals = 0;
    try {
      const lease = await client.retry(
        async (within) => {
          const beginning = leaseFromNow(clock, leaseMs);
          await this.#attend(within);
          return beginning;
        },
        { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true },
      );
      if (signal.aborted) return;
      this.#lease = store.sessions.keep({
        leaseMs,
        lease,
        what: 'the workflows of this node',
        renewal: () => this.offers.renewal(),
        onAnswer: (answer) => this.#onRenewed(answer),
        onLost: () => this.restart(),
      });
      onBegin(afterRest);
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return;
      this.#report(error);
      // The validators rejected the announcement. They may have space later.
      await delay(clock, refusedMs, signal);
      if (!signal.aborted) void this.#serve();
    }
  }

  #onRenewed(answer: Answer): undefined {
    const { wasIdle } = this.#parts;
    this.#onAnswer(answer);
    this.#idleRenewals = wasIdle() && this.offers.areSettled ? this.#idleRenewals + 1 : 0;
    if (this.#idleRenewals >= renewalsBeforeRest) void this.#rest();
  }

  /** Gives up the lease, and acquires another when the rest is over or has failed. */
  async #rest(): Promise<void> {
    const { stopping } = this.#parts;
    this.end();
    this.#resting = new AbortController();
    const signal = firstOf(stopping, this.#resting.signal);
    try {
      await this.#untilRestEnds(signal);
    } catch (error) {
      if (!signal.aborted) this.#report(error);
    }
    this.#resting.abort();
    this.#resting = undefined;
    if (!stopping.aborted) await this.#serve(true);
  }

  #endRest(): void {
    this.#idleRenewals = 0;
    this.#resting?.abort();
  }

  async #untilRestEnds(signal: AbortSignal): Promise<void> {
    const { client, self: node } = this.#parts.store;
    const since = accepted(await client.submit({ kind: 'journal.rest', session: this.#session }, { signal }));
    if (since === undefined) return;
    await client.until({
      topic: restTopic(node),
      everyMs: rereadMs,
      signal,
      fromEvent: () => true,
      async read(within) {
        const answer = await client.query({ kind: 'journal.restingSince', node }, { signal: within });
        return accepted(answer) === since ? undefined : true;
      },
    });
  }

  get #session(): readonly [epoch: number, turn: number] {
    return [this.#parts.store.epoch, subjectsTurn + this.#turn];
  }

  #report(error: unknown): void {
    const { stopping, store } = this.#parts;
    if (!stopping.aborted && !isExpected(error)) store.onError(error, 'taking runs of workflows');
  }

  async #attend(options: OrderingOptions): Promise<void> {
    this.#onAnswer(await this.#parts.store.client.submit(this.offers.renewal(), options));
  }

  #attendOnce(options: OrderingOptions): Promise<void> {
    return this.#attend(options).catch((error: unknown) => this.#report(error));
  }

  #attendance(): Sent {
    const { nameOf, self } = this.#parts.store;
    return {
      kind: 'journal.attend',
      session: this.#session,
      leaseMs,
      name: nameOf(self).slice(0, maxNodeName),
      ...(this.#parts.kinds && { kinds: this.#parts.kinds() }),
      ...(this.#parts.servesReserved() && { bulk: true }),
    };
  }

  #onAnswer(answer: Answer): undefined {
    this.#agreed = { time: this.offers.onRenewed(answer), heardAt: this.#parts.store.clock.now() };
  }
}
