/**
 * Sends messages to agents that may be asleep, and keeps their order.
 *
 * Intuition: a message names the registration that it is meant for, and a registration that has refused one message
 * refuses all later ones. So after a refusal the sender collects those too, has the agent woken, and sends them all again
 * in their first order. New messages wait behind them.
 *
 * Invariant: an agent has a line only while a message to it waits here, or is on its way to another node.
 */

import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError, type QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/duration.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import { againMs } from './kept-agents.ts';
import { givenUp, isUndelivered, notBack, notDelivered } from './outcome.ts';
import { linkCancellation, type Outgoing } from './outgoing.ts';

/** Where an agent is registered. */
export interface Spot {
  readonly node: NodeId;
  /** The `claimedAt` of its record. Undefined if its node may not understand a message that names it. */
  readonly claim: number | undefined;
}

export interface Search {
  /** The registration that did not take the last message. */
  readonly refused: Spot | undefined;
  isWanted(): boolean;
  /** What delays the agent. */
  why: string | undefined;
}

export interface Waker {
  /** Whether a message to this id wakes an agent. It is asked for every message. */
  mayWake(agent: AgentId): boolean;
  /** Asks other nodes for the answer to `mayWake`, if this one has a partial registry and needs to. Never rejects. */
  learn?(agent: AgentId): Promise<void> | undefined;
  /** The default timeout of an agent that is asleep. */
  timeoutOf(agent: AgentId): number | undefined;
  spotOf(agent: AgentId): Spot | undefined;
  /** Wakes the agent if necessary. Resolves with undefined once it is not wanted. Rejects with `AGENT_FAILED`. */
  find(agent: AgentId, search: Search): Promise<Spot | undefined>;
  /** Returns the `TIMED_OUT` of a search. */
  late(agent: AgentId, search: Pick<Search, 'why'>, after: string): QuorateError;
}

export interface Letter {
  readonly outgoing: Outgoing;
  /** A `wait` sends nothing. It resolves when the agent is awake. */
  readonly sort: 'call' | 'cast' | 'wait';
  readonly resolve: (value: never) => void;
  readonly reject: (error: QuorateError) => void;
}

export interface LinesHost {
  readonly self: NodeId;
  readonly clock: Clock;
  /** Returns how long a message without a deadline may wait, in milliseconds. */
  readonly timeoutFor: (agent: AgentId) => number;
  /** Throws if the mesh has stopped or the message was cancelled. */
  readonly checkOpen: (outgoing: Outgoing) => void;
  /** Sends a call or cast to a node. It may throw instead of rejecting. */
  readonly deliver: (node: NodeId, letter: Letter) => void;
}

interface Line {
  /** Each with the function that ends its timer. */
  readonly waiting: Map<Letter, () => void>;
  readonly flying: Set<Letter>;
  /** Where the last message went. */
  spot: Spot | undefined;
  isFinding: boolean;
  /** The turn of the first message that `spot` has refused. */
  refusedTurn: number;
  why: string | undefined;
  /** Called when a message has left the line. */
  readonly watchers: Set<() => void>;
}

export class Lines {
  waker: Waker | undefined;
  readonly #host: LinesHost;
  readonly #lines = new Map<AgentId, Line>();
  #turns = 0;

  constructor(host: LinesHost) {
    this.#host = host;
  }

