/** Sends operations to the peers of this mesh, and waits for peers that are away. */

import * as v from 'valibot';
import { SetMap } from '../../../../base/collections/maps.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { linkIn, userIn } from '../../../../base/links/users.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { type Clock, delay, type Rng } from '../../../../base/runtime/clock.ts';
import { endsNormally } from '../../../../base/runtime/closable.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import type { LinkRequest, Links } from '../../wire/links.ts';
import { errorFromPeer, peerInWords } from './errors.ts';
import { askOperation, followOperation, type InputOf, type ReplyOf } from './requests.ts';

export interface PeersParts {
  readonly links: Links;
  readonly homes: Pick<Homes, 'linkOf'>;
  readonly clock: Clock;
  readonly rng: Rng;
  /** The default of `timeoutMs` for reads. */
  readonly timeoutMs: number;
  readonly stopping: AbortSignal;
}

export type Asked = InputOf<typeof askOperation>;

const firstPauseMs = 100;
const longestPauseMs = 10_000;

/** A site starts without waiting for its links, so a read waits for their first attempts, at most this long. Milliseconds. */
const firstDialMs = 3_000;

const passing = ['NOT_DELIVERED', 'UNKNOWN_OUTCOME', 'RATE_LIMITED', 'NO_QUORUM', 'NO_VALIDATORS'] as const;

/** Returns true if the same request may succeed later, without a change of code or grant. */
export const mayPass = (error: unknown): error is QuorateError => passing.some((code) => isQuorateError(error, code));

export class Peers {
  readonly links: Links;
  readonly clock: Clock;
  readonly #parts: PeersParts;
  readonly #waiting = new SetMap<string, () => void>();
  /** When this device has begun to look for its neighbours. */
  #seekingSince: number | undefined;

  constructor(parts: PeersParts) {
    this.links = parts.links;
    this.clock = parts.clock;
    this.#parts = parts;
    const wake = (peer: string): void => {
      for (const look of this.#waiting.get(peer) ?? []) look();
    };
    const noteCrew = (): void => {
      this.#seekingSince = this.links.crew && (this.#seekingSince ?? this.clock.now());
    };
    noteCrew();
    parts.links.onChange((peer) => {
      noteCrew();
      wake(peer);
    });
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

  /** Returns the peer that has a name now. A site takes a neighbour's names for the hub's until a roster says otherwise. */
  peerNow(name: unknown, former: string): string {
    return (typeof name === 'string' && this.#parts.homes.linkOf(name)) || former;
  }

  /** True at a site that expects a crew, until it first reaches its hub. */
  get lacksRoster(): boolean {
    return this.links.isInCrew === true && this.links.grantAt(hubName) === undefined;
  }

  /**
   * Resolves when the peer is no longer away, `name` turns out to be another's, or the signal aborts. Waits end in the
   * order in which they began.
   */
  whenBack(peer: string, signal: AbortSignal, name?: unknown): Promise<void> {
    return this.#waitWhile(peer, () => this.isAway(peer) && this.peerNow(name, peer) === peer, signal);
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

  /** At a site that has just started, waits for the first attempt to reach a peer, or for `isMoot`. */
  async whenDialled(
    peer: string,
    signal: AbortSignal | undefined,
    { latest = Number.POSITIVE_INFINITY, isMoot = (): boolean => false } = {},
  ): Promise<void> {
    const now = this.clock.now();
    // No attempt says that a neighbour is off, so the search for one always gets the whole time.
    const seekingSince = peer === hubName ? undefined : this.#seekingSince;
    const isDialling = (): boolean =>
      (seekingSince !== undefined || this.links.isStarting === true) && this.isAway(peer) && !isMoot();
    const leftMs = Math.min((seekingSince ?? now) + firstDialMs, latest) - now;
    if (leftMs <= 0 || !isDialling()) return;
    using deadline = new Deadline(this.clock, leftMs);
    await this.#waitWhile(peer, isDialling, firstOf(deadline.signal, signal));
  }

  /** At a site that has just started, waits for the first attempt to get its roster. */
  whenInCrew(signal: AbortSignal | undefined): Promise<void> {
    return this.whenDialled(hubName, signal, { isMoot: () => !this.lacksRoster });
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
    first: string,
    asked: Asked,
    schema: v.GenericSchema<unknown, T>,
    signal: AbortSignal,
  ): AsyncGenerator<T, void> {
    const over = firstOf(signal, this.#parts.stopping);
    const backoff = this.backoff();
    const name = asked.input['agent'] ?? asked.input['id'];
    while (!over.aborted) {
      await this.whenBack(this.peerNow(name, first), over, name);
      const peer = this.peerNow(name, first);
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
