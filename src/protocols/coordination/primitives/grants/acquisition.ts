/**
 * Acquires a grant: runs from the first command until the grant is held or the caller gives up.
 *
 * Each id is one place in the queue. While a request's outcome is unknown, it is retried with the same id. If that
 * place has expired, a new id starts at the end of the queue. A caller that leaves without the grant withdraws its id,
 * even if the request may never have arrived.
 */
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { during, type Work } from '../../../../base/reporting/telemetry.ts';
import { parseReply } from '../../client/answers.ts';
import { isExpected } from '../../client/client.ts';
import { isOver, type Lease, leaseFromNow } from '../../client/lease.ts';
import type { OrderingOptions } from '../../client/ordering.ts';
import { type CoordinationTools, newId } from '../../client/tools.ts';
import type { Answer } from '../../machine/context.ts';
import {
  type AcquireCommand,
  type GrantStatus,
  grantEvent,
  grantStatus,
  type KnownHolder,
  maxWaitMs,
  topicOf,
} from './commands.ts';
import { grantError, timedOut } from './grant-errors.ts';

export interface Wanted extends Pick<AcquireCommand, 'name' | 'sort' | 'permits' | 'count' | 'leaseMs' | 'value'> {
  /** The name to use in errors. Default: `name`. */
  readonly title?: string;
  /** If false, fails unless the grant is free now. */
  readonly wait: boolean;
  /** If undefined, waits until `signal` aborts. */
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

export interface Acquired {
  readonly id: string;
  readonly token: number;
  readonly lease: Lease;
}

/** A waiter that does not repeat its request for this long is presumed dead. A guess. */
const waiterMs = 30_000;

export class Acquisition {
  readonly #tools: CoordinationTools;
  readonly #wanted: Wanted;
  readonly #deadline: number;
  #holder: KnownHolder | undefined;
  #place: Place | undefined;

  constructor(tools: CoordinationTools, wanted: Wanted) {
    this.#tools = tools;
    this.#wanted = wanted;
    this.#deadline = tools.clock.now() + (wanted.timeoutMs ?? Number.POSITIVE_INFINITY);
  }

