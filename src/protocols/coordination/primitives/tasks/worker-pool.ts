/**
 * Runs several tasks concurrently, each in its own take-and-work loop.
 *
 * At most one loop is in the queue's wait list, so that other workers get their turn. When that loop gets a task, more
 * may be ready, so it wakes an idle loop. Under load all loops take and finish tasks in parallel, and each waits for
 * the validators without blocking the others. A loop asks for its next task while its last one is being reported, so
 * the validators order both at once. It starts that task only when the report is answered.
 */
import { type Clock, pause } from '../../../../base/runtime/clock.ts';
import { endsNormally } from '../../../../base/runtime/closable.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';

export interface Processing {
  /** Resolves when the work is over and its report is on its way, or else with `ended`. */
  readonly reported: Promise<unknown>;
  /** Resolves when the worker is free. Neither promise rejects. */
  readonly ended: Promise<void>;
}

/** Takes a task and returns a function that processes it. Returns undefined if none is ready and `waits` is false. */
export type TakeWork = (waits: boolean, signal: AbortSignal) => Promise<(() => Processing) | undefined>;

/** Runs `count` loops until `signal` aborts or the mesh stops, and their tasks have ended. Rejects if taking fails. */
export async function runWorkerPool(
  count: number,
  take: TakeWork,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal | undefined },
): Promise<void> {
  const failed = new AbortController();
  const over = AbortSignal.any([failed.signal, ...(signal === undefined ? [] : [signal])]);
  const rest = eventLoopYielder(clock);
  const idle: (() => void)[] = [];
  let isWaiting = false;
  const work = async (): Promise<never> => {
    for (let last: Processing | undefined; ; ) {
      const waits = !isWaiting;
      isWaiting = true;
      const task = await take(waits, over).finally(() => last?.ended);
      if (waits) isWaiting = false;
      if (task !== undefined) {
        idle.shift()?.();
        last = task();
        await last.reported;
        await rest();
      } else if (isWaiting) await untilAborted(new Promise<void>((resolve) => idle.push(resolve)), over);
    }
  };
  const loops = Array.from({ length: count }, () => work().catch((error: unknown) => failed.abort(error)));
  await Promise.all(loops);
  if (!endsNormally(failed.signal.reason, signal)) throw failed.signal.reason;
}

/**
 * Returns a function that yields to the event loop at most every 10 ms. In a single-process mesh a worker never waits
 * for I/O, so it would otherwise starve timers and sockets.
 */
export function eventLoopYielder(clock: Clock): () => Promise<void> {
  let restedAt = clock.now();
  return async () => {
    if (clock.now() - restedAt <= 10) return;
    await pause(clock, 0);
    restedAt = clock.now();
  };
}
