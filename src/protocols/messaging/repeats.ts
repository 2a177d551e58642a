/**
 * Recognizes the repeat of a durable call by its key. A repeat runs nothing, so no limit or breaker applies to it. It
 * must reach the agent that took the first attempt, because another one would run the call again.
 */

import { calledMethod, runIdOf } from '../../base/access/owned-ids.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import type { AgentId } from '../../base/value.ts';

/** What a caller can find out about durable calls. */
export interface StoredCalls {
  mayBeDurable(agent: AgentId): boolean;
  /** Resolves with undefined if the validators do not answer. */
  isStored(run: string): Promise<boolean | undefined>;
}

/** A call with a key, to an agent that may have actions. */
export interface KeyedCall {
  /** The agent that the caller has chosen. */
  readonly agent: AgentId;
  /** The id of its run, if that agent takes it. */
  readonly id: string;
  readonly method: string;
  readonly key: string;
  readonly isStart: boolean;
}

const maxRemembered = 10_000;

export class Repeats {
  readonly #calls: StoredCalls;
  /** The agent to which each recent call was sent. */
  readonly #takers = new Map<string, AgentId>();

  constructor(calls: StoredCalls) {
    this.#calls = calls;
  }

  callOf(
    agent: AgentId,
    options: { readonly method?: string; readonly idempotencyKey?: string } = {},
  ): KeyedCall | undefined {
    const { method: sent = '', idempotencyKey: key } = options;
    if (key === undefined || !this.#calls.mayBeDurable(agent)) return undefined;
    const method = calledMethod({ agent, method: sent });
    return { agent, id: runIdOf(agent, method, key), method, key, isStart: method !== sent };
  }

  note(call: KeyedCall, taker: AgentId): void {
    keepNewest(this.#takers, call.id, taker, maxRemembered);
  }

  forget(call: KeyedCall): void {
    this.#takers.delete(call.id);
  }

  /** Returns the agent that has taken an earlier attempt of this node. A plain method may ignore keys, so it has none. */
  takerOf(call: KeyedCall): Promise<AgentId | undefined> | AgentId | undefined {
    const taker = this.#takers.get(call.id);
    if (taker === undefined || call.isStart) return taker;
    return this.storedAt(call, [taker]).then((found) => found?.[0]);
  }

  /** Resolves with those of the agents that have stored the call, whoever sent it, or with undefined if that is unknown. */
  async storedAt({ method, key }: KeyedCall, agents: readonly AgentId[]): Promise<AgentId[] | undefined> {
    const calls = this.#calls;
    const durable = agents.filter((agent) => calls.mayBeDurable(agent));
    const stored = await Promise.all(durable.map((agent) => calls.isStored(runIdOf(agent, method, key))));
    return stored.includes(undefined) ? undefined : durable.filter((_, at) => stored[at]);
  }
}
