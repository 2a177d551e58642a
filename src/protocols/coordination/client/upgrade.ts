/** Lets a client wait for its group to switch to a format with rows, which a new group does in its first moments. */
import { QuorateError } from '../../../base/errors.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import type { Answer } from '../machine/context.ts';
import { newestFormat, rowsFormat } from '../machine/snapshot.ts';
import type { Refusal } from './answers.ts';
import type { OrderingOptions, Sent } from './ordering.ts';

/** How long a call waits for the switch, in milliseconds. A rolling upgrade takes longer than anybody would wait. */
const patienceMs = 5_000;
/** The same for a call that can do without the switch. A node waits this long only once. */
const optionalMs = 2_000;
/** How format 5 refuses a new command, and a value with an extension. */
const refusals: readonly unknown[] = ['malformed', 'not-encoded'];

/** Returns true for a refusal that may be due to a group that has not switched yet. It has changed nothing. */
export const mayBeEarly = (answer: Answer): answer is Answer & { readonly ok: false } =>
  !answer.ok && refusals.includes(answer.data['reason']);

export class Upgrade {
  readonly #clock: Clock;
  readonly #ask: (query: Sent, options?: OrderingOptions) => Promise<Answer>;
  /** The newest format that the group is known to have reached. */
  #reached = 0;
  #hopesUntil: number | undefined;

  constructor(clock: Clock, ask: (query: Sent, options?: OrderingOptions) => Promise<Answer>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  get isKnown(): boolean {
    return this.#reached >= rowsFormat;
  }

  isDone(options?: OrderingOptions): Promise<boolean> {
    return this.#hasReached(rowsFormat, options);
  }

  /** Returns true if the group is in this format or a later one. A new group gets the moments that it needs. */
  async hasFormat(format: number, options: OrderingOptions): Promise<boolean> {
    if (await this.#hasReached(format, options)) return true;
    return !this.isKnown && (await this.isDoneSoon(options)) && this.#hasReached(format, options);
  }

  async #hasReached(format: number, options: OrderingOptions | undefined): Promise<boolean> {
    if (this.#reached >= format) return true;
    const { ok } = await this.#ask({ kind: 'storage.ready', ...(format > rowsFormat && { format }) }, options);
    if (ok) this.#reached = Math.max(this.#reached, format);
    return ok;
  }

  /** Like `isDone`, but gives a new group the moments that it needs. */
  async isDoneSoon(options: OrderingOptions): Promise<boolean> {
    if (await this.isDone(options)) return true;
    this.#hopesUntil ??= this.#clock.now() + optionalMs;
    return this.#isDoneBy(
      Math.min(this.#hopesUntil, this.#clock.now() + (options.timeoutMs ?? patienceMs) / 2),
      options,
    );
  }

  async #isDoneBy(until: number, options: OrderingOptions): Promise<boolean> {
    for (let pauseMs = 10; this.#clock.now() < until; pauseMs *= 2) {
      await pause(this.#clock, Math.min(pauseMs, until - this.#clock.now()), options.signal);
      if (await this.isDone(options)) return true;
    }
    return false;
  }

  /** Sends again after the switch what was refused with `answer`, for which `mayBeEarly` holds. */
  async again(answer: Refusal, send: () => Promise<Answer>, options: OrderingOptions = {}): Promise<Answer> {
    const until = this.#clock.now() + Math.min(patienceMs, options.timeoutMs ?? patienceMs);
    this.#reached = 0; // This node may follow another group by now.
    if ((await this.isDone(options)) || (await this.#isDoneBy(until, options))) {
      const isNewest = await this.#hasReached(newestFormat, options);
      const second = await send();
      if (isNewest || second.ok || second.data['reason'] !== 'malformed') return second;
    }
    throw notUpgraded(String(answer.data['kind'] ?? 'a value with an Error, half a surrogate pair or __proto__'));
  }
}

const notUpgraded = (kind: string): QuorateError =>
  new QuorateError(
    'WRONG_VERSION',
    `The validators cannot do this yet (${kind}): what is new in this release needs every validator to run it. Nothing was changed. Upgrade and start the remaining validators; 'quorate doctor' names them.`,
    { kind, reason: 'not-upgraded' },
  );
