/**
 * Folds patched states at a validator (`patch-rows.ts`). It needs no code of the agent's kind, so overwritten data is
 * erased even if no host runs any more. It retries nothing, because the reducer asks again.
 */
import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import { messageOf } from '../../../base/errors.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import type { AgentId } from '../../../base/value.ts';
import { isExpected, isReleased, type Store, unwrap } from '../../../protocols/store/store.ts';
import { foldRequestSchema } from './commands.ts';
import { askAgainMs, foldTopic } from './patch-rows.ts';
import { loadState } from './reading.ts';
import { encodeState } from './state-store.ts';

/** Folds that run together share commits. Each holds a state in memory. */
const maxFolding = 8;
/** Health names a fold that has been failing for this long. Milliseconds. */
const reportedAfterMs = 60_000;
/** A fold that is still needed fails again within this time. Otherwise another base has ended the need. */
const repeatedWithinMs = 2 * askAgainMs;

interface FailingFold {
  readonly id: AgentId;
  readonly since: number;
  readonly lastAt: number;
  readonly why: string;
}

export class StateFolder {
  readonly #store: Store;
  /** The save up to which each agent is to be folded. */
  readonly #waiting = new Map<AgentId, number>();
  readonly #folding = new Set<AgentId>();
  readonly #stopping = new AbortController();
  readonly #unsubscribe: () => void;
  /** One failing fold is followed, which is enough for health. */
  #failing: FailingFold | undefined;

  constructor(store: Store) {
    this.#store = store;
    this.#unsubscribe = store.client.subscribe(foldTopic, {
      onEvent: (request) => {
        if (!v.is(foldRequestSchema, request)) return;
        const [id, savedAt, asked = store.self] = request;
        if (asked === store.self) this.#add(id, savedAt);
      },
      onGap: () => undefined, // Each request is repeated.
    });
  }

  findings(): Finding[] {
    const failing = this.#stillFailing();
    if (failing === undefined || failing.lastAt - failing.since < reportedAfterMs) return [];
    const found = `the state of agent '${failing.id}' cannot be rewritten, so its overwritten data stays on disk`;
    return [warn('erasure', printable(found), printable(`It is tried again until this is mended: ${failing.why}`))];
  }

  stop(): void {
    this.#unsubscribe();
    this.#waiting.clear();
    this.#stopping.abort();
  }

  #add(id: AgentId, savedAt: number): void {
    if (!this.#folding.has(id)) this.#waiting.set(id, savedAt);
    this.#work();
  }

  #work(): void {
    for (const [id, savedAt] of this.#waiting) {
      if (this.#folding.size >= maxFolding) return;
      this.#waiting.delete(id);
      this.#folding.add(id);
      void this.#fold(id, savedAt)
        .catch((error: unknown) => this.#onFailure(id, error))
        .then(() => {
          this.#folding.delete(id);
          this.#work();
        });
    }
  }

  async #fold(id: AgentId, savedAt: number): Promise<void> {
    const { client } = this.#store;
    const { signal } = this.#stopping;
    const { state, weight } = await loadState(client, id, { savedAt, isPatched: true }, { signal });
    if (weight === 0) return;
    const command = { kind: 'states.fold', id, savedAt, state: encodeState(id, state) };
    const answer = await client.submit(command, { signal, need: 'open' });
    // With a conflict, another base came first, or more validators have to offer this one.
    if (!answer.ok && answer.code !== 'CONFLICT') unwrap(answer);
  }

  #onFailure(id: AgentId, error: unknown): void {
    this.#reporter(`folding the state of agent ${id}`)(error);
    const now = this.#store.clock.now();
    const followed = this.#stillFailing() ?? { id, since: now };
    if (followed.id === id && !isReleased(error)) this.#failing = { ...followed, lastAt: now, why: messageOf(error) };
  }

  #stillFailing(): FailingFold | undefined {
    const failing = this.#failing;
    return failing !== undefined && this.#store.clock.now() - failing.lastAt < repeatedWithinMs ? failing : undefined;
  }

  #reporter(where: string): (error: unknown) => undefined {
    const hasStopped = (): boolean => this.#stopping.signal.aborted;
    return reportUnless(this.#store.onError, where, isExpected, isReleased, 'NOT_PERMITTED', hasStopped);
  }
}
