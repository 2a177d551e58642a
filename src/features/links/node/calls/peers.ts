/** Sends operations to the peers of this mesh, and waits for peers that are away. */

import * as v from 'valibot';
import { SetMap } from '../../../../base/collections/maps.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { linkIn, userIn } from '../../../../base/links/users.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { type Clock, delay, type Rng } from '../../../../base/runtime/clock.ts';
import { endsNormally } from '../../../../base/runtime/closable.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import type { LinkRequest, Links } from '../../wire/links.ts';
import { errorFromPeer, peerInWords } from './errors.ts';
import { askOperation, followOperation, type InputOf, type ReplyOf } from './requests.ts';

export interface PeersParts {
  readonly links: Links;
  readonly clock: Clock;
  readonly rng: Rng;
  /** The default of `timeoutMs` for reads. */
  readonly timeoutMs: number;
  readonly stopping: AbortSignal;
}

export type Asked = InputOf<typeof askOperation>;

const firstPauseMs = 100;
const longestPauseMs = 10_000;

/** A site starts without waiting for its link, so a read waits for its first attempt, at most this long. Milliseconds. */
const firstDialMs = 3_000;

const passing = ['NOT_DELIVERED', 'UNKNOWN_OUTCOME', 'RATE_LIMITED', 'NO_QUORUM', 'NO_VALIDATORS'] as const;

/** Returns true if the same request may succeed later, without a change of code or grant. */
export const mayPass = (error: unknown): error is QuorateError => passing.some((code) => isQuorateError(error, code));

export class Peers {
  readonly links: Links;
  readonly clock: Clock;
  readonly #parts: PeersParts;
  readonly #waiting = new SetMap<string, () => void>();

  constructor(parts: PeersParts) {
    this.links = parts.links;
    this.clock = parts.clock;
    this.#parts = parts;
    const wake = (peer: string): void => {
      for (const look of this.#waiting.get(peer) ?? []) look();
    };
    parts.links.onChange(wake);
    parts.stopping.addEventListener('abort', () => {
      for (const peer of this.#waiting.keys()) wake(peer);
    });
  }

  /** Returns the user whom a request names, for work with this subject. */
  userOf(subject: string | undefined): string | undefined {
    return linkIn(this.links, subject) === undefined ? subject : userIn(subject);
  }

  isAway(peer: string): boolean {
    return this.links.has(peer) && !this.links.isUp(peer) && !this.#parts.stopping.aborted;
  }

  /** Resolves when the peer is no longer away, or the signal aborts. Waits end in the order in which they began. */
  whenBack(peer: string, signal: AbortSignal): Promise<void> {
    return this.#waitWhile(peer, () => this.isAway(peer), signal);
  }

  #waitWhile(peer: string, mustWait: () => boolean, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const look = (): void => {
      if (mustWait() && !signal.aborted) return;
      this.#waiting.remove(peer, look);
      signal.removeEventListener('abort', look);
      resolve();
    };
    this.#waiting.add(peer, look);
    signal.addEventListener('abort', look);
    look();
    return promise;
  }

  /** Waits for the first attempt of a site that has just started. Otherwise it resolves at once. */
  async whenDialled(peer: string, signal: AbortSignal | undefined, latest = Number.POSITIVE_INFINITY): Promise<void> {
    const isDialling = (): boolean => this.links.isStarting === true && this.isAway(peer);
    const leftMs = Math.min(firstDialMs, latest - this.clock.now());
    if (!isDialling() || leftMs <= 0) return;
    using deadline = new Deadline(this.clock, leftMs);
    await this.#waitWhile(peer, isDialling, firstOf(deadline.signal, signal));
  }

  backoff(): Backoff {
    return new Backoff(this.#parts.rng, firstPauseMs, longestPauseMs);
  }

  /** Like `Links.ask`, but rejects with `TIMED_OUT` if the peer is silent. */
  async ask<Input, Reply>(
    peer: string,
    request: LinkRequest<Input, Reply>,
    input: Input,
    { signal, timeoutMs = this.#parts.timeoutMs }: OrderingOptions,
  ): Promise<Reply> {
    const late = (): QuorateError => {
      const text = `No answer came from ${peerInWords(peer)} in time. Try again, or raise timeoutMs.`;
      return new QuorateError('TIMED_OUT', text, { link: peer, afterMs: timeoutMs });
    };
    using deadline = new Deadline(this.clock, timeoutMs, late);
    const over = firstOf(deadline.signal, signal);
    try {
      return await this.links.ask(peer, request, input, { signal: over });
    } catch (error) {
      over.throwIfAborted();
      throw error;
    }
  }

  async run<T>(peer: string, asked: Asked, schema: v.GenericSchema<unknown, T>, options: OrderingOptions): Promise<T> {
    return valueIn(peer, asked, schema, await this.ask(peer, askOperation, asked, options));
  }

  /**
   * Yields the replies of an operation that only reads, and begins it again after each interruption. It ends when the
   * signal aborts or the mesh stops, so the caller must know its last reply.
   */
  async *follow<T>(
    peer: string,
    asked: Asked,
    schema: v.GenericSchema<unknown, T>,
    signal: AbortSignal,
  ): AsyncGenerator<T, void> {
    const over = firstOf(signal, this.#parts.stopping);
    const backoff = this.backoff();
    while (!over.aborted) {
      await this.whenBack(peer, over);
      try {
        for await (const reply of this.links.follow(peer, followOperation, asked, { signal: over })) {
          yield valueIn(peer, asked, schema, reply);
        }
      } catch (error) {
        if (endsNormally(error, over)) return;
        if (!mayPass(error) || !this.links.has(peer)) throw error;
      }
      if (!this.isAway(peer)) await delay(this.clock, backoff.next(), over);
    }
  }
}

function valueIn<T>(
  peer: string,
  { name, input }: Asked,
  schema: v.GenericSchema<unknown, T>,
  { value, error }: ReplyOf<typeof askOperation>,
): T {
  if (error !== undefined) throw errorFromPeer(peer, error, input);
  const parsed = v.safeParse(schema, value);
  if (parsed.success) return parsed.output;
  const text = `The answer of ${peerInWords(peer)} to '${name}' cannot be read. Compare the versions in 'quorate links'.`;
  throw new QuorateError('WRONG_VERSION', text, { link: peer });
}
