/**
 * Takes a stopping node out of its group, so that the rest can decide without it.
 *
 * A validator first marks itself as leaving, and then asks the others. It keeps its seat and goes only if a quorum
 * answers that they stay. Of two that stop at once, at least one hears of the other. So however many stop, a quorum
 * keeps running until the hand-over that `seats.ts` asks for is ordered and in force.
 */

import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { drainClockOf } from '../../../base/runtime/drain-clock.ts';
import { isGone } from '../../membership/membership.ts';
import { type Group, isValidator, quorumOf } from '../../pbft/group.ts';
import { idOf } from './definition.ts';
import type { Reconfiguration, ReconfigurationParts } from './reconfiguration.ts';
import { nextSeats, type SeatChange, stays } from './seats.ts';

/** Machines that stop together learn of each other within this many milliseconds, and then stay validators. */
const leaveTogetherMs = 1_000;
/** How long a stopping node waits for others to take over. */
const handOverMs = 15_000;
/** How long into its stop a validator serves the others that stop. Their agents have drained by then. */
const lingerMs = 40_000;
const answerMs = 1_000;
const lookMs = 50;

type Step =
  | { readonly kind: 'go' | 'listen' }
  /** Wait until a quorum of these validators decides. */
  | { readonly kind: 'await'; readonly validators: readonly NodeId[] }
  | { readonly kind: 'vote'; readonly change: SeatChange };

export class Departure {
  readonly #parts: ReconfigurationParts;
  readonly #reconfiguration: Reconfiguration;
  readonly #clock: Pick<Clock, 'now' | 'after'>;
  #beganAt: number | undefined;

  constructor(parts: ReconfigurationParts, reconfiguration: Reconfiguration) {
    this.#parts = parts;
    this.#clock = drainClockOf(parts.clock);
    this.#reconfiguration = reconfiguration;
  }

