/**
 * The coordinator's side of the job. Each queued batch goes to the least loaded indexing agent, and returns to the
 * queue if its call fails. Indexing is idempotent, so calls with an unknown outcome are retried too. If a process dies,
 * the mesh restarts its agent with the batches that it had saved.
 */
import { isQuorateError } from '../../../base/errors.ts';
import { Condition } from '../../../base/runtime/condition.ts';
import type { AgentRecord, Mesh } from '../../../index.ts';
import { capability, type IndexReply, type SearchReply } from './contract.ts';
import type { Batch } from './corpus.ts';
import { mergeCounts, type RankedHit, rank, type TermCounts, type TextFile } from './term-index.ts';

export interface JobEvents {
  onStarted?(agent: string, batch: Batch): void;
  onDone?(agent: string, batch: Batch, done: number, again: boolean): void;
  onUp?(agent: AgentRecord): void;
  onDown?(agent: AgentRecord): void;
}

export interface SearchResult {
  readonly terms: readonly string[];
  readonly files: number;
  readonly top: readonly RankedHit[];
  readonly agents: number;
  readonly ms: number;
}

interface Done {
  readonly agent: string;
  readonly counts: TermCounts;
}

const callsPerAgent = 2;

export class IndexJob {
  readonly #mesh: Mesh;
  readonly #batches: readonly Batch[];
  readonly #events: JobEvents;
  readonly #signal: AbortSignal;
  readonly #waiting: Batch[];
  readonly #done = new Map<number, Done>();
  readonly #finishedOnce = new Set<number>();
  readonly #inFlight = new Map<string, Set<number>>();
  /** For each batch, the agents that failed to index it. They are skipped while other agents remain. */
  readonly #inVain = new Map<number, Set<string>>();
  #attempts = 0;
  /** Notified of each event that may let the job make progress. */
  readonly #changed = new Condition();
  #failure: unknown;

  /** The calls between the coordinator and the agents, in both directions. */
  calls = 0;
  rerouted = 0;
  reindexed = 0;

  constructor(mesh: Mesh, batches: readonly Batch[], signal: AbortSignal, events: JobEvents) {
    this.#mesh = mesh;
    this.#batches = batches;
    this.#waiting = [...batches];
    this.#events = events;
    this.#signal = signal;
  }

