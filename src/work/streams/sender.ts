/**
 * Group commit for all the streams of a process. A part goes at once if no command of its kind is on its way. Otherwise
 * it shares the next command with the others that came meanwhile.
 */

import { isLimitReached } from '../../base/access/limit-reached.ts';
import { isQuorateError, stopped } from '../../base/errors.ts';
import { parseReply, type Sent, type Store } from '../../protocols/store/store.ts';
import { kindAbove } from '../host-lists.ts';
import { accepted, maxStreamParts, type Outcome, outcomes, type Part, type Verb, writerLeaseMs } from './commands.ts';

/** Leaves room in a command for what is around its parts. */
const maxPartsBytes = 60_000;
/** The most commands of one kind on their way. With those for large items, they must stay within `maxAwaited`. */
const maxSent = 4;

export interface Waiting<Of extends Verb> {
  /** An upper bound of the encoded size. It may grow until `take` is called. */
  readonly bytes: number;
  take(): Part<Of>;
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

interface Queue {
  readonly verb: Verb;
  readonly maxParts: number;
  readonly waiting: Set<Waiting<Verb>>;
  sent: number;
  isDue: boolean;
}

/** An upper bound for a part without its items or its error. */
export const bytesAround = (name: string): number => Buffer.byteLength(name) + 120;

export class Sender {
  readonly #store: Store;
  readonly #defer: (run: () => void) => void;
  readonly #queues = new Map<string, Queue>();
  /** The commands on their way. */
  readonly #awaited = new Map<number, AbortController>();
  #hasStopped = false;
  #number = 0;

  /** `defer` runs a function once the parts that are being written have come. */
  constructor(store: Store, defer: (run: () => void) => void) {
    this.#store = store;
    this.#defer = defer;
  }

  /** A part with a large item gets a command of its own, so that its upload delays no other stream. */
  add<Of extends Verb>(verb: Of, part: Waiting<Of>, isLarge = false): void {
    const key = isLarge ? `large ${verb}` : verb;
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { verb, maxParts: isLarge ? 1 : maxStreamParts, waiting: new Set(), sent: 0, isDue: false };
      this.#queues.set(key, queue);
    }
    queue.waiting.add(part);
    this.#flushSoon(queue);
  }

  send<Of extends Verb>(verb: Of, part: Part<Of>, moreBytes = 0): Promise<Outcome> {
    const bytes = bytesAround(part.name) + moreBytes;
    return new Promise((resolve, reject) => this.add(verb, { bytes, take: () => part, resolve, reject }));
  }

  /** Any command renews the lease. This kind is not refused when the storage is full. */
  renewal(): Sent {
    return this.#command('close', []);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const sending of this.#awaited.values()) sending.abort(stopped());
  }

  #flushSoon(queue: Queue): void {
    if (queue.isDue || queue.sent >= maxSent || queue.waiting.size === 0) return;
    queue.isDue = true;
    this.#defer(() => {
      queue.isDue = false;
      while (queue.sent < maxSent && queue.waiting.size > 0) {
        const next = nextOf(queue);
        if (next === undefined) return;
        void this.#sendAll(queue, next);
      }
    });
  }

  async #sendAll(queue: Queue, all: readonly Waiting<Verb>[]): Promise<void> {
    for (const one of all) queue.waiting.delete(one);
    queue.sent += 1;
    await this.#settle(queue.verb, new Map(all.map((one) => [one, one.take()])));
    queue.sent -= 1;
    this.#flushSoon(queue);
  }

  async #settle(verb: Verb, parts: Map<Waiting<Verb>, Part<Verb>>): Promise<void> {
    try {
      const answers = await this.#order(verb, [...parts.values()]);
      for (const [index, one] of [...parts.keys()].entries()) one.resolve(answers[index] as Outcome);
    } catch (error) {
      for (const [one, part] of parts) {
        if (!concerns(error, part)) continue;
        parts.delete(one);
        one.reject(error);
      }
      if (parts.size > 0) await this.#settle(verb, parts);
    }
  }

  #command(verb: Verb, parts: readonly Part<Verb>[]): Sent & { readonly number: number } {
    const awaited = [...this.#awaited.keys()];
    return { kind: `streams.${verb}`, epoch: this.#store.epoch, number: ++this.#number, awaited, parts };
  }

  async #order(verb: Verb, parts: readonly Part<Verb>[]): Promise<Outcome[]> {
    if (this.#hasStopped) throw stopped();
    const { client, timeoutMs } = this.#store;
    const withinMs = Math.max(writerLeaseMs, timeoutMs);
    const command = this.#command(verb, parts);
    const { number } = command;
    const need = verb === 'write' ? 'open' : 'new';
    const sending = new AbortController();
    this.#awaited.set(number, sending);
    try {
      const answer = await client.repeat(command, { withinMs, retryUnsent: true, need, signal: sending.signal });
      return parseReply(outcomes, accepted(answer));
    } finally {
      this.#awaited.delete(number);
    }
  }
}

/** The refusal of one kind or subject must not take the other parts of its command along. */
function concerns(error: unknown, part: Part<Verb>): boolean {
  if (isLimitReached(error)) return 'subject' in part && part.subject === error.data['subject'] && !part.hasBegun;
  return !isQuorateError(error) || error.data['reason'] !== 'not-a-host' || kindAbove(part.name) === error.data['kind'];
}

/** Returns the parts of the next command. While another is on its way, only a full one is worth sending. */
function nextOf({ waiting, sent, maxParts }: Queue): Waiting<Verb>[] | undefined {
  const parts: Waiting<Verb>[] = [];
  let bytes = 0;
  for (const part of waiting) {
    bytes += part.bytes;
    if (bytes > maxPartsBytes && parts.length > 0) return parts;
    if (parts.push(part) === maxParts) return parts;
  }
  return sent === 0 ? parts : undefined;
}
