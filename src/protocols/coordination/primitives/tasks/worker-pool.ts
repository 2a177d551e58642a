/**
 * The slots of one call of `work`, and the commands that fill them.
 *
 * While the queue has tasks, an exchange reports the results that are there and takes tasks for their slots and for free
 * ones. It serves at most half of the slots, so results that come later need not wait for its answer. When
 * an exchange comes back short, one slot goes to the queue's wait list, so that other workers get their turn. An exchange
 * that finds nothing joins it at once. From the task that it gets, the number of slots in use doubles with each answer.
 */

import { taskScope } from '../../../../base/run-scope.ts';
import type { Timer } from '../../../../base/runtime/clock.ts';
import { endsNormally } from '../../../../base/runtime/closable.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import { Turns } from '../../../../base/runtime/yielding.ts';
import type { Answer } from '../../../store/declare.ts';
import { type Store, underLease } from '../../../store/store.ts';
import { maxExchanged } from './commands.ts';
import type { HeldTask, Slots } from './held-task.ts';
import type { Batch, Report, Taker } from './taker.ts';
import type { TakeOptions } from './tasks.ts';

/** How many bytes of results go with one exchange. Its criteria may need half of a command. */
const maxReportBytes = 24 * 1024;
/** How long a lost task keeps its slot if its work goes on, in milliseconds. As in `hasLeft`. */
const abortGraceMs = 5_000;

export interface PoolParts<Input, Result> {
  readonly store: Store;
  readonly taker: Taker<Input, Result>;
  readonly handler: (task: HeldTask<Input, Result>) => Result | PromiseLike<Result>;
  readonly takeOptions: TakeOptions;
  readonly leaseMs: number;
  readonly concurrency: number;
  readonly signal: AbortSignal | undefined;
  /** Aborts when this node stops taking tasks. */
  readonly draining: AbortSignal;
}

export class WorkerPool<Input, Result> implements Slots {
  readonly #parts: PoolParts<Input, Result>;
  readonly #failed = new AbortController();
  /** Aborts when no more tasks may be taken. */
  readonly #over: AbortSignal;
  /** The tasks that have not ended, each with the timer that frees its slot if it is lost. */
  readonly #open = new Map<HeldTask, Timer | undefined>();
  /** The open tasks that count as a slot. The slot of one whose result is in an exchange is among `#asked`. */
  readonly #busy = new Set<HeldTask>();
  readonly #reports: Report[] = [];
  /** The slots that commands in flight may fill. */
  #asked = 0;
  #exchanges = 0;
  /** Whether a slot is in the wait list, or an exchange may put one there. */
  #isWaiting = false;
  /** For how many more free slots the queue is likely to have tasks. */
  #credit: number;
  /** Makes `run` look at the slots again. */
  #stir: (() => void) | undefined;
  readonly #onRelief = (): void => this.#stir?.();

  constructor(parts: PoolParts<Input, Result>) {
    this.#parts = parts;
    this.#over = firstOf(this.#failed.signal, parts.draining, parts.signal);
    this.#credit = parts.concurrency;
  }

