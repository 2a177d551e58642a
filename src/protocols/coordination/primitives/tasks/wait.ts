/** What a worker hears while it is in the wait list of a queue, and whether it may begin on an event alone. */
import type * as v from 'valibot';
import type { Clock } from '../../../../base/runtime/clock.ts';
import type { Value } from '../../../../base/value.ts';
import type { TopicListener } from '../../../store/store.ts';
import { type Lease, leaseAfter, leftOf, parseReply } from '../../../store/store.ts';
import { readyEvent, type TakenTask } from './commands.ts';

/** A task that arrives with less of its lease is confirmed first, which renews that. */
const leastLeaseShare = 0.65;

/** The exchange that put the worker in the wait list. */
interface Joined {
  /** Counted from before it was sent. */
  readonly lease: Lease;
  /** Its agreed time. */
  readonly at: number;
  /** Later tasks have higher tokens. */
  readonly token: number;
}

export class Wait implements TopicListener {
  /** Whether there has been a reason to ask again. */
  hasNews = false;
  /** Undefined unless the worker's last command is known to have done that. */
  joined: Joined | undefined;
  readonly #id: string;
  readonly #meets: (criteria: Uint8Array) => boolean;
  #delivery: v.InferOutput<typeof readyEvent>['delivery'];

  constructor(id: string, meets: (criteria: Uint8Array) => boolean) {
    this.#id = id;
    this.#meets = meets;
  }

  /** Returns true if the event concerns this worker. */
  onEvent(payload: Value): boolean {
    const { id, for: criteria, delivery } = parseReply(readyEvent, payload);
    if (id === this.#id) this.#delivery = delivery;
    else if (criteria === undefined || !this.#meets(criteria)) return false;
    this.hasNews = true;
    return true;
  }

  onGap(): void {
    this.hasNews = true;
  }

  /** Returns the task that an event has brought. The event may be late, so its arrival says nothing about the lease. */
  delivered(clock: Clock, leaseMs: number): { readonly task: TakenTask; readonly lease: Lease } | undefined {
    if (this.#delivery === undefined || this.joined === undefined) return undefined;
    const [at, task] = this.#delivery;
    const lease = leaseAfter(this.joined.lease, at - this.joined.at, clock);
    const isCurrent = task[1] > this.joined.token && leftOf(lease, clock) >= leastLeaseShare * leaseMs;
    return isCurrent ? { task, lease } : undefined;
  }
}