  /** Hands the seat over if the policy asks for that. Once the quorum has exited, commands fail with `STOPPED`. */
  async begin(): Promise<void> {
    const { ordering, membership, candidacies, upTo, isCandidate, onError } = this.#parts;
    const { definition } = ordering;
    if (definition === undefined || this.#beganAt !== undefined) return;
    this.#beganAt = this.#clock.now();
    ordering.isStopping = true;
    const over = new AbortController();
    try {
      candidacies.announce(definition, { leaves: true, isDraining: true });
      if (upTo < 2 || (!isCandidate && ordering.validator === undefined)) return;
      await this.#handOver(over.signal);
    } catch (error) {
      onError(error, 'stepping down as a validator');
    } finally {
      over.abort();
    }
    // Tasks and workflows stop next. They would each wait for a quorum to record their ends.
    membership.on('change', () => this.#stopIfDeserted());
    this.#stopIfDeserted();
  }

  /** Call it after this node's last command. It waits while other stopping nodes need this validator for theirs. */
  async end(): Promise<void> {
    const { ordering, candidacies, onError } = this.#parts;
    const clock = this.#clock;
    const { definition } = ordering;
    if (definition === undefined || this.#beganAt === undefined) return;
    try {
      candidacies.announce(definition, { isDraining: false });
    } catch (error) {
      onError(error, 'stepping down as a validator');
    }
    while (clock.now() < this.#beganAt + lingerMs && this.#isNeeded(idOf(definition))) await pause(clock, lookMs);
  }

  #isNeeded(groupId: string): boolean {
    const { ordering, candidacies } = this.#parts;
    const { group, self } = ordering;
    if (group === undefined || !isValidator(group, self) || this.#running(group).length < quorumOf(group)) return false;
    return (
      !this.#keepsQuorum(group) &&
      [...candidacies.of(groupId)].some(([id, { isDraining }]) => id !== self && isDraining)
    );
  }

  async #handOver(signal: AbortSignal): Promise<void> {
    const { ordering } = this.#parts;
    const clock = this.#clock;
    const began = clock.now();
    let voteAt = began;
    let problem: unknown;
    for (; clock.now() < began + handOverMs; await pause(clock, lookMs)) {
      const { group } = ordering;
      if (group === undefined) return;
      const step = this.#nextStep(group, clock.now() >= began + leaveTogetherMs);
      if (step.kind === 'go') return;
      if (step.kind === 'await' && (await this.#goOnWithout(group, step.validators))) return;
      if (step.kind !== 'vote' || clock.now() < voteAt) continue;
      // The vote is not awaited: the quorum that it needs may be leaving too. Another node's vote may also prevail.
      voteAt = Number.POSITIVE_INFINITY;
      void this.#reconfiguration
        .voteIfReady(step.change, { timeoutMs: handOverMs, signal })
        .catch((error: unknown) => {
          problem = error;
        })
        .finally(() => {
          voteAt = clock.now() + leaveTogetherMs;
        });
    }
    // A successor may need longer to copy the state. A quorum that stays finishes the change by itself.
    const { group, self } = ordering;
    if (group !== undefined && isValidator(group, self) && (await this.#goOnWithout(group, group.validators))) return;
    throw new QuorateError(
      'TIMED_OUT',
      `The other validators did not take over within ${duration(handOverMs)}. If the mesh stops deciding, start this node again with its data: they may still need its state.`,
      { afterMs: handOverMs },
      { cause: problem },
    );
  }

  #nextStep(group: Group, hasListened: boolean): Step {
    const { self, validator, definition } = this.#parts.ordering;
    const running = this.#running(group);
    if (running.length < quorumOf(group)) return { kind: 'go' };
    if (!isValidator(group, self)) {
      // The only validator may be handing its role back to this machine just now.
      const isFounder = definition !== undefined && isValidator(definition.founders, self);
      if (!hasListened && group.validators.length === 1 && isFounder) return { kind: 'listen' };
      // New validators get the state from a former one.
      return validator === undefined ? { kind: 'go' } : { kind: 'await', validators: running };
    }
    if (validator?.nextGroup !== undefined) return { kind: 'listen' };
    const seating = this.#reconfiguration.seating(group);
    const change = nextSeats(seating);
    // A validator that has failed cannot vote.
    if (change !== undefined && (validator !== undefined || !this.#keepsQuorum(group)))
      return hasListened ? { kind: 'vote', change } : { kind: 'listen' };
    const staying = seating.seats.filter(stays).map(({ id }) => id);
    return staying.length >= quorumOf(group) ? { kind: 'await', validators: staying } : { kind: 'go' };
  }

  /** Returns true if a quorum of `validators` are active in the group's epoch, and can do without this node. */
  async #goOnWithout(group: Group, validators: readonly NodeId[]): Promise<boolean> {
    const { ordering } = this.#parts;
    const answers = await ordering.health({ timeoutMs: answerMs });
    const active = validators.filter(
      (id) => answers.get(id)?.active === true && answers.get(id)?.epoch === group.epoch,
    );
    if (active.length < quorumOf(group)) return false;
    // Large values may have arrived while they took over.
    if (!isValidator(group, ordering.self)) return (await ordering.preparation.attempt(group)).size === 0;
    const staying = await ordering.preparation.staying(active);
    return staying.length >= quorumOf(group) && ordering.group?.epoch === group.epoch;
  }

  #keepsQuorum(group: Group): boolean {
    return this.#reconfiguration.seating(group).seats.filter(stays).length >= quorumOf(group);
  }

  /** A node that installs a large state may be too busy to answer probes, so a suspect counts. */
  #running({ validators }: Group): NodeId[] {
    return validators.filter((id) => ['alive', 'suspect'].includes(this.#parts.membership.get(id)?.state ?? ''));
  }

  #stopIfDeserted(): void {
    const { ordering, membership, onError } = this.#parts;
    const { group } = ordering;
    if (group === undefined || group.validators.filter((id) => !isGone(membership, id)).length >= quorumOf(group))
      return;
    ordering.stop().catch((error: unknown) => onError(error, 'stopping the validator'));
  }
}
