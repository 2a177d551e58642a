/**
 * A validator's state, as `replica-reads.ts` reads it.
 *
 * A restart returns to the last checkpoint, and needs a quorum to learn which of the later proposals were decided. So
 * the log notes the decisions before a reader sees their result. Only such reads cost that write.
 */

import type { Emitter } from '../../../base/runtime/emitter.ts';
import type { ReplicaDriver } from '../../pbft/driver/replica-driver.ts';
import { decidesAlone, executedBy, isCopying } from '../../pbft/state.ts';
import { behind } from '../../pbft/status.ts';
import type { CoordinationMachine, MachineEvent } from '../machine/machine.ts';

/** A replica that lacks fewer batches than this has them after one more round trip. */
const fewBatches = 64;

/** The answer to a query, and the revision of the state that gave it. */
export interface Peeked {
  readonly result: Uint8Array;
  readonly revision: number;
}

/** The events of this node's replicas by topic, each once it is noted. `gapTopic` has undefined when a state is replaced. */
export type OwnEvents = Emitter<Record<string, MachineEvent | undefined>>;
export const gapTopic = '';

export class OwnReplica {
  readonly #replica: ReplicaDriver;
  readonly #machine: CoordinationMachine;
  readonly #query: (query: Uint8Array) => Uint8Array | undefined;
  /** The sequence up to which a restart executes without a quorum. */
  #noted: number;
  /** Those who wait for a sequence to be noted, in ascending order. */
  readonly #waiting: { readonly seq: number; readonly resolve: (isNoted: boolean) => void }[] = [];
  #isStopped = false;

  constructor(
    replica: ReplicaDriver,
    machine: CoordinationMachine,
    query: (query: Uint8Array) => Uint8Array | undefined,
  ) {
    this.#replica = replica;
    this.#machine = machine;
    this.#query = query;
    this.#noted = executedBy(replica.state);
  }

  /** Returns true if the state is sound, and has this revision. That of a new validator is empty at first. */
  hasReached(revision: number): boolean {
    const { state } = this.#replica;
    return !this.#isStopped && !state.isDamaged && executedBy(state) > 0 && this.#machine.revision >= revision;
  }

  get isFarBehind(): boolean {
    const { state } = this.#replica;
    return isCopying(state) || behind(state) > fewBatches;
  }

  get decidesAlone(): boolean {
    return decidesAlone(this.#replica.state);
  }

  /** Answers from the present state. Resolves with undefined if the replica fails or stops first. */
  async peek(query: Uint8Array): Promise<Peeked | undefined> {
    const result = this.#query(query);
    const { revision } = this.#machine;
    return result !== undefined && (await this.note()) ? { result, revision } : undefined;
  }

  /** Resolves with true once a restart would reach the present state, and with false if the replica stops first. */
  note(): Promise<boolean> {
    const seq = executedBy(this.#replica.state);
    if (this.#isStopped || seq <= this.#noted) return Promise.resolve(!this.#isStopped);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const isAsked = this.#waiting.at(-1)?.seq === seq;
    this.#waiting.push({ seq, resolve });
    if (!isAsked) this.#replica.noteDecisions();
    return promise;
  }

  onNoted(noted: number): void {
    this.#noted = noted;
    const served = this.#waiting.findLastIndex(({ seq }) => seq <= noted) + 1;
    for (const { resolve } of this.#waiting.splice(0, served)) resolve(true);
  }

  stop(): void {
    this.#isStopped = true;
    for (const { resolve } of this.#waiting.splice(0)) resolve(false);
  }
}
