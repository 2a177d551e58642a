/** Questions to validators, and their answers, matched by number. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';

interface Open<Answer> {
  readonly answers: Map<NodeId, Answer>;
  readonly asked: ReadonlySet<NodeId>;
  check(): void;
}

export class Questions<Answer> {
  readonly #clock: Clock;
  readonly #open = new Map<number, Open<Answer>>();
  #nextId = 1;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Sends a question, and resolves as soon as `enough` returns a result. Otherwise resolves with the answers so far,
   * at the deadline or when all peers have answered.
   */
  async put<Result>(
    whom: readonly NodeId[],
    ask: (id: number) => void,
    enough: (answers: ReadonlyMap<NodeId, Answer>) => Result | undefined,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<{ readonly result: Result | undefined; readonly answers: ReadonlyMap<NodeId, Answer> }> {
    const id = this.#nextId++;
    const answers = new Map<NodeId, Answer>();
    const over = Promise.withResolvers<void>();
    let result: Result | undefined;
    const check = (): void => {
      result = enough(answers);
      if (result !== undefined || answers.size === whom.length) end();
    };
    const end = (): void => {
      this.#open.delete(id);
      over.resolve();
    };
    this.#open.set(id, { answers, asked: new Set(whom), check });
    try {
      options.signal?.throwIfAborted();
      ask(id);
      await within(this.#clock, options.timeoutMs, untilAborted(over.promise, options.signal));
      return { result, answers };
    } finally {
      this.#open.delete(id);
    }
  }

  /** Records an answer. Returns false if this peer was not asked or has already answered. */
  answer(from: NodeId, id: number, answer: Answer): boolean {
    const open = this.#open.get(id);
    if (open === undefined || !open.asked.has(from) || open.answers.has(from)) return false;
    open.answers.set(from, answer);
    open.check();
    return true;
  }
}
