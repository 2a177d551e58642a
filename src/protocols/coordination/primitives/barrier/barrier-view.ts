/** This node's view of a barrier: its config and its next generation. A stale view only costs a round trip. */

import { reportUnless } from '../../../../base/catching.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { KnownAgent, Store } from '../../../store/store.ts';
import { type GenerationRef, tagOf } from './commands.ts';
import { type BarrierConfig, shareOf } from './config.ts';
import type { GroupClient } from './group-client.ts';

/** The pauses before a disputed location is checked again, in milliseconds. */
const firstPauseMs = 50;
const longestPauseMs = 1_000;
/** How often the locations are compared with the registry while participants wait, in milliseconds. */
const watchMs = 500;

type Registration = Pick<KnownAgent, 'node' | 'claimedAt'>;

export class BarrierView {
  readonly id: string;
  readonly config: BarrierConfig;
  /** The renewal interval of an arrival, in milliseconds. It is a third of the lease, to tolerate lost renewals. */
  readonly renewMs: number;
  readonly #group: GroupClient;
  readonly #store: Store;
  readonly #seen = new Set<string>();
  #epoch = 0;
  #generation = 0;
  #nonce = new Uint8Array(0);
  /** The registrations whose locations the validators last accepted from this node. Empty during a dispute. */
  #agreed: readonly (Registration | undefined)[] = [];
  /** True if the validators have changed a location since then. That counts even if no participant is registered. */
  #isStale = false;
  /** Agreed time minus the local monotonic clock. */
  #timeOffset = 0;
  #nextTimeCheck = 0;
  #watchers = 0;
  #watching: AbortController | undefined;

  constructor(id: string, config: BarrierConfig, group: GroupClient, store: Store) {
    this.id = id;
    this.config = config;
    this.renewMs = Math.floor(config.leaseMs / 3);
    this.#group = group;
    this.#store = store;
  }

  get at(): GenerationRef {
    return { id: this.id, epoch: this.#epoch, generation: this.#generation };
  }

  get nonce(): Uint8Array {
    return this.#nonce;
  }

  /** An estimate of the agreed time. It does not depend on this node's wall clock. */
  get time(): number {
    return Math.floor(this.#store.clock.now() + this.#timeOffset);
  }

  /** Corrects the estimate in the background, at most once in each renewal interval. */
  checkTime(): void {
    const { clock, onError } = this.#store;
    if (clock.now() < this.#nextTimeCheck) return;
    this.#nextTimeCheck = clock.now() + this.renewMs;
    this.reopen({}).catch(reportUnless(onError, 'asking for the agreed time at a barrier', QuorateError));
  }

  /** Creates the barrier unless it exists, and refreshes this view. */
  async reopen(options: OrderingOptions): Promise<void> {
    const locations = this.#registrations().map((one) => one?.node);
    const tags = locations.map((node) => (node === undefined ? '' : tagOf(node)));
    const { epoch, nonce, generation, time, disputed } = await this.#group.open(this.id, this.config, tags, options);
    if (epoch < this.#epoch) return;
    this.#timeOffset = time - this.#store.clock.now();
    // Read again, so that an agent which keeps registering on the same node cannot prevent the agreement.
    const accepted = this.#registrations().map((one, index) => (one?.node === locations[index] ? one : undefined));
    this.#agreed = disputed === 0 ? accepted : [];
    this.#isStale = false;
    if (epoch > this.#epoch) this.#generation = 0;
    this.#epoch = epoch;
    this.#nonce = new Uint8Array(nonce);
    this.begin(generation);
  }

  /** Starts from what a query has told. That costs no command until a participant with a lease arrives. */
  join({ epoch, generation }: GenerationRef): void {
    this.#epoch = epoch;
    this.#generation = generation;
    this.#isStale = true;
  }

  /** Waits until the validators have the same location as the local registry for each participant that it knows. */
  async agreeOnLocations(signal: AbortSignal): Promise<void> {
    const { client, clock, rng } = this.#store;
    const backoff = new Backoff(rng, firstPauseMs, longestPauseMs);
    while (!this.isAgreed) {
      await client.retry((within) => this.reopen(within), { signal, withinMs: Number.POSITIVE_INFINITY });
      if (!this.isAgreed) await pause(clock, backoff.next(), signal);
    }
  }

  /** Compares registrations, not only nodes: an agent may have moved away and back, and the record only away. */
  get isAgreed(): boolean {
    if (this.#isStale) return false;
    return this.#registrations().every((one, index) => {
      const agreed = this.#agreed[index];
      return one === undefined || (one.node === agreed?.node && one.claimedAt === agreed.claimedAt);
    });
  }

  /** Tells the validators of participants that move or appear, until each caller has called the returned function. */
  watchLocations(): () => void {
    this.#watchers += 1;
    if (this.#watchers === 1 && this.config.who.kind === 'list') {
      this.#watching = new AbortController();
      void this.#watch(this.#watching.signal);
    }
    return () => {
      this.#watchers -= 1;
      if (this.#watchers === 0) this.#watching?.abort();
    };
  }

  async #watch(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await pause(this.#store.clock, watchMs, signal);
        await this.agreeOnLocations(signal);
      } catch (error) {
        // The participants learn from their own commands what is wrong with the validators.
        if (!signal.aborted && !(error instanceof QuorateError)) this.#store.onError(error, 'watching a barrier');
      }
    }
  }

  /** Notes that the validators have changed a location. */
  invalidateLocations(): void {
    this.#isStale = true;
  }

  /** Leaves out the agents of other homes. A stand-in arrives for those, from a node other than their host. */
  #registrations(): (Registration | undefined)[] {
    const { who } = this.config;
    const store = this.#store;
    if (who.kind !== 'list') return [];
    return who.agents.map((agent) => (store.sleepers?.mayBeElsewhere(agent) ? undefined : store.locate(agent)));
  }

  begin(generation: number): void {
    this.#generation = Math.max(this.#generation, generation);
  }

  after(at: { readonly epoch: number; readonly generation: number }): void {
    if (at.epoch === this.#epoch) this.begin(at.generation + 1);
  }

  /** Returns the named participants that have disappeared from the registry, and are not merely asleep. */
  vanished(): string[] {
    const { who } = this.config;
    if (who.kind !== 'list') return [];
    return who.agents.filter((agent) => {
      if (this.#store.locate(agent) === undefined)
        return this.#seen.has(agent) && this.#store.sleepers?.has(agent) !== true;
      this.#seen.add(agent);
      return false;
    });
  }

  own(self: NodeId): string[] {
    const { who } = this.config;
    return who.kind === 'list' ? who.agents.filter((agent) => this.#store.locate(agent)?.node === self) : [];
  }

  /** Returns the number of participants expected from a zone, or 0 if that is unknown. */
  shareOf(zone: string): number {
    const { who } = this.config;
    if (who.kind === 'list') return who.agents.filter((agent) => this.#store.locate(agent)?.zone === zone).length;
    return shareOf(who, zone) ?? 0;
  }
}