  /** The number of batches that are not assigned to an agent. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Returns how many finished batches `agent` holds, and how many it is working on. */
  load(agent: string): { readonly held: number; readonly working: number } {
    let held = 0;
    for (const done of this.#done.values()) if (done.agent === agent) held += 1;
    return { held, working: this.#inFlight.get(agent)?.size ?? 0 };
  }

  /** Returns the agent that holds the batch, or undefined if the batch is not indexed yet. */
  holder(batch: number): string | undefined {
    return this.#done.get(batch)?.agent;
  }

  /** Resolves when every batch is indexed and its holder has confirmed that. Rejects when `signal` aborts. */
  async run(): Promise<TermCounts> {
    const watching = new AbortController();
    const watch = this.#watchAgents(watching.signal);
    this.#signal.addEventListener('abort', this.#changed.notify, { once: true });
    try {
      for (;;) {
        await this.#indexAll();
        if (await this.#allHeld()) return this.totals();
      }
    } finally {
      this.#signal.removeEventListener('abort', this.#changed.notify);
      watching.abort();
      await watch;
    }
  }

  async #indexAll(): Promise<void> {
    while (this.#done.size < this.#batches.length) {
      this.#signal.throwIfAborted();
      if (this.#failure !== undefined) throw this.#failure;
      if (!this.#startNext()) await this.#changed.wait();
    }
  }

  /**
   * Checks that the agents still hold their batches. If an agent does not reply, its process has died. The method then
   * waits briefly for the mesh to restart the agent, and returns false.
   */
  async #allHeld(): Promise<boolean> {
    try {
      const { missing } = await this.#ask([]);
      for (const batch of missing) this.#putBack(batch);
      return missing.length === 0;
    } catch (error) {
      if (!isQuorateError(error) || this.#signal.aborted) throw error;
      const timer = setTimeout(this.#changed.notify, 200);
      await this.#changed.wait();
      clearTimeout(timer);
      return false;
    }
  }

  /** Returns the files of a batch, for an agent that has restarted. */
  textsOf(batch: number): readonly TextFile[] {
    this.calls += 1;
    this.reindexed += 1;
    return this.#batches[batch]?.files ?? [];
  }

  totals(): TermCounts {
    return mergeCounts([...this.#done.values()].map(({ counts }) => counts));
  }

  /** Queries every agent that holds batches, and ranks the combined hits. */
  async search(terms: readonly string[]): Promise<SearchResult> {
    const started = performance.now();
    const { agents, hits, missing, documentFrequencies } = await this.#ask(terms);
    if (missing.length > 0) throw new Error(`Batches ${missing.join(', ')} are not where they should be.`);
    const top = rank(hits, documentFrequencies, this.totals());
    return { terms, files: hits.length, top, agents, ms: performance.now() - started };
  }

  async #ask(terms: readonly string[]): Promise<SearchReply & { readonly agents: number }> {
    const held = new Map<string, number[]>();
    for (const [batch, { agent }] of this.#done) held.set(agent, [...(held.get(agent) ?? []), batch]);
    const replies = await Promise.all(
      [...held].map(([agent, batches]) => {
        this.calls += 1;
        // The key lets the call be repeated if its connection breaks, as it can on a busy machine.
        const options = { method: 'search', signal: this.#signal, idempotencyKey: `search-${this.calls}`, retries: 3 };
        return this.#mesh.call<SearchReply>(agent, { terms, batches }, options);
      }),
    );
    return {
      agents: held.size,
      missing: replies.flatMap((reply) => reply.missing),
      hits: replies.flatMap((reply) => reply.hits),
      documentFrequencies: terms.map((_, i) =>
        replies.reduce((sum, reply) => sum + (reply.documentFrequencies[i] ?? 0), 0),
      ),
    };
  }

  /** Assigns the next batch. Returns false if the queue is empty or all agents are busy. */
  #startNext(): boolean {
    const batch = this.#waiting[0];
    if (batch === undefined) return false;
    const busy = [...this.#inFlight].filter(([, batches]) => batches.size >= callsPerAgent).map(([agent]) => agent);
    const inVain = this.#inVain.get(batch.id) ?? new Set();
    if (inVain.size >= this.#mesh.registry.count({ capabilities: capability })) inVain.clear();
    const exclude = [...busy, ...inVain];
    const agent = this.#mesh.registry.resolve({ capabilities: capability }, { strategy: 'leastLoaded', exclude });
    if (agent === undefined) return false;
    this.#waiting.shift();
    void this.#index(agent, batch);
    return true;
  }

  /** Sends a batch to an agent and records the outcome. Never rejects. */
  async #index(agent: AgentRecord, batch: Batch): Promise<void> {
    const working = this.#inFlight.get(agent.id) ?? new Set();
    this.#inFlight.set(agent.id, working.add(batch.id));
    this.#events.onStarted?.(agent.id, batch);
    this.calls += 1;
    this.#attempts += 1;
    try {
      const reply = await this.#mesh.call<IndexReply>(
        agent.id,
        { batch: batch.id, files: batch.files },
        {
          method: 'index',
          idempotencyKey: `batch-${batch.id}-${this.#attempts}`,
          timeoutMs: 15_000,
          signal: this.#signal,
          // More than one attempt means that the call was resent to the restarted agent.
          onAnswered: ({ attempts }) => {
            if (attempts > 1) this.rerouted += 1;
          },
        },
      );
      working.delete(batch.id);
      this.#finish(agent.id, batch, reply);
    } catch (error) {
      working.delete(batch.id);
      const known = isQuorateError(error) && error.code !== 'HANDLER_FAILED' && error.code !== 'PAYLOAD_TOO_LARGE';
      if (known && !this.#signal.aborted) {
        this.rerouted += 1;
        this.#waiting.unshift(batch);
        this.#inVain.set(batch.id, (this.#inVain.get(batch.id) ?? new Set()).add(agent.id));
      } else this.#failure ??= error;
    }
    this.#changed.notify();
  }

  #finish(agent: string, batch: Batch, reply: IndexReply): void {
    const terms = new Map(reply.terms.map((term, i) => [term, reply.counts[i] ?? 0]));
    const again = this.#finishedOnce.has(batch.id);
    if (again) this.reindexed += 1;
    this.#finishedOnce.add(batch.id);
    this.#done.set(batch.id, { agent, counts: { ...reply, terms } });
    this.#events.onDone?.(agent, batch, this.#done.size, again);
  }

  /** Wakes the job whenever an agent appears or disappears, until `signal` aborts. */
  async #watchAgents(signal: AbortSignal): Promise<void> {
    for await (const event of this.#mesh.registry.watch({ capabilities: capability }, { signal })) {
      if (event.type === 'up') this.#events.onUp?.(event.record);
      if (event.type === 'down') this.#events.onDown?.(event.record);
      this.#changed.notify();
    }
  }

  #putBack(batch: number): void {
    const known = this.#batches[batch];
    if (known !== undefined && this.#done.delete(batch)) this.#waiting.push(known);
  }
}
