/**
 * Decides how long the specs of ended agents stay. One stays for an hour, so that a node that was away does not restart
 * the agent, or until its author has too many. It never goes before the replicated store has its state.
 */
import type { Clock } from '../../../base/runtime/clock.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Resumption } from '../resumption/resumption.ts';
import type { StateReplicator } from '../runs/state-replicator.ts';
import type { KnownAgent } from '../specs/known-agents.ts';
import type { Spec, WrittenSpec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';

export interface RetentionParts {
  readonly clock: Clock;
  readonly specs: SpecStore;
  readonly replicator: StateReplicator;
  readonly resumption: Resumption;
  /** Unregisters the last run of an ended agent. */
  readonly unregister: (id: AgentId) => void;
}

/** The spec of an ended agent stays as long as a removed node is remembered. Milliseconds. */
const keepEndedMs = 60 * 60_000;
/**
 * Ended agents of each node that `agents.list()` shows, for up to an hour. Without validators they all stay listed, and
 * a node that lists about 10,000 agents refuses new ones with `LIMIT_EXCEEDED`.
 * @limit Agents
 */
export const maxEndings = 1_000;
/** An ending stays at least this long after it was ordered, so that all live nodes see that. Milliseconds. */
const spreadMs = 10_000;

export class Retention {
  readonly #parts: RetentionParts;
  readonly #specs: SpecStore;

  constructor(parts: RetentionParts) {
    this.#parts = parts;
    this.#specs = parts.specs;
  }

  isOld({ at }: Spec): boolean {
    return this.#parts.clock.wallNow() - stampToMs(at) > keepEndedMs;
  }

  /** Returns whether no node needs to publish this spec any more. */
  isExpired(id: AgentId, spec: Spec): boolean {
    return spec.ending !== undefined && this.isOld(spec) && !isStillDeclared(spec) && this.#parts.replicator.isSafe(id);
  }

  /** Republishes an ending that its author no longer publishes, unless it has expired and is not needed. */
  keep(agent: KnownAgent, newest: WrittenSpec): void {
    const { id } = agent;
    const { spec } = newest;
    const hasExpired = this.isOld(spec) || this.#isWithdrawn(id, newest);
    // The new timestamp makes all nodes keep it for another hour. So write it only if the agent would start again.
    if (hasExpired && (isStillDeclared(spec) || this.#specs.isPublishedWithoutEnding(id))) this.#specs.write(id, spec);
    else if (hasExpired && this.#parts.replicator.isSafe(id)) this.look(agent, newest);
    else this.#specs.adopt(id, spec);
  }

  /** Forgets an ending that has expired. */
  look(agent: KnownAgent, newest: WrittenSpec): void {
    const { id, ending: known } = agent;
    const { spec } = newest;
    this.#parts.unregister(id);
    const now = this.#parts.clock.now();
    const seenAt = known?.at === spec.at ? known.seenAt : now;
    const changedAt = known?.at === spec.at && known.archivedAt === spec.archivedAt ? known.changedAt : now;
    agent.ending = { at: spec.at, archivedAt: spec.archivedAt, seenAt, changedAt };
    if (newest.author === this.#specs.self && spec.archivedAt > 0 && now - changedAt < spreadMs) return;
    // The timestamp may come from a clock that is ahead.
    const hasExpired = this.isOld(spec) || now - seenAt > keepEndedMs;
    if (hasExpired || (this.#isWithdrawn(id, newest) && !this.#specs.isPublishedWithoutEnding(id)))
      this.#forget(id, spec);
  }

  /** Forgets the oldest of this node's endings, if it has too many. */
  trim(): void {
    const now = this.#parts.clock.now();
    const own = [...this.#specs.agents.ended].flatMap(({ id, current, ending }) =>
      current?.author === this.#specs.self && ending?.at === current.spec.at
        ? [{ id, spec: current.spec, ending }]
        : [],
    );
    if (own.length <= maxEndings) return;
    for (const { id, spec, ending } of own.sort((a, b) => a.spec.at - b.spec.at).slice(0, -maxEndings)) {
      const isSpread = ending.archivedAt === spec.archivedAt && now - ending.changedAt >= spreadMs;
      if (isSpread && !this.#specs.isPublishedWithoutEnding(id)) this.#forget(id, spec);
    }
  }

  /** Returns whether the author has deleted the spec on purpose. */
  #isWithdrawn(id: AgentId, newest: WrittenSpec): boolean {
    const { author, spec } = newest;
    if (spec.archivedAt !== spec.savedAt || this.#specs.isWritten(id, newest)) return false;
    return this.#parts.resumption.phaseOf(author) === 'current' && this.#specs.isLive(author);
  }

  #forget(id: AgentId, spec: Spec): void {
    if (!isStillDeclared(spec) && this.#parts.replicator.isSafe(id)) this.#specs.forget(id);
  }
}

/** Returns whether an ended agent is still declared, and so would start again if it were forgotten. */
const isStillDeclared = ({ isDeclared, ending }: Spec): boolean => isDeclared && ending !== 'unwanted';
