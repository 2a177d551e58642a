/** Registers this node as a worker. Each renewal of its session tells the validators what the node defines. */

import * as v from 'valibot';
import { isQuorateError } from '../../../base/errors.ts';
import { delay } from '../../../base/runtime/clock.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { KeptLease, Sent, Store } from '../../../protocols/store/store.ts';
import { isExpected, leaseFromNow, parseReply } from '../../../protocols/store/store.ts';
import { forEver, maxNodeName } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { subjectsTurn } from '../journal/rows/large-runs.ts';
import type { Definition } from './definitions.ts';

export interface RegistrationParts {
  readonly store: Store;
  readonly stopping: AbortSignal;
  readonly served: () => readonly Definition[];
  /** Returns the kinds for whose agents an outsider works. */
  readonly kinds?: () => readonly string[];
  /** Returns the most runs of a definition that this node takes. */
  readonly limitOf: (definition: Definition) => number;
  /** Called when a lease is acquired, and when it has ended. */
  readonly onBegin: () => void;
  readonly onEnd: () => void;
}

/** Time until the runs of an unresponsive node move to another node. Locks use the same default. */
export const leaseMs = 10_000;
/** Delay before a retry after the validators rejected this node's workflows. */
const refusedMs = 10_000;

export class WorkerRegistration {
  readonly #parts: RegistrationParts;
  /** Counts the leases of this process. A new lease makes the validators reassign the runs of earlier ones. */
  #turn = 0;
  #lease: KeptLease | undefined;
  /** The spare slots of each definition, as last announced. */
  #offered: readonly number[] = [];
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
    if (this.hasBegun) await this.#attend(options).catch((error: unknown) => this.#report(error));
    else void this.#serve();
  }

  /** Call it when steps begin to wait for slots. Other nodes must not hand runs to slots that are no longer spare. */
  withdrawOffers(): void {
    const served = this.#parts.served();
    if (served.some(({ slots }, at) => slots.hasWaiters && (this.#offered[at] ?? 0) > 0)) void this.announce();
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

  async #serve(): Promise<void> {
    const { store, stopping: signal, onBegin } = this.#parts;
    const { client, clock } = store;
    this.#turn += 1;
    try {
      const lease = await client.retry(
        async (within) => {
          // A first announcement without limits would bring the whole backlog.
          if (!client.isKnownToSupport('backlogs')) await client.supports('backlogs', within);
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
        onAnswer: (answer) => this.#onAnswer(answer),
        onLost: () => this.restart(),
      });
      onBegin();
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return;
      this.#report(error);
      // The validators rejected the announcement. They may have space later.
      await delay(clock, refusedMs, signal);
      if (!signal.aborted) void this.#serve();
    }
  }

  #report(error: unknown): void {
    const { stopping, store } = this.#parts;
    if (!stopping.aborted && !isExpected(error)) store.onError(error, 'taking runs of workflows');
  }

  async #attend(options: OrderingOptions): Promise<void> {
    this.#onAnswer(await this.#parts.store.client.submit(this.#heartbeat(), options));
  }

  #heartbeat(): Sent {
    const { epoch, nameOf, self, load, client } = this.#parts.store;
    const served = this.#parts.served();
    this.#offered = served.map(({ slots }) => (load?.isBusy ? 0 : slots.spare));
    const named = served.flatMap(({ namedKeys }, index) => (namedKeys ? [index] : []));
    return {
      kind: 'journal.attend',
      session: [epoch, subjectsTurn + this.#turn],
      leaseMs,
      serves: served.map(({ name, since, version, keepMs }) =>
        keepMs === undefined ? [name, since, version] : [name, since, version, Math.min(keepMs, forEver)],
      ),
      name: nameOf(self).slice(0, maxNodeName),
      spare: this.#offered,
      ...(this.#parts.kinds && { kinds: this.#parts.kinds() }),
      ...(client.isKnownToSupport('backlogs') && { limits: served.map(this.#parts.limitOf) }),
      ...(named.length > 0 && { namedKeys: named }),
    };
  }

  #onAnswer(answer: Answer): undefined {
    this.#agreed = { time: parseReply(v.number(), accepted(answer)), heardAt: this.#parts.store.clock.now() };
  }
}
