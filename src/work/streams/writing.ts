/** The writers and topics of one node, and the lease that they share. */
import { stopped } from '../../base/errors.ts';
import { currentChain } from '../../base/run-scope.ts';
import { type KeptLease, type Lease, leaseFromNow, longLease, type Store } from '../../protocols/store/store.ts';
import type { Caller, Part, Stored } from './commands.ts';
import { ItemQueue } from './item-queue.ts';
import { formatOffset } from './offsets.ts';
import type { Sender } from './sender.ts';
import { Writer } from './writer.ts';

export class Writing {
  readonly #store: Store;
  readonly #sender: Sender;
  readonly #backlog = { bytes: 0 };
  readonly #writers = new Set<Pick<Writer<unknown>, 'abort' | 'left'>>();
  /** The topics that have items waiting. Handles with the same name and config share a queue. */
  readonly #topics = new Map<string, ItemQueue<'append'>>();
  #lastWriter = 0;
  #lease: KeptLease | undefined;
  #hasStopped = false;

  constructor(store: Store, sender: Sender) {
    this.#store = store;
    this.#sender = sender;
  }

  async open<T>(
    { name, ...config }: Omit<Part<'open'>, 'writer'>,
    signal: AbortSignal | undefined,
  ): Promise<Writer<T>> {
    if (this.#hasStopped) throw stopped();
    signal?.throwIfAborted();
    const part = { name, writer: ++this.#lastWriter };
    const writer = new Writer<T>({ sender: this.#sender, backlog: this.#backlog, part, signal });
    this.#writers.add(writer);
    this.#lease ??= this.#keep(this.#newLease());
    void writer.left.then(() => {
      if (!this.#writers.delete(writer) || this.#writers.size > 0) return;
      this.#lease?.end();
      this.#lease = undefined;
    });
    await writer.open(config);
    return writer;
  }

  async append(part: Omit<Part<'append'>, 'items'>, value: unknown, workOf?: string, caller?: Caller): Promise<string> {
    if (this.#hasStopped) throw stopped();
    const key = JSON.stringify(part);
    const onEmpty = (): void => void this.#topics.delete(key);
    const queue =
      this.#topics.get(key) ??
      new ItemQueue({ sender: this.#sender, backlog: this.#backlog, verb: 'append', part, onEmpty });
    const { promise, items } = queue.push(value, workOf, currentChain(), caller);
    this.#topics.set(key, queue);
    const count = items.length;
    const [id, last, stamp] = (await promise) as Stored;
    return formatOffset({ id, position: last - items.length + count, stamp });
  }

  /** Takes no more, and interrupts the open streams. The promises settle when what was taken is stored. */
  stop(): Promise<unknown>[] {
    this.#hasStopped = true;
    this.#lease?.end();
    for (const writer of this.#writers) writer.abort(stopped());
    const appended = [...this.#topics.values()].flatMap(({ stored }) => stored ?? []);
    return [...[...this.#writers].map(({ left }) => left), ...appended];
  }

  #newLease(): Lease {
    return leaseFromNow(this.#store.clock, longLease.leaseMs - longLease.marginMs);
  }

  /** Only the validators interrupt a stream. So a lease that has ended here is renewed all the same, and at once. */
  #keep(lease: Lease): KeptLease {
    return this.#store.sessions.keep({
      ...longLease,
      lease,
      what: 'the lease of streams',
      renewal: () => this.#sender.renewal(),
      // It is refused only if a later command has overtaken it, which renewed the lease too.
      onAnswer: () => undefined,
      onLost: (reason) => {
        if (reason !== 'stopped') this.#lease = this.#keep({ ...this.#newLease(), beganAt: Number.NEGATIVE_INFINITY });
      },
    });
  }
}