  run(): Promise<Acquired> {
    const { sort } = this.#wanted;
    const work = (): Work => ({ name: `wait for ${sort}`, kind: 'client', details: { 'quorate.name': this.#title } });
    // A candidate may wait for days, which is too long for a span.
    const telemetry = sort === 'election' ? undefined : this.#tools.telemetry;
    return during(telemetry, work, () => this.#run());
  }

  async #run(): Promise<Acquired> {
    for (;;) {
      const id = newId(this.#tools);
      const place = new Place(this.#tools, id);
      this.#place = place;
      try {
        const acquired = await this.#attempt(place);
        if (acquired !== undefined && !isOver(acquired.lease, this.#tools.clock)) return acquired;
        // The lease expired before the answer came, or the place was lost while waiting. Queue again.
        void place.leave();
      } catch (error) {
        void place.leave();
        throw error;
      }
    }
  }

  /** Withdraws from the queue; call it after `signal` has aborted. Resolves when that has succeeded or failed. */
  async leave(): Promise<void> {
    await this.#place?.leave();
  }

  /** Waits for the grant under one id. Returns undefined if that place in the queue has ended. */
  async #attempt(place: Place): Promise<Acquired | undefined> {
    const { clock } = this.#tools;
    const lease = leaseFromNow(clock, this.#wanted.leaseMs);
    let state = await this.#insist((within) => this.#ask(place, within));
    // Only one command was sent, so the validators' lease began after the start of `lease`.
    if (state.state === 'granted' && place.asked === 1) return { id: place.id, token: state.token, lease };
    if (state.state === 'waiting') state = await this.#turn(place);
    if (state.state !== 'granted') return undefined;
    const { token } = state;
    // The grant may be some time old, and has only a short lease until it is confirmed.
    return this.#confirm(async (within) => {
      const confirmed = leaseFromNow(clock, this.#wanted.leaseMs);
      const answer = await this.#tools.client.submit({ kind: 'grant.renew', id: place.id, token }, within);
      if (answer.ok) return { id: place.id, token, lease: confirmed };
      if (answer.code === 'GRANT_LOST') return undefined;
      throw grantError(this.#title, answer, this.#tools.nameOf);
    });
  }

  /** Like `#insist`, but after the grant: `NO_QUORUM` would wrongly imply that nothing was granted. */
  async #confirm<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T> {
    try {
      return await this.#insist(attempt);
    } catch (error) {
      if (!isQuorateError(error, 'NO_QUORUM')) throw error;
      const name = this.#title;
      const why = `'${name}' was granted, and could not be confirmed in time: ${error.message} It will be released, or expire with its lease.`;
      throw new QuorateError('UNKNOWN_OUTCOME', why, { ...error.data, name, reason: 'unconfirmed' }, { cause: error });
    }
  }

  async #ask(place: Place, within: OrderingOptions): Promise<GrantStatus> {
    const { name, sort, permits, count, leaseMs, value, wait } = this.#wanted;
    const { epoch } = this.#tools;
    const waitMs = wait ? Math.ceil(Math.min(maxWaitMs, waiterMs, this.#leftMs() * 1.1 + 1_000)) : 0;
    const command = { kind: 'grant.acquire', name, id: place.id, sort, permits, count, leaseMs, waitMs, value, epoch };
    const answer = await place.ask(command, within);
    return this.#statusIn(answer);
  }

  #turn(place: Place): Promise<GrantStatus> {
    const { clock, client, self } = this.#tools;
    const { name, signal, timeoutMs } = this.#wanted;
    let saidAt = clock.now();
    return client.until<GrantStatus>({
      topic: topicOf(name),
      signal,
      deadline: timeoutMs === undefined ? undefined : { afterMs: this.#leftMs(), error: () => this.#timedOut() },
      fromEvent: (payload) => {
        const event = v.safeParse(grantEvent, payload);
        if (!event.success || event.output.type === 'vacant') return undefined;
        const { type, node, id } = event.output;
        if (node !== self || id !== place.id) return undefined;
        return type === 'granted'
          ? { state: 'granted', token: event.output.token }
          : { state: 'ended', how: 'expired' };
      },
      read: async (over) => {
        const now = clock.now();
        const isDue = now - saidAt >= waiterMs / 3;
        if (isDue) saidAt = now;
        const state = isDue ? await this.#ask(place, { signal: over }) : await this.#look(place, over);
        // If the validators have no record of this id, the next repeat of the request restores it.
        return state.state === 'waiting' || state.state === 'unknown' ? undefined : state;
      },
    });
  }

  async #look(place: Place, signal: AbortSignal): Promise<GrantStatus> {
    const { client, self } = this.#tools;
    const answer = await client.query({ kind: 'grant.standing', node: self, id: place.id }, { signal });
    return this.#statusIn(answer);
  }

  #statusIn(answer: Answer): GrantStatus {
    if (!answer.ok) throw grantError(this.#title, answer, this.#tools.nameOf);
    const state = parseReply(grantStatus, answer.value);
    if (state.state === 'waiting') this.#holder = state.holder;
    return state;
  }

  /** Retries until answered or out of time. Rejects with the ordering's error, which explains more than `TIMED_OUT`. */
  async #insist<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T> {
    const { signal } = this.#wanted;
    const withinMs = this.#leftMs();
    if (withinMs <= 0) throw this.#timedOut();
    return this.#tools.client.retry(attempt, { signal, withinMs, retryUnsent: true });
  }

  #timedOut(): Error {
    return timedOut(this.#title, this.#wanted.timeoutMs ?? 0, this.#holder, this.#tools.nameOf);
  }

  get #title(): string {
    return this.#wanted.title ?? this.#wanted.name;
  }

  #leftMs(): number {
    return this.#deadline - this.#tools.clock.now();
  }
}

/** A place in the queue, identified by its id. */
class Place {
  readonly id: string;
  asked = 0;
  /** How many of the requests sent were accepted, or may yet be. */
  #open = 0;
  #withdrawal: Promise<void> | undefined;
  readonly #tools: CoordinationTools;

  constructor(tools: CoordinationTools, id: string) {
    this.#tools = tools;
    this.id = id;
  }

  async ask(command: { readonly kind: string }, options: OrderingOptions): Promise<Answer> {
    this.asked += 1;
    this.#open += 1;
    try {
      const answer = await this.#tools.client.submit(command, options);
      if (!answer.ok) this.#open -= 1;
      return answer;
    } catch (error) {
      if (isQuorateError(error, 'NO_QUORUM') || isQuorateError(error, 'NO_VALIDATORS')) this.#open -= 1;
      throw error;
    }
  }

  /** Withdraws the place. If that fails, the place expires with its wait or its lease. Never rejects. */
  async leave(): Promise<void> {
    if (this.#open > 0) this.#withdrawal ??= this.#withdraw();
    await this.#withdrawal;
  }

  async #withdraw(): Promise<void> {
    const { client, onError } = this.#tools;
    try {
      await client.repeat({ kind: 'grant.withdraw', id: this.id }, { withinMs: waiterMs, retryUnsent: true });
    } catch (error) {
      if (!isExpected(error)) onError(error, 'withdrawing a request for a grant');
    }
  }
}
