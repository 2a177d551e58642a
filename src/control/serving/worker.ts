/** A worker stands for one serving client. It tracks the client's open invocations, and queues messages for it. */

import { AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import type { Principal } from '../../base/access/access.ts';
import { errorForClient } from '../../base/access/redact.ts';
import { QuorateError } from '../../base/errors.ts';
import { HostLost } from '../../base/forwarding.ts';
import { Condition } from '../../base/runtime/condition.ts';
import type { Services } from '../../base/served-calls.ts';
import { describeThrown, reviveThrown, thrownIn } from '../../base/thrown.ts';
import type { Manifest } from './manifests.ts';
import type { FlowCall, Message } from './messages.ts';
import type { Declared } from './verb-calls.ts';

export interface Scope {
  readonly services?: Services;
  /** Releases the scope's resources when the invocation ends, whatever its outcome. */
  close?(): void;
}

interface Invocation extends Scope {
  onEnd(outcome: { readonly value?: unknown; readonly error?: unknown }): void;
  onLost(): void;
  onTurn?(calls: readonly FlowCall[]): void;
  onDrain?(): void;
}

interface Open {
  readonly of: Manifest['type'];
  readonly name: string | undefined;
  /** The agent, the run or the task's key. */
  readonly work: string | undefined;
  readonly invocation: Invocation;
  /** Drafts, steps and streams find their work by the asynchronous context. */
  readonly context: AsyncResource;
  readonly over: PromiseWithResolvers<void>;
}

const batchBytes = 64 * 1024;

export const errorIn = (described: unknown): Error => reviveThrown(thrownIn(described));

export class Worker {
  /** The principal of the client's latest request. A renewed token may change its grant. */
  client: Principal | undefined;
  /** The calls that the runs of this client can make. */
  readonly declared: readonly Declared[];
  readonly release: string | undefined;
  isLost = false;
  /** Runs before a task or step is cancelled. */
  beforeCancel: (() => void) | undefined;
  readonly #open = new Map<number, Open>();
  readonly #unsent: object[] = [];
  #lastId = 0;
  readonly #changed = new Condition();

  constructor(client: Principal | undefined, declared: readonly Declared[], release?: string) {
    this.release = release;
    this.declared = declared;
    this.client = client;
  }

  get load(): number {
    return this.#open.size;
  }

  worksOf({ type, name }: Pick<Manifest, 'type' | 'name'>): (string | undefined)[] {
    return [...this.#open.values()].filter((open) => open.of === type && open.name === name).map(({ work }) => work);
  }

  send(message: object): void {
    if (!this.isLost) this.#unsent.push(message);
    this.#changed.notify();
  }

  /** Resolves with the next batch of messages for the client. The batch is empty once the client is lost. */
  async next(): Promise<object[]> {
    if (this.#unsent.length === 0 && !this.isLost) {
      await this.#changed.wait();
      await setImmediate();
    }
    let [count, room] = [0, batchBytes];
    while (count < this.#unsent.length && room > 0) room = roomAfter(this.#unsent[count++], room);
    return this.#unsent.splice(0, count);
  }

  begin(of: Manifest['type'], message: object, invocation: Invocation): number {
    const id = ++this.#lastId;
    const { name, agent, run, key } = message as Partial<Record<string, string>>;
    this.#open.set(id, {
      of,
      name,
      work: agent ?? run ?? key,
      invocation,
      context: new AsyncResource('serving'),
      over: Promise.withResolvers(),
    });
    this.send({ ...message, id });
    return id;
  }

  end(id: number): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    open?.invocation.close?.();
    open?.over.resolve();
  }

  /**
   * Runs code in the client, and rejects with the code's error or `HostLost`. `signal` only asks the code to stop: the
   * promise still waits for its end, as it would for a local handler.
   */
  invoke(of: Manifest['type'], message: object, signal: AbortSignal, scope?: Scope): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.isLost) throw new HostLost(false);
      signal.throwIfAborted();
      const cancel = (): void => {
        if (Reflect.get(message, 'type') !== 'call') this.beforeCancel?.();
        this.send({ type: 'cancel', id });
      };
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
      this.send({ type: 'answer', ask, error: describeThrown(this.client ? errorForClient(error) : error) });
    }
  }

  /** Hands over the client's runs of this type of manifest, and resolves when no invocation of that type is open. */
  async drain(type: Manifest['type']): Promise<void> {
    const unfinished = () => [...this.#open.values()].filter(({ of }) => of === type);
    for (let left = unfinished(); left.length > 0; left = unfinished()) {
      for (const { invocation } of left) invocation.onDrain?.();
      await Promise.all(left.map(({ over }) => over.promise));
    }
  }

  lose(): void {
    this.isLost = true;
    this.#unsent.length = 0;
    this.#changed.notify();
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
