/**
 * Keeps a mesh's validator running on this machine. When the process that ran it exits, the first process to lock its
 * data directory runs it as a second node.
 */

import { isQuorateError, messageOf, type QuorateError } from '../../base/errors.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { delay, pause } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import { isFree, type Seat } from './neighbourhood.ts';

/** The interval between checks of the validator's directory while its owner appears to be alive. */
const restMs = 5_000;
/** The interval between checks for a starting node that wants the validator's directory back. */
const wantedLookMs = 200;
/** The delay after the validator has failed, for example on a full disk. Another process may run it meanwhile. */
const failedRestMs = 60_000;
/** The interval between checks after a member has left. It announces leaving before it releases the lock. */
const eagerMs = 50;
const eagerTurns = 100;
/** How many checks in a row must find the validator's directory locked before a failure is cleared. */
const sureTurns = 10;

/** A second node that runs in this process. */
export interface SecondNode {
  /** Resolves with the reason when the node has stopped or its validator has failed. */
  readonly ended: Promise<QuorateError | undefined>;
  /** What only a validator knows of the work: the runs that cannot go on, and the alarms that fail. */
  stuckWork(): readonly Finding[];
  /** Hands the validator role over to other nodes. */
  stepDown(): Promise<void>;
  stop(): Promise<void>;
}

export interface StandbyParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly validatorDir: string;
  readonly membership: Pick<Membership, 'on'>;
  /** Rejects when this process cannot run the validator at present. */
  readonly check: () => Promise<void>;
  /** Starts the node whose data directory is the validator's directory. Rejects with `DATA_DIR_LOCKED` if another process was first. */
  readonly start: (signal: AbortSignal) => Promise<SecondNode>;
  readonly seat: Pick<Seat, 'isLast' | 'isWanted' | 'keep'>;
}

export class StandbyValidator {
  readonly #parts: StandbyParts;
  readonly #stop = new AbortController();
  readonly #unsubscribe: () => void;
  readonly #done: Promise<void>;
  #wake = new AbortController();
  #eager = 0;
  #failure: string | undefined;
  #node: SecondNode | undefined;

  constructor(parts: StandbyParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.membership.on('change', ({ member }) => {
      if (member.state === 'alive' || member.state === 'suspect') return;
      this.#eager = eagerTurns;
      this.#wake.abort();
    });
    this.#done = this.#run();
  }

  /** Stops the kept node, if any, and releases the validator's directory. */
  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#stop.abort();
    await this.#done;
  }

  /** Why this machine's validator is not running although the validator's directory is free. Undefined if it is running. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Nobody asks the second node for its health, so the application's node reports this. */
  stuckWork(): readonly Finding[] {
    return this.#node?.stuckWork() ?? [];
  }

  async #run(): Promise<void> {
    const { check, start, seat } = this.#parts;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      let hasStarted = false;
      try {
        if (await this.#isTaken()) this.#note(undefined);
        else {
          await check();
          const kept = await seat.keep();
          hasStarted = true;
          try {
            const node = await start(signal);
            this.#failure = undefined;
            this.#note(await this.#runNode(node));
          } finally {
            await kept.release();
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        if (!isQuorateError(error, 'DATA_DIR_LOCKED')) this.#note(error);
      }
      await this.#rest(hasStarted && this.#failure !== undefined);
    }
  }

  /** Reports whether another process has the validator's directory, or wants it. Others also lock it briefly, to test if it is free. */
  async #isTaken(): Promise<boolean> {
    const { validatorDir, seat, clock } = this.#parts;
    for (let turn = 1; !(await seat.isWanted()); turn++) {
      if (await isFree(validatorDir)) return false;
      if (this.#failure === undefined || turn === sureTurns) break;
      await pause(clock, eagerMs, this.#stop.signal);
    }
    return true;
  }

  /** Reports each distinct failure once. A failed validator has already reported its own error. */
  #note(error: unknown): void {
    const failure = error === undefined ? undefined : messageOf(error);
    const isNews = failure !== undefined && failure !== this.#failure;
    this.#failure = failure;
    if (isNews && !isQuorateError(error, 'VALIDATOR_FAILED')) {
      this.#parts.onError(error, 'running the validator of this machine');
    }
  }

  /** Runs the node until this process stops, another node wants the validator's directory, or the node ends. Returns any failure. */
  async #runNode(node: SecondNode): Promise<QuorateError | undefined> {
    const over = new AbortController();
    this.#node = node;
    try {
      const failure = await Promise.race([
        node.ended,
        this.#untilWanted(AbortSignal.any([this.#stop.signal, over.signal])),
      ]);
      if (this.#stop.signal.aborted && (await this.#parts.seat.isLast())) await node.stepDown();
      return failure;
    } finally {
      this.#node = undefined;
      over.abort();
      await node.stop();
    }
  }

  async #untilWanted(signal: AbortSignal): Promise<undefined> {
    const { clock, seat } = this.#parts;
    while (!signal.aborted && !(await seat.isWanted())) {
      await delay(clock, wantedLookMs, signal);
    }
    return undefined;
  }

  async #rest(hasFailed: boolean): Promise<void> {
    const { signal } = this.#stop;
    this.#wake = new AbortController();
    // The failed node has just left the mesh. That event must not trigger an immediate retry.
    if (hasFailed) this.#eager = 0;
    const wakes = hasFailed ? signal : AbortSignal.any([signal, this.#wake.signal]);
    const waitMs = hasFailed ? failedRestMs : this.#eager > 0 ? eagerMs : restMs;
    this.#eager = Math.max(0, this.#eager - 1);
    await delay(this.#parts.clock, waitMs, wakes);
  }
}
