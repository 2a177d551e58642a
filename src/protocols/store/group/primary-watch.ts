/**
 * Finds a primary whose disk or link is much slower than those of its backups. Timeouts cannot: they adapt to the pace
 * of the group, which such a primary sets.
 *
 * When a proposal arrives, a backup asks all validators for their health. Each answers once its log is on disk, so the
 * delay has both its link and its write of that proposal. The primary is late if a quorum of the others is several times
 * quicker. That is never so if all are slow, or only the asker is. Ending the view takes a quorum, as always.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { ReplicaDriver } from '../../pbft/driver/replica-driver.ts';
import { isValidator, primaryOf, quorumOf } from '../../pbft/group.ts';
import type { GroupClient } from './group-client.ts';

const probeEveryMs = 1_000;
const answerMs = 3_000;
/** A primary may take this many times as long as a quorum of backups, plus the slack. Guesses. */
const allowedFactor = 3;
const slackMs = 100;
/** The primary is slow once late answers outnumber timely ones by this many. */
const tooManyLate = 4;
/** Each primary that was found slow within this time doubles that number, since the role itself may be the cause. */
const rememberMs = 600_000;

/** A backup's record of the primaries that it has timed. Pure. */
export class PrimaryRecord {
  #view: string | undefined;
  #late = 0;
  /** When each view's primary was last found slow. */
  readonly #slowAt = new Map<string, number>();

  /** Notes how long the primary and a quorum of the others took to answer. Returns true if the primary is slow. */
  note(view: string, primaryMs: number, quorumMs: number, now: number): boolean {
    if (view !== this.#view) this.#late = 0;
    this.#view = view;
    for (const [other, at] of this.#slowAt) if (now - at > rememberMs) this.#slowAt.delete(other);
    const earlier = [...this.#slowAt.keys()].filter((other) => other !== view);
    const limit = tooManyLate * 2 ** earlier.length;
    const isLate = primaryMs > slackMs + allowedFactor * quorumMs;
    // A very slow primary makes few proposals, and so is timed less often.
    const weight = primaryMs > probeEveryMs ? 2 : 1;
    this.#late = isLate ? Math.min(limit, this.#late + weight) : Math.max(0, this.#late - 1);
    if (this.#late < limit) return false;
    this.#slowAt.set(view, now);
    return true;
  }
}

export class PrimaryWatch {
  readonly #replica: ReplicaDriver;
  readonly #clock: Clock;
  readonly #onError: (error: unknown, where: string) => void;
  readonly #record = new PrimaryRecord();
  readonly #stopping = new AbortController();
  #probeAt = 0;

  constructor(replica: ReplicaDriver, clock: Clock, onError: (error: unknown, where: string) => void) {
    this.#replica = replica;
    this.#clock = clock;
    this.#onError = onError;
  }

  onProposal(from: NodeId, client: GroupClient): void {
    const now = this.#clock.now();
    const { group, view, self } = this.#replica.state;
    if (now < this.#probeAt || from !== primaryOf(group, view) || !isValidator(group, self)) return;
    this.#probeAt = now + probeEveryMs;
    this.#probe(from, client).catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#onError(error, 'timing the primary');
    });
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #probe(primary: NodeId, client: GroupClient): Promise<void> {
    const { group, view } = this.#replica.state;
    const delays = await client.delaysUntil(primary, { timeoutMs: answerMs, signal: this.#stopping.signal });
    const { state } = this.#replica;
    if (state.group.epoch !== group.epoch || state.view !== view) return;
    const ofBackups = [...delays].flatMap(([id, ms]) => (id === primary ? [] : [ms]));
    const quorumMs = ofBackups[quorumOf(group) - 1] ?? Number.POSITIVE_INFINITY;
    const primaryMs = delays.get(primary) ?? answerMs;
    const isSlow = this.#record.note(`${group.epoch}/${view}`, primaryMs, quorumMs, this.#clock.now());
    this.#replica.noteTiming({ isSlow, tripMs: Math.min(primaryMs, quorumMs) });
  }
}
