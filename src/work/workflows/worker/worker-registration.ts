/**
 * Registers this node as a worker. Each renewal of its session tells the validators what the node defines. A worker
 * that rests (`journal/worker-leases.ts`) executes nothing until it has a lease again.
 */

import * as v from 'valibot';
import { isQuorateError } from '../../../base/errors.ts';
import { delay } from '../../../base/runtime/clock.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { KeptLease, Sent, Store } from '../../../protocols/store/store.ts';
import { isExpected, leaseFromNow, parseReply } from '../../../protocols/store/store.ts';
import { forEver, workerLeaseMs as leaseMs, maxNodeName, restTopic } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { subjectsTurn } from '../journal/rows/large-runs.ts';
import type { Definition } from './definitions.ts';

export interface RegistrationParts {
  readonly store: Store;
  readonly stopping: AbortSignal;
  readonly served: () => readonly Definition[];
  readonly servesBulk: () => boolean;
  /** Returns the kinds for whose agents an outsider works. */
  readonly kinds?: () => readonly string[];
  /** Returns the most runs of a definition that this node takes. */
  readonly limitOf: (definition: Definition) => number;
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

export class WorkerRegistration {
  readonly #parts: RegistrationParts;
  /** Counts the leases of this process. A new lease makes the validators reassign the runs of earlier ones. */
  #turn = 0;
  #lease: KeptLease | undefined;
  #idleRenewals = 0;
  /** Set during a rest, which aborting it ends. */
  #resting: AbortController | undefined;
  /** The spare slots of each definition, as last announced. */
  #announcedSpare: readonly number[] = [];
  /** The last agreed time received, and the local time of its receipt. */
  #agreed = { time: 0, heardAt: 0 };

  constructor(parts: RegistrationParts) {
    this.#parts = parts;
  }

  get hasBegun(): boolean {
    return this.#turn > 0;
  }

  agreedNow(): number {
    return this.#agreed.time + this.#parts.store.clock.now() - this.#agreed.heardAt;
  }

  /** Tells the validators what this node serves now. Never rejects: on failure, the next renewal does it. */
  async announce(options: OrderingOptions = { signal: this.#parts.stopping }): Promise<void> {
    this.#idleRenewals = 0;
    this.#resting?.abort();
    if (this.hasBegun) await this.#attend(options).catch((error: unknown) => this.#report(error));
    else if (!this.#parts.store.isAcrossLink) void this.#serve();
  }

  /** Call it when steps begin to wait for slots. Other nodes must not hand runs to slots that are no longer spare. */
  withdrawSpareSlots(): void {
    const served = this.#parts.served();
    if (served.some(({ slots }, at) => slots.hasWaiters && (this.#announcedSpare[at] ?? 0) > 0)) void this.announce();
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
    if (!afterRest) this.#turn += 1;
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
        renewal: () => this.#heartbeat(),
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
    // The spare slots that were announced last stay valid while the worker rests.
    this.#idleRenewals = wasIdle() && !this.#announcedSpare.includes(0) ? this.#idleRenewals + 1 : 0;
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
    this.#onAnswer(await this.#parts.store.client.submit(this.#heartbeat(), options));
  }

  #heartbeat(): Sent {
    const { nameOf, self, load } = this.#parts.store;
    const served = this.#parts.served();
    this.#announcedSpare = served.map(({ slots }) => (load?.isBusy ? 0 : slots.spare));
    const named = served.flatMap(({ namedKeys }, index) => (namedKeys ? [index] : []));
    return {
      kind: 'journal.attend',
      session: this.#session,
      leaseMs,
      serves: served.map(({ name, since, version, keepMs }) =>
        keepMs === undefined ? [name, since, version] : [name, since, version, Math.min(keepMs, forEver)],
      ),
      name: nameOf(self).slice(0, maxNodeName),
      spare: this.#announcedSpare,
      ...(this.#parts.kinds && { kinds: this.#parts.kinds() }),
      ...(this.#parts.servesBulk() && { bulk: true }),
      limits: served.map(this.#parts.limitOf),
      ...(named.length > 0 && { namedKeys: named }),
    };
  }

  #onAnswer(answer: Answer): undefined {
    this.#agreed = { time: parseReply(v.number(), accepted(answer)), heardAt: this.#parts.store.clock.now() };
  }
}
