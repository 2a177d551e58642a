/** The public types of teams: agents that are found or started for a purpose, and answer together. */

import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { BreakerOptions } from '../../protocols/infrastructure/breaker/breaker.ts';
import type { JointAnswer } from '../../protocols/messaging/answers.ts';
import type { CallAllOptions, CallOptions } from '../../protocols/messaging/call-options.ts';
import type { Answers } from '../../protocols/messaging/messaging.ts';

export interface TeamRole {
  /** How many agents have the role. Default 1. */
  readonly count?: number;
  /** Selects agents that exist: the nearest healthy ones first, and then sleeping ones. */
  readonly find?: Criteria;
  /**
   * Starts agents of this kind to fill the places that `find` leaves open. Those of a durable kind are
   * `KIND/TEAM/ROLE-1` and so on. They sleep between questions, and keep their states for the next team of this name.
   */
  readonly kind?: string;
}

export interface TeamOptions<Reply = Value> {
  /** Role → how many agents have it, and where they come from. */
  readonly roles: Readonly<Record<string, TeamRole>>;
  /** Combines the answers: `firstGood`, `majority`, `weighted`, `median`, or your own function. Default `firstGood`. */
  readonly answer?: (answers: Answers<Reply>) => Promise<JointAnswer<Reply>>;
  /** Options for the circuit breaker that each member has. Default: the defaults of a circuit breaker. */
  readonly breaker?: Omit<BreakerOptions, 'agent' | 'id'>;
  /** How many questions the team accepts per second; further ones wait their turn. Default: no limit. */
  readonly requestsPerSecond?: number;
}

export interface Team<Reply = Value> extends AsyncDisposable {
  readonly id: AgentId;
  /** Returns the current members by role. */
  members(): Promise<Readonly<Record<string, readonly AgentId[]>>>;
  /**
   * Asks all members, and combines their answers with the option `answer`. Calls the method `ask` unless `method` is
   * given. Throws `UNDECIDED`.
   */
  ask(message: unknown, options?: CallOptions): Promise<JointAnswer<Reply>>;
  /** Returns the answer of each member as it arrives. With `role`, asks only the members that have that role. */
  askAll(message: unknown, options?: AskAllOptions): Promise<Answers<Reply>>;
}

export interface AskAllOptions extends CallAllOptions {
  readonly role?: string;
}
