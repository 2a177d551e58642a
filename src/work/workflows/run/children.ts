/** A run's calls of other workflows. Only the end of the child ends such a call: no trouble of the mesh does. */

import type { Chain } from '../../../base/chain.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { pause } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import { decoded, type EndOf, isUnstorable, type RunEnd, resultOf, waitsForItself } from '../failures.ts';
import { runTopic } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { foundSchema } from '../journal/replies.ts';
import { abandoned } from './attempts.ts';
import type { OwnedRun } from './tenure.ts';
import type { WideAbort } from './wide-abort.ts';

export interface Child {
  readonly id: string;
  /** The library made up the id. */
  readonly isGenerated: boolean;
  readonly workflow: string;
  readonly input: Uint8Array;
  /** The parent may undo the child after it is done. */
  readonly isUndoable: boolean;
  /** The encoded keys that it keeps from an earlier try. */
  readonly keys?: Uint8Array | undefined;
  readonly subject?: string | undefined;
  readonly chain?: Chain | undefined;
}

export interface ParentRun extends OwnedRun {
  readonly startChild: (child: Child, signal: AbortSignal) => Promise<void>;
  /** Returns the children of a run, if this node executes it. */
  readonly childrenOf: (id: string) => Children | undefined;
  readonly endOf: EndOf;
}

/** Delay before asking again after the validators have refused, in milliseconds. */
const refusedMs = 5_000;
/** The refusals that the code has caused. */
const startMistakes: readonly string[] = ['ALREADY_EXISTS', 'CONFLICT', 'INVALID_ARGUMENT', 'PAYLOAD_TOO_LARGE'];
const undoMistakes: readonly string[] = ['NOT_FOUND', 'INVALID_ARGUMENT'];
const retryForever = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };

export class Children {
  /** The ids of the runs that this run waits for. */
  readonly awaited = new Set<string>();
  readonly #parent: ParentRun;
  /** Aborts when this node stops executing the parent. */
  readonly #over: WideAbort;

  constructor(parent: ParentRun, over: WideAbort) {
    this.#parent = parent;
    this.#over = over;
  }

  /**
   * Starts a child unless it exists, and returns its result. A parent that is `ending` can start none. It still waits for
   * those that it has, so that their undoing comes before its own.
   */
  async run(child: Child, ending: AbortSignal): Promise<Value> {
    const { id, startChild, childrenOf } = this.#parent;
    const over = this.#over.share();
    this.awaited.add(child.id);
    try {
      const { head, outcome } = await this.#persist(over, startMistakes, async () => {
        await startChild(child, over);
        if (withAwaited(child.id, childrenOf).has(id)) throw waitsForItself(id, child.id);
        return this.#endOf(child.id, ending).catch(async (error: unknown) => {
          if (!ending.aborted) throw error;
          if (!(await this.#isOwn(child, over))) throw abandoned;
          return this.#endOf(child.id, over);
        });
      });
      return resultOf(head, decoded(outcome));
    } finally {
      this.awaited.delete(child.id);
    }
  }

  /** Has a child that is done undo its steps, and waits for that. */
  async undo(id: string): Promise<void> {
    const { client } = this.#parent.store;
    const signal = this.#over.share();
    await this.#persist(signal, undoMistakes, async () => {
      const answer = await client.repeat({ kind: 'journal.tell', id, what: 'undo' }, { signal, ...retryForever });
      const text = (): string => `Run '${id}' cannot be undone: it is gone, or another run has started it.`;
      accepted(answer, { NOT_FOUND: text, INVALID_ARGUMENT: text });
      await this.#endOf(id, signal);
    });
  }

  /** A run that existed before under the same id is not cancelled with this one. */
  async #isOwn({ id }: Child, signal: AbortSignal): Promise<boolean> {
    const { client } = this.#parent.store;
    const query = { kind: 'journal.get', id, details: true };
    const answer = await client.retry((within) => client.query(query, within), { signal, ...retryForever });
    return parseReply(foundSchema, accepted(answer)).head.parent === this.#parent.id;
  }

  /** A child that is stuck has not ended: somebody may repair and resume it. */
  async #endOf(id: string, signal: AbortSignal): Promise<RunEnd> {
    const { client } = this.#parent.store;
    const end = await this.#parent.endOf(id, signal);
    if (end !== undefined) return end;
    return client.until({
      topic: runTopic(id),
      signal,
      async read(within) {
        const answer = await client.query({ kind: 'journal.get', id }, { signal: within });
        const { head, outcome } = parseReply(foundSchema, accepted(answer));
        if (head.endedAt === undefined) return undefined;
        return { head, outcome: outcome && (await client.load(outcome, { signal: within })) };
      },
    });
  }

  async #persist<T>(over: AbortSignal, mistakes: readonly string[], attempt: () => Promise<T>): Promise<T> {
    const { store, id } = this.#parent;
    for (let isTold = false; ; isTold = true) {
      try {
        return await attempt();
      } catch (error) {
        const code = isQuorateError(error) ? error.code : '';
        if (over.aborted || code === 'STALE_TOKEN' || code === 'STOPPED') throw abandoned;
        if (error === abandoned || isUnstorable(error) || mistakes.includes(code)) throw error;
        if (!isTold) store.onError(error, `a child of workflow run '${id}'`);
      }
      await pause(store.clock, refusedMs, over);
    }
  }
}

/** Returns `id`, and the ids of all runs that it waits for through runs of this node. */
function withAwaited(id: string, childrenOf: ParentRun['childrenOf']): ReadonlySet<string> {
  const found = new Set([id]);
  for (const run of found) for (const child of childrenOf(run)?.awaited ?? []) found.add(child);
  return found;
}