  /** Works until the signal aborts or the mesh stops, and the tasks have ended. Rejects if taking fails. */
  async run(): Promise<void> {
    const turns = new Turns(this.#parts.store.clock);
    const stir = (): void => this.#stir?.();
    this.#over.addEventListener('abort', stir);
    for (;;) {
      // Tasks that end in the same turn have done so before the loop goes on.
      const woken = new Promise<void>((resolve) => {
        this.#stir = resolve;
      });
      if (!this.#over.aborted) this.#fill();
      else if (this.#windDown()) break;
      await woken;
      await turns.wait();
    }
    this.#over.removeEventListener('abort', stir);
    this.#parts.store.sessions.closeIdle();
    if (!endsNormally(this.#over.reason, this.#parts.signal)) throw this.#over.reason;
  }

  carry(task: HeldTask, number: number, result: Uint8Array): Promise<Answer | undefined> | undefined {
    if (result.length > maxReportBytes) return undefined;
    return new Promise((resolve) => {
      const settle = (answer?: Answer): void => {
        if (answer === undefined && this.#open.has(task)) this.#busy.add(task);
        resolve(answer);
      };
      this.#reports.push({ task, number, result, settle });
      this.#stir?.();
    });
  }

  onLost(task: HeldTask): void {
    if (!this.#open.has(task)) return;
    this.#open.set(
      task,
      this.#parts.store.clock.after(abortGraceMs, () => this.#free(task)),
    );
  }

  /** Returns true if nothing is left to wait for. */
  #windDown(): boolean {
    for (const report of this.#reports.splice(0)) report.settle();
    return this.#open.size === 0 && this.#exchanges === 0 && !this.#isWaiting;
  }

  #fill(): void {
    const { concurrency, store } = this.#parts;
    // A busy node leaves new tasks to other workers.
    const usable = store.load?.isBusy ? 1 : concurrency;
    if (usable < concurrency) store.load?.onRelief(this.#onRelief);
    const most = Math.min(Math.ceil(concurrency / 2), maxExchanged);
    for (;;) {
      const free = usable - this.#busy.size - this.#asked;
      const hasReports = this.#reports.length > 0;
      if (!hasReports && free > 0 && !this.#isWaiting && (free === 1 || this.#credit + this.#exchanges === 0)) {
        void this.#take(undefined);
        continue;
      }
      if (this.#exchanges * most >= concurrency || !(hasReports || Math.min(free, this.#credit) > 0)) return;
      void this.#take(this.#batch(most, free));
    }
  }

  #batch(most: number, free: number): Batch {
    let [length, bytes] = [0, 0];
    for (const report of this.#reports) {
      bytes += report.result.length;
      if (length === most || bytes > maxReportBytes) break;
      length += 1;
    }
    const reports = this.#reports.splice(0, length);
    // A lost task may have given up its slot while its result waited.
    const freed = reports.filter(({ task }) => this.#busy.delete(task)).length;
    const more = Math.min(free, this.#credit, most - freed);
    this.#credit -= Math.max(0, more);
    return { reports, count: Math.max(0, freed + more) };
  }

  /** Sends an exchange, or without a batch waits for one task. */
  async #take(batch: Batch | undefined): Promise<void> {
    const { taker, takeOptions, concurrency } = this.#parts;
    let slots = batch === undefined ? 1 : Math.max(batch.count, batch.reports.length);
    let isExchange = batch !== undefined;
    const mayWait = !this.#isWaiting;
    this.#isWaiting = true;
    this.#asked += slots;
    if (isExchange) this.#exchanges += 1;
    if (batch !== undefined && mayWait) {
      batch.onWaiting = () => {
        this.#asked -= slots - 1;
        this.#exchanges -= 1;
        this.#credit = 0;
        slots = 1;
        isExchange = false;
        this.#stir?.();
      };
    }
    try {
      const tasks = await taker.takeFor(this, takeOptions, batch, this.#over);
      const isShort = isExchange && tasks.length < (batch as Batch).count;
      this.#credit = isShort ? 0 : Math.min(concurrency, this.#credit + 2 * tasks.length);
      for (const task of tasks) this.#start(task);
    } catch (error) {
      this.#failed.abort(error);
    }
    this.#asked -= slots;
    if (mayWait) this.#isWaiting = false;
    if (isExchange) this.#exchanges -= 1;
    this.#stir?.();
  }

  #start(task: HeldTask<Input, Result>): void {
    this.#open.set(task as HeldTask, undefined);
    this.#busy.add(task as HeldTask);
    void this.#work(task);
  }

  async #work(task: HeldTask<Input, Result>): Promise<void> {
    const { store, taker, handler, leaseMs } = this.#parts;
    const onError = (error: unknown): void => taker.onError(error);
    try {
      if (!task.isPrepared && !(await task.prepare(this.#over))) return;
      const work = async (): Promise<Result> => task.within(() => taskScope.run(true, () => handler(task)));
      // Not `task.finish(result)`: a handler that finishes its own task would then wait for itself.
      await underLease(work, `The work on task '${task.key}'`, leaseMs, store, onError).then(
        (result) => task.handOver(result),
        (error: unknown) => {
          store.onThrown?.(error, `The work on task '${task.key}'`);
          return task.fail(error);
        },
      );
    } catch (error) {
      if (error !== this.#over.reason) onError(error);
    } finally {
      this.#free(task as HeldTask);
    }
  }

  #free(task: HeldTask): void {
    this.#open.get(task)?.cancel();
    this.#open.delete(task);
    if (this.#busy.delete(task) || this.#over.aborted) this.#stir?.();
  }
}
