/**
 * Keeps the id of a stored agent for that agent, although the registry lists it only while it is awake.
 *
 * A registration under `KIND/KEY` of a sleeping kind is rare, unless a host of the kind makes it. For the others, each
 * node asks the validators whether the agent exists. Without a quorum no agent wakes, so a registration counts until
 * they can answer.
 */
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, delay } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { IdGate } from '../../../protocols/registry/writes.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { AgentRecords, RecordInfo } from '../../shared/states/agent-records.ts';

export interface StoredIdsParts {
  readonly clock: Clock;
  readonly registry: Pick<LocalRegistry, 'review'>;
  readonly records: Pick<AgentRecords, 'get'>;
  readonly sleeps: (id: AgentId) => boolean;
  readonly isHost: (node: NodeId, kind: string) => boolean;
  /** Whether the validators that would have the agent can answer. */
  readonly hasQuorum: (id: AgentId) => boolean;
  readonly onError: (error: unknown, where: string) => void;
}

/** The longest wait for an answer, how long that counts, and the pause after none. Milliseconds. */
const askMs = 2_000;
/** So many registrations are asked about at once. */
const batch = 32;
/** A registration that drops out of the queue is asked about at its next change. */
const maxQueued = 100_000;

export class StoredIds implements IdGate {
  readonly #parts: StoredIdsParts;
  /** Both are by node and id. */
  readonly #queue = new Map<string, AgentRecord>();
  readonly #answers = new Map<string, { readonly isAdmitted: boolean; readonly until: number }>();
  readonly #stopping = new AbortController();
  #isAsking = false;

  constructor(parts: StoredIdsParts) {
    this.#parts = parts;
  }

  stop(): void {
    this.#stopping.abort();
  }

  check(id: AgentId): Promise<void> | undefined {
    const { sleeps, hasQuorum } = this.#parts;
    return sleeps(id) && hasQuorum(id) ? this.#refuseIfStored(id) : undefined;
  }

  async #refuseIfStored(id: AgentId): Promise<void> {
    const stored = await this.#stored(id).catch(ignoring(isExpected, 'TIMED_OUT'));
    if (stored === undefined) return;
    const text = `'${id}' is the id of a stored agent of the kind '${stored.kind}', also while that sleeps. Choose another id, or delete that agent.`;
    throw new QuorateError('ALREADY_REGISTERED', text, { id, kind: stored.kind });
  }

  admits(record: AgentRecord, isShown: boolean): boolean {
    const { clock, sleeps, isHost, hasQuorum, onError } = this.#parts;
    const { id, node, kind } = record;
    if (!sleeps(id) || (kind === kindAbove(id) && (isShown || isHost(node, kind)))) return true;
    const answer = this.#answers.get(node + id);
    if (answer !== undefined && answer.until > clock.now()) return answer.isAdmitted;
    keepNewest(this.#queue, node + id, record, maxQueued);
    if (!this.#isAsking) this.#askAll().catch(reportUnless(onError, 'checking the ids of registrations'));
    return isShown || !hasQuorum(id);
  }

  async #askAll(): Promise<void> {
    const { clock, hasQuorum } = this.#parts;
    const { signal } = this.#stopping;
    const ask = (record: AgentRecord) => this.#ask(record).catch(ignoring(isExpected, 'TIMED_OUT'));
    this.#isAsking = true;
    try {
      while (this.#queue.size > 0 && !signal.aborted) {
        const askable = this.#queue.values().filter(({ id }) => hasQuorum(id));
        const answered = await Promise.all([...askable.take(batch)].map(ask));
        if (!answered.includes(true)) await delay(clock, askMs, signal);
      }
    } finally {
      this.#isAsking = false;
    }
  }

  async #ask({ id, node, kind }: AgentRecord): Promise<true> {
    const { clock, registry } = this.#parts;
    const stored = await this.#stored(id);
    // The entry of a host's kind may arrive after its first agents.
    const isAdmitted = stored === undefined || (stored.node === node && stored.kind === kind);
    this.#queue.delete(node + id);
    keepNewest(this.#answers, node + id, { isAdmitted, until: clock.now() + askMs }, maxQueued);
    if (!this.#stopping.signal.aborted) registry.review({ node, id });
    return true;
  }

  async #stored(id: AgentId): Promise<RecordInfo | undefined> {
    const record = await this.#parts.records.get(id, { timeoutMs: askMs });
    return record?.kind === kindAbove(id) ? record : undefined;
  }
}
