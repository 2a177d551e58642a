/** The documents that clients have open on this node: one for each name, for as long as it has a visit. */
import { LRUCache } from 'lru-cache';
import { whenSettled } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { subjectOfLink } from '../../base/links/links.ts';
import { peerIn } from '../../base/links/users.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { TokenBucket } from '../../base/runtime/token-bucket.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { VisitOptions } from './documents.ts';
import { Visit } from './visit.ts';
import { type Hosted, VisitorRoom, wasDeleted } from './visitor-room.ts';

/** Milliseconds of work for one subject. A small request can cost as much as the whole document. */
const share = { rate: 250, capacity: 5_000 } as const;

interface Entry {
  readonly room: Promise<VisitorRoom>;
  readonly unused: AbortController;
  users: number;
}
type Open = (name: string, signal: AbortSignal) => Promise<Hosted>;

export class Visitors {
  readonly #open: Open;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #entries = new Map<string, Entry>();
  readonly #budgets = new LRUCache<string, TokenBucket>({ maxSize: 50_000, sizeCalculation: () => 1 });

  constructor(open: Open, clock: Pick<Clock, 'now'>) {
    this.#open = open;
    this.#clock = clock;
  }

  async visit(name: string, options: VisitOptions): Promise<Visit> {
    const { subject, generation, signal } = options;
    this.#budgetOf(subject);
    const entry = this.#entries.get(name) ?? this.#enter(name);
    entry.users += 1;
    const leave = (): void => {
      if (--entry.users === 0) entry.unused.abort();
    };
    try {
      const room = await untilAborted(entry.room, signal);
      const { document, generation: present } = room.hosted;
      if (generation !== undefined && generation < present) throw wasDeleted(name);
      // The client may know of a deletion before this node does. Asking the validators then ends the room.
      if (generation !== undefined && generation > present) {
        const asking = document.synced({ signal });
        await whenSettled(asking);
        if (!document.isDestroyed) await asking;
      }
      signal?.throwIfAborted();
      if (!document.isDestroyed)
        return new Visit(room, { subject, signal, leave, charge: (work) => this.charge(subject, work) });
    } catch (error) {
      leave();
      throw error;
    }
    entry.unused.abort();
    return this.visit(name, options);
  }

  #enter(name: string): Entry {
    const unused = new AbortController();
    const { signal } = unused;
    signal.addEventListener('abort', () => this.#entries.delete(name));
    const room = this.#open(name, signal).then((hosted) => {
      const { document } = hosted;
      const close = (): void => void (document.isDestroyed || document.destroy());
      document.on('destroy', () => unused.abort());
      if (signal.aborted) close();
      else signal.addEventListener('abort', close);
      return new VisitorRoom(hosted);
    });
    void whenSettled(room);
    const entry = { room, unused, users: 0 };
    this.#entries.set(name, entry);
    return entry;
  }

  /** Throws `RATE_LIMITED` while it is in debt. A linked peer can name any user, so all of those share one. */
  #budgetOf(user: string): TokenBucket {
    const peer = peerIn(user);
    const subject = peer === undefined ? user : subjectOfLink(peer);
    const now = this.#clock.now();
    const budget = this.#budgets.get(subject) ?? new TokenBucket({ ...share, tokens: share.capacity, now });
    this.#budgets.set(subject, budget);
    const retryAfterMs = Math.ceil(budget.waitMs(0, 0, now));
    if (retryAfterMs === 0) return budget;
    const text = "This subject's documents take over a quarter of the node's time. Nothing was done: try again later.";
    throw new QuorateError('RATE_LIMITED', text, { reason: 'client-limit', retryAfterMs });
  }

  /** Counts the time of some work against a subject. Throws `RATE_LIMITED`. */
  charge<T>(subject: string, work: () => T): T {
    const budget = this.#budgetOf(subject);
    const began = this.#clock.now();
    try {
      return work();
    } finally {
      budget.spend(this.#clock.now() - began, began);
    }
  }
}
