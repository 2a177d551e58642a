/** Holds calls back while this node knows no group, or is about to leave its group. Otherwise they pass at once. */
import type { QuorateError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { ClientRequestOptions } from '../../pbft/driver/client-driver.ts';
import type { OrderingOptions } from '../options.ts';
import type { GroupFinder } from './finder.ts';
import type { FoundingStatus } from './founding.ts';
import { noValidators, twoGroups } from './group-errors.ts';
import type { GroupSession } from './session.ts';
import { absentAfterMs, type Switching } from './switching.ts';

/** How long calls wait for this node to leave a group that has begun to give way, in milliseconds. */
const switchMs = absentAfterMs + 2_000;

interface GateParts {
  readonly clock: Clock;
  readonly finder: GroupFinder;
  readonly switching: Switching;
  readonly stopping: AbortSignal;
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
  readonly session: () => GroupSession | undefined;
  readonly founding: () => FoundingStatus | undefined;
}

/** The session for a call, and what is left of its time. */
interface SessionCall extends ClientRequestOptions {
  readonly session: GroupSession;
}

export class SessionGate {
  readonly #parts: GateParts;
  /** When this node's group began to give way. */
  #yieldedAt = 0;
  #isWanted = false;

  constructor(parts: GateParts) {
    this.#parts = parts;
  }

  /** True once a caller has had to wait for the group to be found. */
  get isWanted(): boolean {
    return this.#isWanted;
  }

  /** The session, unless calls must wait. */
  get current(): GroupSession | undefined {
    return this.#isLeaving ? undefined : this.#parts.session();
  }

  onSplitBrain(): void {
    this.#yieldedAt = this.#parts.clock.now();
  }

  /** Returns undefined if the call must wait. Throws if it was aborted, or this node has stopped. */
  passNow({ signal, timeoutMs = this.#parts.timeoutMs }: OrderingOptions): SessionCall | undefined {
    signal?.throwIfAborted();
    this.#parts.stopping.throwIfAborted();
    const session = this.current;
    return session && { session, signal, timeoutMs: Math.max(1, timeoutMs) };
  }

  /** Throws like `passNow`, and `NO_VALIDATORS` on timeout. */
  async pass(options: OrderingOptions): Promise<SessionCall> {
    const call = this.passNow(options);
    if (call !== undefined) return call;
    const { clock, switching, stopping, session } = this.#parts;
    const { signal, timeoutMs = this.#parts.timeoutMs } = options;
    const until = clock.now() + timeoutMs;
    if (session() === undefined) await this.#untilFound(timeoutMs, signal);
    // A group that this node is about to leave must not answer: a blank one would say that nothing is there.
    while (this.#isLeaving) {
      const waitMs = Math.min(until, this.#yieldedAt + switchMs) - clock.now();
      if (waitMs < 1) break;
      await untilAborted(within(clock, waitMs, switching.next), firstOf(stopping, signal));
    }
    return { session: session() as GroupSession, signal, timeoutMs: Math.max(1, until - clock.now()) };
  }

  /** Throws if this node's group gives way to another, and so takes no command. */
  requireWritable(): void {
    const { announcements, definition, isNamed } = this.#parts.finder;
    if (announcements.splitBrain?.givesWay !== true || definition === undefined) return;
    throw twoGroups(definition.name, announcements.splitBrain, isNamed);
  }

  get #isLeaving(): boolean {
    const { finder } = this.#parts;
    return finder.announcements.splitBrain?.givesWay === true && !finder.isNamed;
  }

  async #untilFound(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, finder, stopping, founding } = this.#parts;
    this.#isWanted = true;
    finder.askAll();
    const why = (): QuorateError => noValidators(finder.asked, timeoutMs, founding());
    using late = new Deadline(clock, timeoutMs, why);
    await untilAborted(finder.whenFound, firstOf(late.signal, stopping, signal));
  }
}
