/** Lets a client wait for its group to switch to format 6, which a new group does in its first moments. */
import { QuorateError } from '../../../base/errors.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import type { Answer } from '../machine/context.ts';
import type { Refusal } from './answers.ts';
import type { OrderingOptions } from './ordering.ts';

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
  readonly #ask: (options?: OrderingOptions) => Promise<Answer>;
  #isDone = false;
  #hopesUntil: number | undefined;

  /** `ask` sends the query `storage.ready`. */
  constructor(clock: Clock, ask: (options?: OrderingOptions) => Promise<Answer>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  get isKnown(): boolean {
    return this.#isDone;
  }

  async isDone(options?: OrderingOptions): Promise<boolean> {
    if (!this.#isDone && (await this.#ask(options)).ok) this.#isDone = true;
    return this.#isDone;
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
    this.#isDone = false; // This node may follow another group by now.
    if ((await this.isDone(options)) || (await this.#isDoneBy(until, options))) return send();
    throw notUpgraded(String(answer.data['kind'] ?? 'a value with an Error, half a surrogate pair or __proto__'));
  }
}

const notUpgraded = (kind: string): QuorateError =>
  new QuorateError(
    'WRONG_VERSION',
    `The validators cannot do this yet (${kind}): what is new in this release, such as large values or a time zone, needs every validator to run it. Nothing was changed. Upgrade and start the remaining validators; 'quorate doctor' names them.`,
    { kind, reason: 'not-upgraded' },
  );
