/**
 * Gives a new seat to a peer that has forgotten its votes: it votes for an epoch with the same validators. That trusts
 * nobody new, so it needs no operator, also where the validators are named.
 */
import { reportUnless } from '../../../../base/catching.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { type ReplicaState, votes } from '../../../pbft/state.ts';

export interface RenewalParts {
  readonly tools: Pick<Runtime, 'clock' | 'onError'>;
  readonly replica: () => Readonly<ReplicaState> | undefined;
  /** Returns the first epoch in which a validator says that it votes. */
  readonly firstEpochOf: (node: NodeId) => number | undefined;
  readonly reconfigure: (validators: readonly NodeId[], f: number) => Promise<unknown>;
}

/** The vote is repeated at this interval, because one for another change replaces it. */
const againMs = 2_000;
/** Each epoch begins with the same primary. So a validator that may lie gets a new one no more often than this. */
const restMs = 60_000;

export class Renewal {
  readonly #parts: RenewalParts;
  readonly #alarm: Alarm;
  #last: { readonly epoch: number; readonly at: number } | undefined;
  #isVoting = false;
  #isStopped = false;

  constructor(parts: RenewalParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.tools.clock, () => this.look());
  }

  /** Call it when a history or the epoch has changed. */
  look(): void {
    const { tools, replica, firstEpochOf, reconfigure } = this.#parts;
    const state = replica();
    if (this.#isStopped || state === undefined || !votes(state)) return;
    const { epoch, validators, f } = state.group;
    if (!validators.some((id) => firstEpochOf(id) === epoch + 1)) return;
    const now = tools.clock.now();
    this.#alarm.set(now + againMs);
    const rests = this.#last !== undefined && f > 0 && this.#last.epoch < epoch && now < this.#last.at + restMs;
    const { current, next } = state.replicated.membership;
    if (this.#isVoting || rests || next !== undefined || current.epoch > epoch) return;
    this.#last = { epoch, at: now };
    this.#isVoting = true;
    void reconfigure(validators, f)
      .catch(reportUnless(tools.onError, 'giving a validator a new seat', 'STOPPED'))
      .finally(() => {
        this.#isVoting = false;
      });
  }

  stop(): void {
    this.#isStopped = true;
    this.#alarm.cancel();
  }
}
