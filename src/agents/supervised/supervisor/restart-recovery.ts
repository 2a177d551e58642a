/** Restores the agents on the disk of a node that starts, and gives their hosts time to return too. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { Resumption } from '../resumption/resumption.ts';
import type { KnownAgent } from '../specs/known-agents.ts';
import { isPlaced, type WrittenSpec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import type { Retention } from './retention.ts';

export interface RestartRecoveryParts {
  readonly clock: Clock;
  readonly specs: SpecStore;
  readonly hosts: KindHosts;
  readonly retention: Retention;
  readonly resumption: Resumption;
  /** Returns the feeds that this node had on disk when it started. */
  readonly former: () => readonly FormerFeed[];
  /** Reports the error if `act` throws. */
  readonly guard: (id: AgentId, act: () => void) => void;
  readonly checkAgain: () => void;
}

/**
 * After all nodes have crashed, each node that returns resumes its own agents. The agents of a node that takes longer
 * than this start elsewhere. A guess: machines that lost power together boot within this time. Milliseconds.
 */
const returnMs = 15_000;
/** After this time, a node that has returned and hosts the kind is treated like any other. Milliseconds. */
const defineMs = 3_000;
/** Time for the nodes to hear what the others have on disk, before one of them chooses the next host. Milliseconds. */
const publishWaitMs = 2_000;

export class RestartRecovery {
  readonly #parts: RestartRecoveryParts;
  readonly #specs: SpecStore;
  readonly #timers: readonly Timer[];
  #restored: readonly AgentId[];

  constructor(parts: RestartRecoveryParts) {
    const { clock, specs, resumption, guard } = parts;
    this.#parts = parts;
    this.#specs = specs;
    const former = specs.former([...parts.former(), ...resumption.feedsBeside]);
    for (const [id, written] of former) guard(id, () => specs.restore(id, written));
    this.#restored = [...former.keys()];
    this.#timers = [
      clock.after(defineMs, () => this.#awaitNoMore(true)),
      clock.after(returnMs, () => this.#publishUnhosted(this.#restored)),
      clock.after(returnMs + publishWaitMs, () => this.#awaitNoMore(false)),
    ];
  }

  begin(): void {
    const publish = (): Set<NodeId> => new Set(this.#restored.flatMap((id) => this.#publish(id) ?? []));
    this.#parts.resumption.begin(publish, (kind) => this.#hasSpecs(kind));
  }

  #hasSpecs(kind: string): boolean {
    return this.#specs.ids().some((id) => {
      const spec = this.#specs.newest(id)?.spec;
      return spec?.kind === kind && spec.ending === undefined;
    });
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  /** Returns whether this node still waits for the host to return, or for the requester of an agent without a host. */
  awaits(agent: KnownAgent, newest: WrittenSpec, isHosted: boolean): boolean {
    if (agent.awaited === undefined) return false;
    // Another node has the agent. If it moves back, that is an ordinary move.
    if (isHosted && agent.awaited !== newest.spec.host) agent.awaited = undefined;
    if (isHosted || agent.awaited !== (isPlaced(newest) ? newest.spec.host : newest.author)) return false;
    // An earlier host is back, and would go on with an old state.
    const isBack = ({ author, spec }: WrittenSpec): boolean => author === spec.host && author !== this.#specs.self;
    if (this.#specs.of(agent.id).some(isBack)) this.#publishUnhosted([agent.id]);
    return true;
  }

  /**
   * Stops waiting for all hosts, or only for those that host the kind again.
   * A node that has merely joined may not have published its saved states yet.
   */
  #awaitNoMore(isHostedOnly: boolean): void {
    const { hosts, specs } = this.#parts;
    for (const id of this.#restored) {
      const agent = specs.agents.get(id);
      if (agent?.awaited === undefined) continue;
      if (!isHostedOnly || hosts.has(agent.awaited, agent.current?.spec.kind ?? '')) agent.awaited = undefined;
    }
    if (!isHostedOnly) this.#restored = [];
    this.#parts.checkAgain();
  }

  /** Publishes what only the disk of this node has of agents without a host. Their schedulers may know an older state, or nothing. */
  #publishUnhosted(ids: readonly AgentId[]): void {
    for (const id of ids) {
      const spec = this.#specs.newest(id)?.spec;
      if (spec === undefined || spec.ending !== undefined || spec.isPinned) continue;
      if (spec.host === undefined || !this.#specs.isLive(spec.host)) this.#publish(id);
    }
  }

  /** Publishes the current spec of an agent, unless a live node does. Returns its author if there is no room. */
  #publish(id: AgentId): NodeId | undefined {
    const specs = this.#specs;
    const { author, spec } = specs.newest(id) ?? {};
    if (spec === undefined || this.#parts.retention.isExpired(id, spec)) return undefined;
    // The copy would replace a state that this node saved during a partition.
    if ((specs.own(id)?.savedAt ?? 0) > spec.savedAt) return undefined;
    const isPublished = (): boolean => specs.publishersOf(id, spec).length > 0;
    if (!isPublished()) this.#parts.guard(id, () => specs.adopt(id, spec));
    return isPublished() || spec.ending !== undefined ? undefined : author;
  }
}
