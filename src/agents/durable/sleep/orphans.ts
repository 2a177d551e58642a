/** Wakes the agents of a kind that were awake when their process was lost, so that they can go on with their work. */

import { archiveWaitMs, isQuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { CommandClient, Following } from '../../../protocols/store/store.ts';
import { orphanTopic } from '../../../work/holds.ts';
import type { AgentRecords } from '../../shared/states/agent-records.ts';
import type { SleepingKinds } from './kinds.ts';
import type { MeshWaker, Supervised, WakeOptions } from './waker.ts';

export interface OrphansParts {
  readonly self: NodeId;
  readonly clock: Clock;
  /** The name of the home whose validators `client` asks. */
  readonly home: string;
  readonly client: CommandClient;
  readonly records: Pick<AgentRecords, 'orphans'>;
  readonly kinds: SleepingKinds;
  readonly waker: MeshWaker;
  readonly supervised: Supervised;
  readonly onError: (error: unknown, where: string) => void;
}

/** Each orphan is left to one host for this long. That may be the lost one, which this node still takes for alive. */
const turnMs = 300;
/** After this time, a wake is left to the next reading of the list. Milliseconds. */
const tryMs = 5_000;
const maxWaking = 256;

export class Orphans {
  readonly #parts: OrphansParts;
  readonly #kind: string;
  readonly #following: Following;
  readonly #waking = new Set<AgentId>();
  /** When this node first saw each orphan of the last reading (`clock.now`). */
  #seen = new Map<AgentId, number>();
  readonly #again: Alarm;
  /** The last reading left orphans that this node would have woken. */
  #hasMore = false;
  #hasStopped = false;

  constructor(parts: OrphansParts, kind: string) {
    this.#parts = parts;
    this.#kind = kind;
    this.#again = new Alarm(parts.clock, () => this.#following.read());
    this.#following = parts.client.follow({
      topics: [orphanTopic(kind)],
      read: (signal) => this.#read(signal),
      onEvent: (id) => (typeof id === 'string' ? this.#onDue(id) : this.#following.read()),
      onError: (error) => this.#report(error),
    });
  }

  stop(): void {
    this.#hasStopped = true;
    this.#following.stop();
    this.#again.cancel();
  }

  /** The host whose turn it is needs no read. The others look later whether the agent has woken. */
  #onDue(id: AgentId): void {
    const { self, clock, kinds, supervised, home } = this.#parts;
    const isOwn = ownerOf(id, kinds.hosts.staying(this.#kind, home)) === self;
    const isFull = this.#waking.size >= maxWaking;
    if (isOwn && !isFull && !this.#waking.has(id) && !supervised.runs(id)) {
      // No sender waits for the agent's registry entry, so that may share an envelope with others.
      void this.#wake(id, { isOrphan: true, takesEntry: true });
      return;
    }
    this.#hasMore ||= isFull;
    this.#seen.set(id, clock.now());
    this.#again.setBy(clock.now() + turnMs);
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { self, clock, records, kinds, supervised, home } = this.#parts;
    const hosts = kinds.hosts.staying(this.#kind, home);
    const seen = new Map<AgentId, number>();
    let isEarly = false;
    this.#hasMore = false;
    for await (const { id } of records.orphans(this.#kind, { signal })) {
      if (kindOfId(id) !== this.#kind || this.#waking.has(id) || supervised.runs(id)) continue;
      this.#hasMore = this.#waking.size >= maxWaking;
      if (this.#hasMore) break;
      const since = this.#seen.get(id) ?? clock.now();
      seen.set(id, since);
      if (clock.now() >= since + turnMs || ownerOf(id, hosts) === self) void this.#wake(id);
      else isEarly = true;
    }
    this.#seen = seen;
    if (isEarly && !this.#hasStopped) this.#again.setBy(clock.now() + turnMs);
  }

  async #wake(id: AgentId, options: WakeOptions = { isOrphan: true }): Promise<void> {
    const { clock, waker } = this.#parts;
    const lastAt = clock.now() + tryMs;
    this.#waking.add(id);
    try {
      const isWanted = (): boolean => !this.#hasStopped && clock.now() < lastAt;
      await waker.find(id, { refused: undefined, why: undefined, isWanted }, options);
    } catch (error) {
      // Health reports a missing archive and a conflict of homes, and neither ends soon.
      if (isQuorateError(error, 'ARCHIVE_UNAVAILABLE') || isQuorateError(error, 'CONFLICT'))
        await pause(clock, archiveWaitMs);
      // The agent's host has reported a failed start.
      else if (!isQuorateError(error, 'AGENT_FAILED')) this.#report(error);
    } finally {
      this.#waking.delete(id);
    }
    if (this.#hasMore && this.#waking.size <= maxWaking / 2 && !this.#hasStopped) {
      this.#hasMore = false;
      this.#again.setBy(clock.now() + turnMs / 10);
    }
  }

  #report(error: unknown): void {
    if (!isQuorateError(error, 'STOPPED')) this.#parts.onError(error, `waking the agents of kind ${this.#kind}`);
  }
}
