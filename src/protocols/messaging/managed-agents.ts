/**
 * Handles messages to managed agents, which the mesh keeps running. A message waits while its agent is down, and is
 * resent if it certainly did not reach the agent.
 */

import { isQuorateError, type QuorateError } from '../../base/errors.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { KindLimits } from './limits.ts';
import { givenUp, isUndelivered, notBack, notDelivered } from './outcome.ts';
import { linkCancellation, type Outgoing } from './outgoing.ts';

export interface AgentManager {
  limitsOf(agent: AgentId): KindLimits | undefined;
  /** Returns the agents that a kind declares with `count`, `perZone` or `onEveryNode`. */
  replicasOf(kind: string): readonly AgentId[];
  /** Reports whether the mesh keeps the agent running. */
  keeps(agent: AgentId): boolean;
  /** Returns the kind of such an agent, also while it is down. */
  kindOf(agent: AgentId): string | undefined;
  /**
   * Returns a managed agent that is down but matches the criteria. Only its id, kind and capabilities can be matched.
   */
  awaited(criteria: Criteria, exclude: readonly AgentId[]): AgentId | undefined;
  /** Resolves with up to `count` sleeping agents that match. Returns undefined if it is certain that none does. */
  wakeable(
    criteria: Criteria,
    wanted: {
      readonly count: number;
      readonly exclude: readonly AgentId[];
      readonly signal: AbortSignal | undefined;
      readonly timeoutMs: number;
    },
  ): Promise<AgentId[]> | undefined;
  /**
   * Resolves when the agent can be called, or has ended. Rejects with `TIMED_OUT`, `AGENT_FAILED`, or the reason of
   * `signal`.
   */
  whenBack(agent: AgentId, options: { readonly timeoutMs: number; readonly signal: AbortSignal }): Promise<void>;
  /** Starts the agent again if it has finished, and is one that starts with its next message. */
  wake(agent: AgentId): void;
}

export interface ManagedAgentsHost {
  readonly clock: Clock;
  readonly isRegistered: (agent: AgentId) => boolean;
  /** Returns how long a message without a deadline may wait, in milliseconds. */
  readonly timeoutFor: (agent: AgentId) => number;
  /** Throws if the mesh has stopped or the message was cancelled. */
  readonly checkOpen: (outgoing: Outgoing) => void;
}

/** Delay before a message is resent, in milliseconds. */
export const resendMs = 50;

export class ManagedAgents {
  /** The manager is undefined while there are no managed agents. */
  manager: AgentManager | undefined;
  readonly #host: ManagedAgentsHost;

  constructor(host: ManagedAgentsHost) {
    this.#host = host;
  }

  /** Returns a promise that resolves when the agent runs again, or undefined if there is no need to wait. */
  absence(outgoing: Outgoing): Promise<void> | undefined {
    const { agent, signal, scope, deadlineAt } = outgoing;
    const { clock, isRegistered, timeoutFor, checkOpen } = this.#host;
    const { manager } = this;
    if (manager === undefined || isRegistered(agent) || !manager.keeps(agent)) return undefined;
    const cancelled = new AbortController();
    const timeoutMs = Number.isFinite(deadlineAt) ? deadlineAt - clock.now() : timeoutFor(agent);
    const unlink = linkCancellation(signal, scope, () => cancelled.abort(notDelivered(agent, 'cancelled')));
    return manager
      .whenBack(agent, { timeoutMs, signal: cancelled.signal })
      .catch((error: unknown) => {
        if (isQuorateError(error, 'AGENT_FAILED')) throw givenUp(agent, error);
        throw isQuorateError(error, 'TIMED_OUT') ? notBack(agent, error) : error;
      })
      .then(() => checkOpen(outgoing))
      .finally(unlink);
  }

  /**
   * Delivers an acknowledged cast that has missed its agent with `error`, or throws. The sender will neither repeat it
   * nor start the agent again, and the agent may finish more than once before it has taken all such casts.
   */
  async castAgain(outgoing: Outgoing, error: unknown, send: () => Promise<void>): Promise<void> {
    const { clock, isRegistered, checkOpen } = this.#host;
    const { agent, deadlineAt } = outgoing;
    for (let last = error; ;) {
      if (!isQuorateError(last) || !isUndelivered(last) || clock.now() + resendMs >= deadlineAt) throw last;
      this.manager?.wake(agent);
      if (this.manager?.keeps(agent) !== true) throw last;
      // The registry is behind. Otherwise `send` waits for the agent.
      if (isRegistered(agent)) await pause(clock, resendMs);
      checkOpen(outgoing);
      try {
        return await send();
      } catch (failure) {
        last = failure;
      }
    }
  }

  /**
   * Returns an error callback that calls `again` if resending is safe, and otherwise `reject`. Resending is safe if the
   * message was not delivered because the agent's node was just lost or has just released the agent.
   */
  orAgain(outgoing: Outgoing, again: () => void, reject: (error: QuorateError) => void): (error: QuorateError) => void {
    if (this.manager === undefined || outgoing.hasSubstitutes) return reject;
    const { clock, checkOpen } = this.#host;
    return (error) => {
      const isLate = clock.now() + resendMs >= outgoing.deadlineAt;
      if (isLate || !isUndelivered(error) || this.manager?.keeps(outgoing.agent) !== true) {
        reject(error);
        return;
      }
      clock.after(resendMs, () => {
        try {
          checkOpen(outgoing);
          again();
        } catch (failure) {
          reject(failure as QuorateError);
        }
      });
    };
  }
}
