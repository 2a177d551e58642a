/**
 * Resumes the stuck runs that match the code of this process. So they go on when a fix is deployed, and old and new
 * code can run side by side: a run that one host cannot continue moves to a host that can.
 */

import { reportUnless } from '../../../base/catching.ts';
import { stopped } from '../../../base/errors.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { pause, type Timer } from '../../../base/runtime/clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { type Following, isExpected, parseReply, type Store } from '../../../protocols/store/store.ts';
import { decoded, type StuckReason } from '../failures.ts';
import { stuckTopic } from '../journal/commands.ts';
import { foundSchema } from '../journal/replies.ts';
import { dryStallMs, type OpenRun, openRuns, type Replayed, type Replayer, readerOf } from './dry-run.ts';
import type { Refusals } from './refusals.ts';

/** Events tell of stuck runs. This reading only makes up for one that was lost. Milliseconds. */
const rereadMs = 60_000;
/** A run that gets stuck again without any progress is left alone for this long, and then for longer. Milliseconds. */
const firstPauseMs = 500;
const longestPauseMs = 3_600_000;
const maxAtOnce = 32;

/** What has come of a run at one point of its progress. */
interface Tried {
  readonly settled: number;
  readonly resumes: number;
  /** When it may be tried again (`clock.now`). */
  readonly againAt: number;
}

export class Rescue {
  readonly #store: Store;
  readonly #code: Replayer;
  readonly #refusals: Refusals;
  readonly #take: ((run: OpenRun) => Promise<void>) | undefined;
  readonly #context = new OwnContext();
  #tried = new Map<string, Tried>();
  #following: Following | undefined;
  #again: Timer | undefined;
  #hasStopped = false;

  /** `take` brings the agent of a run to this node. A workflow's run needs none. */
  constructor(store: Store, code: Replayer, refusals: Refusals, take?: (run: OpenRun) => Promise<void>) {
    this.#store = store;
    this.#code = code;
    this.#refusals = refusals;
    this.#take = take;
  }

  /** Call it when this process has new code. */
  look(): void {
    if (this.#hasStopped) return;
    const { client, onError } = this.#store;
    this.#tried = new Map();
    this.#refusals.clear();
    this.#following?.read();
    this.#following ??= this.#context.run(client.follow, client, {
      topics: [stuckTopic],
      everyMs: rereadMs,
      read: (signal) => this.#read(signal),
      onError: reportUnless(onError, 'resuming stuck runs', 'STOPPED'),
    });
  }

  stop(): void {
    this.#hasStopped = true;
    this.#following?.stop();
    this.#again?.cancel();
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { client, clock, onError } = this.#store;
    const tried = this.#tried;
    const stuck = new Set<string>();
    const runs = openRuns(client, 'stuck');
    const work = async (): Promise<void> => {
      for await (const run of runs) {
        signal.throwIfAborted();
        if (!this.#code.defines(run)) continue;
        stuck.add(run.id);
        const last = tried.get(run.id);
        const resumes = last?.settled === run.settled ? last.resumes : 0;
        if (last?.settled === run.settled && clock.now() < last.againAt) continue;
        const mayFit = await this.#resume(run, signal).catch((error: unknown) => {
          if (signal.aborted || isExpected(error)) throw error;
          return reportUnless(onError, `resuming run '${run.id}'`, 'CONFLICT', 'NOT_FOUND', 'NO_MATCH')(error) ?? true;
        });
        const pauseMs = mayFit ? backoffDelay(resumes, firstPauseMs, longestPauseMs) : Number.POSITIVE_INFINITY;
        tried.set(run.id, { settled: run.settled, resumes: resumes + 1, againAt: clock.now() + pauseMs });
      }
    };
    await Promise.all(Array.from({ length: maxAtOnce }, work));
    this.#refusals.review(stuck);
    this.#lookAgain(stuck);
    // Each reading lists all stuck runs, so many events must share one.
    if (stuck.size > 0) await pause(clock, stuck.size / 2, signal);
  }

  /** Forgets the runs that are no longer stuck, and sets a timer for the first of the others that is due. */
  #lookAgain(stuck: ReadonlySet<string>): void {
    const { clock } = this.#store;
    let first = Number.POSITIVE_INFINITY;
    for (const [id, { againAt }] of this.#tried) {
      if (stuck.has(id)) first = Math.min(first, againAt);
      else if (againAt === Number.POSITIVE_INFINITY || againAt + rereadMs < clock.now()) this.#tried.delete(id);
    }
    this.#again?.cancel();
    if (first < clock.now() + rereadMs && !this.#hasStopped)
      this.#again = clock.after(Math.max(0, first - clock.now()), () => this.#following?.read());
  }

  /** Resolves with false if the code of this process cannot continue the run. */
  async #resume(run: OpenRun, signal: AbortSignal): Promise<boolean> {
    const { client } = this.#store;
    const {
      problem,
      hasStalled = false,
      isUnknown,
      ignoredPatch,
    }: Replayed = this.#code.isForwarded(run)
      ? { isUnknown: true }
      : await this.#code.replay(run, { reader: readerOf(this.#store), signal, stallMs: dryStallMs });
    // A stall proves nothing: the code may have waited for a busy thread, as the check of a signature does.
    if (problem !== undefined) return hasStalled;
    const answer = await client.query({ kind: 'journal.get', id: run.id }, { signal });
    const found = answer.ok ? parseReply(foundSchema, answer.value) : undefined;
    if (found?.head.state !== 'stuck') return true; // Another host was faster.
    const { cause, losses, conflict } = { ...(decoded(found.outcome) as object) } as Partial<StuckReason>;
    if (cause !== undefined || losses !== undefined) return false;
    // A host without a list must not go past the patch at which another host has stopped.
    if (conflict !== undefined && ignoredPatch !== undefined) return false;
    // Code that cannot be tried dry gets a real try if it lists that patch. Otherwise it gets one try, if that is safe.
    const isUntried = !this.#refusals.has(run.id);
    const isPromising =
      conflict?.is === 'unknown'
        ? (this.#code.patchesOf(run)?.includes(conflict.name) ?? (conflict.stopsAnyCode && isUntried))
        : isUntried;
    if (isUnknown && !isPromising) return false;
    if (this.#hasStopped) throw stopped();
    await this.#take?.(run);
    await client.submit({ kind: 'journal.tell', id: run.id, what: 'resume', takes: true }, { signal, need: 'open' });
    return true;
  }
}
