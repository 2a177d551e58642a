/** One serving client: the invocations that it owes, and the messages that wait for it. */
import { AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import type { Principal } from '../../base/access/access.ts';
import { QuorateError } from '../../base/errors.ts';
import { HostLost } from '../../base/forwarding.ts';
import { describeThrown, reviveThrown, thrownIn } from '../../base/thrown.ts';
import { redacted } from '../access/redact.ts';
import type { FlowCall, Message, Offer } from './messages.ts';

/** What the code of an invocation may ask of the node. The public API checks the arguments. */
export type Services = Readonly<Record<string, (...args: never[]) => unknown>>;

export interface Scope {
  readonly services?: Services;
  /** Called when the invocation is over, however it has ended. */
  close?(): void;
}

interface Invocation extends Scope {
  onEnd(outcome: { readonly value?: unknown; readonly error?: unknown }): void;
  onLost(): void;
  onTurn?(calls: readonly FlowCall[]): void;
  onDrain?(): void;
}

interface Open {
  readonly of: Offer['type'];
  readonly invocation: Invocation;
  /** Drafts, steps and streams find their work by the asynchronous context. */
  readonly context: AsyncResource;
  readonly over: PromiseWithResolvers<void>;
}

const batchBytes = 64 * 1024;

export const errorIn = (described: unknown): Error => reviveThrown(thrownIn(described));

export class Worker {
  /** From its latest request, since a renewal may change the grant. */
  client: Principal | undefined;
  isLost = false;
  readonly #open = new Map<number, Open>();
  readonly #outbox: object[] = [];
  #lastId = 0;
  #wake: (() => void) | undefined;

  constructor(client: Principal | undefined) {
    this.client = client;
  }

  get load(): number {
    return this.#open.size;
  }

  send(message: object): void {
    if (!this.isLost) this.#outbox.push(message);
    this.#wake?.();
  }

  /** Resolves with the next messages, or with none if it is lost. */
  async next(): Promise<object[]> {
    if (this.#outbox.length === 0 && !this.isLost) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      await setImmediate();
    }
    let [count, room] = [0, batchBytes];
    while (count < this.#outbox.length && room > 0) room = roomAfter(this.#outbox[count++], room);
    return this.#outbox.splice(0, count);
  }

  begin(of: Offer['type'], message: object, invocation: Invocation): number {
    const id = ++this.#lastId;
    this.#open.set(id, { of, invocation, context: new AsyncResource('serving'), over: Promise.withResolvers() });
    this.send({ ...message, id });
    return id;
  }

  end(id: number): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    open?.invocation.close?.();
    open?.over.resolve();
  }

  /** Rejects with what the code throws, or `HostLost`. After `signal` it still waits, as for a handler of this process. */
  invoke(of: Offer['type'], message: object, signal: AbortSignal, scope?: Scope): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.isLost) throw new HostLost(false);
      signal.throwIfAborted();
      const cancel = (): void => this.send({ type: 'cancel', id });
      const id = this.begin(of, message, {
        ...scope,
        close() {
          signal.removeEventListener('abort', cancel);
          scope?.close?.();
        },
        onEnd: ({ value, error }) => {
          this.end(id);
          if (error === undefined) resolve(value);
          else reject(signal.aborted ? signal.reason : errorIn(error));
        },
        onLost: () => reject(new HostLost(true)),
      });
      signal.addEventListener('abort', cancel);
    });
  }

  receive(message: Exclude<Message, { type: 'drain' }>): void {
    const open = this.#open.get(message.id);
    if (message.type === 'ask') void this.#answer(message, open);
    else
      open?.context.runInAsyncScope(() =>
        message.type === 'end' ? open.invocation.onEnd(message) : open.invocation.onTurn?.(message.calls),
      );
  }

  async #answer({ ask, what, args }: Extract<Message, { type: 'ask' }>, open: Open | undefined): Promise<void> {
    try {
      const { services = {} } = open?.invocation ?? {};
      const service = Object.hasOwn(services, what) ? services[what] : undefined;
      if (service === undefined) {
        const text = `This work has ended, or has no '${what.slice(0, 40)}'. Use that only while its handler runs.`;
        throw new QuorateError('INVALID_ARGUMENT', text);
      }
      this.send({
        type: 'answer',
        ask,
        value: await open?.context.runInAsyncScope(() => service(...(args as never[]))),
      });
    } catch (error) {
      this.send({ type: 'answer', ask, error: describeThrown(this.client ? redacted(error) : error) });
    }
  }

  /** Hands over its runs of such offers, and resolves when it owes nothing for them. */
  async drain(type: Offer['type']): Promise<void> {
    const owed = () => [...this.#open.values()].filter(({ of }) => of === type);
    for (let left = owed(); left.length > 0; left = owed()) {
      for (const { invocation } of left) invocation.onDrain?.();
      await Promise.all(left.map(({ over }) => over.promise));
    }
  }

  lose(): void {
    this.isLost = true;
    this.#outbox.length = 0;
    this.#wake?.();
    for (const [id, { invocation }] of this.#open) {
      invocation.onLost();
      this.end(id);
    }
  }
}

/** Subtracts the rough size of a value, and stops looking when no room is left. */
function roomAfter(value: unknown, room: number): number {
  let left = room - 8;
  if (typeof value === 'string' || value instanceof Uint8Array) return left - value.length;
  if (typeof value !== 'object' || value === null) return left;
  for (const part of Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value)) {
    if (left <= 0) break;
    left = roomAfter(part, left);
  }
  return left;
}
