/** What a verb can do for one of its calls, from the time that begins until it has an outcome. */

import { ignorePromise } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { isMarkedStop } from '../../../base/forwarding.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import { encodeAbort } from '../failures.ts';
import type { Written } from '../journal/commands.ts';
import { noteAfterMs } from '../run/attempts.ts';
import type { Execution } from '../run/execution.ts';

export class OpenCall {
  readonly number: number;
  /** The call's name in the journal. */
  readonly name: string;
  readonly #execution: Execution;

  constructor(execution: Execution, number: number, name: string) {
    this.#execution = execution;
    this.number = number;
    this.name = name;
  }

  /** Whether the journal has the call as an open wait. */
  get isWaiting(): boolean {
    return this.#execution.state.calls.waitingSince(this.number) !== undefined;
  }

  /** The encoded keys that the call's callee keeps from an earlier try. */
  get keptKeys(): Uint8Array | undefined {
    return this.#execution.state.calls.keptBelow(this.number);
  }

  write(entries: readonly Written[]): void {
    for (const entry of entries) void this.#execution.write(entry);
  }

  /** Writes entries that give others work. A paused run sends nothing, so this returns a promise if they must wait. */
  send(entries: () => readonly Written[]): Promise<void> | undefined {
    const resumed = this.#execution.pass('attempt')?.then(() => this.write(entries()));
    if (resumed === undefined) this.write(entries());
    return resumed;
  }

  /**
   * Runs work that talks to the validators, once the earlier entries are stored. The run is not parked meanwhile. If the
   * work rejects with `STALE_TOKEN`, this node gives up the run.
   */
  async attend(work: () => Promise<void>): Promise<void> {
    const execution = this.#execution;
    const attending = async (): Promise<void> => {
      if ((await execution.pass('step')) === false || (await execution.pass('firm')) === false) return;
      await execution.written();
      try {
        if (!execution.halted.aborted) await work();
      } catch (error) {
        if (!isQuorateError(error, 'STALE_TOKEN')) throw error;
        execution.stop(error);
      }
    };
    await execution.attempts.track(attending());
  }

  /** Calls back `ms` after the code's latest outcome. The run's history shows the call meanwhile. */
  sleep(ms: number, onDue: () => void): void {
    const { number, name } = this;
    const { resumedAt } = this.#execution.state;
    if (ms >= noteAfterMs) void this.#execution.jobs.note(number, name, { agoMs: 0, until: resumedAt + ms });
    this.#after(resumedAt, ms, () => {
      // If the call stays open, its old timer would bring a parked run back at once.
      this.#execution.clock.cancel(number);
      onDue();
    });
  }

  /** Fails a wait `ms` after it was stored. */
  timeOutAfter(ms: number): void {
    const { number: call, name } = this;
    const since = this.#execution.state.calls.waitingSince(call);
    if (since !== undefined) this.#after(since, ms, () => this.write([{ kind: 'failed', call, name }]));
  }

  #after(since: number, ms: number, onDue: () => void): void {
    const { halted, state, clock } = this.#execution;
    if (!halted.aborted && state.calls.open.has(this.number)) clock.set(this.number, since, ms, onDue);
  }

  /** Fails the call in the journal if `signal` aborts before `ended` settles, so that a replay finds the same. */
  failOnAbort(signal: AbortSignal, ended: Promise<unknown>): void {
    const execution = this.#execution;
    const fail = (): void =>
      this.write([{ kind: 'failed', call: this.number, name: this.name, value: encodeAbort(signal) }]);
    const over = new AbortController();
    if (signal.aborted) fail();
    else signal.addEventListener('abort', fail, { once: true, signal: firstOf(over.signal, execution.halted.share()) });
    const stops = Number(isMarkedStop(signal));
    execution.listeners += 1;
    execution.stops += stops;
    const onEnded = (): void => {
      execution.listeners -= 1;
      execution.stops -= stops;
      over.abort();
    };
    ignorePromise(ended.finally(onEnded));
  }
}