  /** Whether messages to the agent go through `send`. */
  takes(agent: AgentId): boolean {
    return this.waker?.mayWake(agent) === true || (this.#lines.size > 0 && this.#lines.has(agent));
  }

  send(letter: Letter): void {
    const { outgoing } = letter;
    const { agent } = outgoing;
    outgoing.turn ||= ++this.#turns;
    const line = this.#lines.get(agent);
    const spot = line === undefined ? this.waker?.spotOf(agent) : line.isFinding ? undefined : line.spot;
    if (spot === undefined) this.#wait(letter, undefined);
    else this.#dispatch(letter, spot);
  }

  /** Resolves when the agent is awake. */
  awake(outgoing: Outgoing): Promise<void> {
    return new Promise((resolve, reject) => this.send({ outgoing, sort: 'wait', resolve, reject }));
  }

  /** Opens a stream when its agent is awake, and again if the agent has fallen asleep before it arrives. */
  async whileAwake<Opened>(outgoing: Outgoing, open: () => Promise<Opened>): Promise<Opened> {
    const { clock, timeoutFor } = this.#host;
    const lastAt = Math.min(outgoing.deadlineAt, outgoing.beganAt + timeoutFor(outgoing.agent));
    for (;;) {
      await this.awake(outgoing);
      try {
        return await open();
      } catch (error) {
        if (!isQuorateError(error) || !isUndelivered(error) || clock.now() + againMs >= lastAt) throw error;
      }
      await pause(clock, againMs); // The registry is behind.
    }
  }

  /** Resolves when no cast to the agent waits here for its acknowledgement. */
  async handedOver(agent: AgentId): Promise<void> {
    const line = this.#lines.get(agent);
    if (line === undefined) return;
    await until(line, () => ![...line.waiting.keys(), ...line.flying].some(({ sort }) => sort === 'cast'));
  }

  stop(): void {
    for (const [agent, line] of this.#lines) this.#failAll(line, notDelivered(agent, 'stopped'));
  }

  #lineOf(agent: AgentId): Line {
    let line = this.#lines.get(agent);
    if (line === undefined) {
      line = {
        waiting: new Map(),
        flying: new Set(),
        spot: undefined,
        isFinding: false,
        refusedTurn: Number.POSITIVE_INFINITY,
        why: undefined,
        watchers: new Set(),
      };
      this.#lines.set(agent, line);
    }
    return line;
  }

  #tidy(agent: AgentId, line: Line): void {
    for (const watcher of line.watchers) watcher();
    const isOver = !line.isFinding && line.flying.size === 0;
    if (isOver && this.#lines.get(agent) === line) this.#lines.delete(agent);
  }

  #dispatch(letter: Letter, spot: Spot): void {
    const { outgoing, sort } = letter;
    const { agent } = outgoing;
    if (sort === 'wait') {
      letter.resolve(undefined as never);
      return;
    }
    outgoing.claim = spot.claim;
    // A mailbox of this process takes or refuses a message at once.
    const line = spot.node === this.#host.self ? undefined : this.#lineOf(agent);
    if (line !== undefined) {
      line.spot = spot;
      line.flying.add(letter);
    }
    const resolve = (value: never): void => {
      if (line?.flying.delete(letter)) this.#tidy(agent, line);
      letter.resolve(value);
    };
    const reject = (error: QuorateError): void => {
      line?.flying.delete(letter);
      if (isQuorateError(error) && isUndelivered(error)) {
        if (line?.spot === spot && error.code === 'REJECTED')
          line.refusedTurn = Math.min(line.refusedTurn, outgoing.turn);
        this.#wait(letter, spot);
      } else letter.reject(error);
      if (line !== undefined) this.#tidy(agent, line);
    };
    try {
      this.#host.deliver(spot.node, { outgoing, sort, resolve, reject });
    } catch (error) {
      reject(error as QuorateError);
    }
  }

  #wait(letter: Letter, refused: Spot | undefined): void {
    const { outgoing, sort } = letter;
    const { agent, signal, scope, beganAt, deadlineAt } = outgoing;
    const { clock, timeoutFor, checkOpen, self } = this.#host;
    try {
      checkOpen(outgoing);
      // A call to an agent of this process has not been copied yet.
      if (sort === 'call' && (refused?.node ?? self) === self) outgoing.message = copyPayload(outgoing.message);
    } catch (error) {
      letter.reject(error as QuorateError);
      return;
    }
    const line = this.#lineOf(agent);
    const fail = (error: QuorateError): void => {
      this.#leave(line, letter);
      this.#tidy(agent, line);
      letter.reject(error);
    };
    const lastAt = Number.isFinite(deadlineAt) ? deadlineAt : beganAt + timeoutFor(agent);
    const timer = clock.after(lastAt - clock.now(), () =>
      fail(notBack(agent, (this.waker as Waker).late(agent, line, duration(lastAt - beganAt)))),
    );
    const unlink = linkCancellation(signal, sort === 'cast' ? undefined : scope, () =>
      fail(notDelivered(agent, 'cancelled')),
    );
    line.waiting.set(letter, () => {
      timer.cancel();
      unlink?.();
    });
    if (!line.isFinding) void this.#find(agent, line, refused);
  }

  #leave(line: Line, letter: Letter): void {
    line.waiting.get(letter)?.();
    line.waiting.delete(letter);
  }

  #failAll(line: Line, error: QuorateError): void {
    for (const letter of [...line.waiting.keys()]) {
      this.#leave(line, letter);
      letter.reject(error);
    }
  }

  async #find(agent: AgentId, line: Line, refused: Spot | undefined): Promise<void> {
    line.isFinding = true;
    const search: Search = Object.assign(line, { refused, isWanted: () => line.waiting.size > 0 });
    let spot: Spot | undefined;
    try {
      while (spot === undefined && search.isWanted()) spot = await (this.waker as Waker).find(agent, search);
    } catch (error) {
      this.#failAll(line, isQuorateError(error, 'AGENT_FAILED') ? givenUp(agent, error) : (error as QuorateError));
    }
    const isCollected = (): boolean => !line.flying.values().some(({ outgoing }) => outgoing.turn > line.refusedTurn);
    if (!isCollected()) await until(line, isCollected);
    const letters = [...line.waiting.keys()].sort((a, b) => a.outgoing.turn - b.outgoing.turn);
    for (const letter of letters) this.#leave(line, letter);
    Object.assign(line, { spot, isFinding: false, refusedTurn: Number.POSITIVE_INFINITY, why: undefined });
    for (const letter of letters) this.send(letter);
    this.#tidy(agent, line);
  }
}

function until(line: Line, test: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => {
      if (!test()) return;
      line.watchers.delete(look);
      resolve();
    };
    line.watchers.add(look);
    look();
  });
}
