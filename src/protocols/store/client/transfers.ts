/**
 * Limits the uploads or loads that run at once, and times each out from its last progress. One that waits for its turn
 * shares the progress of those that run, so it never times out merely by queueing.
 */
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';

export interface TransferOptions {
  /** The longest time without progress, in milliseconds. */
  readonly stallMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Returns the error for a stall. */
  readonly stalled: () => Error;
}

export interface Transfer {
  /** Aborts on a stall, on the caller's signal, and at the stop. */
  readonly signal: AbortSignal;
  onProgress(): void;
}

interface Waiter {
  readonly weight: number;
  readonly start: () => void;
}

export class Transfers {
  readonly #clock: Clock;
  readonly #capacity: number;
  readonly #queue = new Set<Waiter>();
  readonly #open = new Set<AbortController>();
  #weight = 0;
  #progressAt = Number.NEGATIVE_INFINITY;
  #stop: Error | undefined;

  /** No weight may exceed `capacity`. */
  constructor(clock: Clock, capacity: number) {
    this.#clock = clock;
    this.#capacity = capacity;
  }

  async run<T>(weight: number, limits: TransferOptions, work: (transfer: Transfer) => Promise<T>): Promise<T> {
    const turn = Promise.withResolvers<void>();
    const waiter = { weight, start: turn.resolve };
    this.#queue.add(waiter);
    this.#admit();
    try {
      if (this.#queue.has(waiter)) await this.behind(turn.promise, limits);
      let progressAt = this.#clock.now();
      const onProgress = (): void => {
        progressAt = this.#clock.now();
        this.#progressAt = progressAt;
      };
      return await this.#watched(
        limits,
        () => progressAt,
        (signal) => work({ signal, onProgress }),
      );
    } finally {
      if (!this.#queue.delete(waiter)) this.#weight -= weight;
      this.#admit();
    }
  }

  /** Waits behind other transfers, for as long as any of them makes progress. */
  behind<T>(promise: Promise<T>, limits: TransferOptions): Promise<T> {
    return this.#watched(
      limits,
      () => this.#progressAt,
      () => promise,
    );
  }

  /** Notes progress that was made outside `run`. */
  onProgress(): void {
    this.#progressAt = this.#clock.now();
  }

  stop(reason: Error): void {
    this.#stop = reason;
    for (const one of this.#open) one.abort(reason);
  }

  #admit(): void {
    for (const waiter of this.#queue) {
      if (this.#weight + waiter.weight > this.#capacity) return;
      this.#queue.delete(waiter);
      this.#weight += waiter.weight;
      waiter.start();
    }
  }

  async #watched<T>(
    { stallMs, signal, stalled }: TransferOptions,
    progressAt: () => number,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    signal?.throwIfAborted();
    if (this.#stop !== undefined) throw this.#stop;
    const clock = this.#clock;
    const over = new AbortController();
    const alarm = new Alarm(clock, () => {
      if (clock.now() < progressAt() + stallMs) alarm.set(progressAt() + stallMs);
      else over.abort(stalled());
    });
    alarm.set(clock.now() + stallMs);
    const onAbort = (): void => over.abort(signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#open.add(over);
    try {
      return await untilAborted(work(over.signal), over.signal);
    } finally {
      alarm.cancel();
      this.#open.delete(over);
      signal?.removeEventListener('abort', onAbort);
    }
  }
}
