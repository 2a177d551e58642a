/**
 * Moves busy agents to new hosts. An agent is placed when it wakes, so one that never sleeps would never reach them.
 * Its host asks the placer again, once for each new host, at a moment when a move interrupts nothing.
 * A move ends what the agent has in memory, so its kind must have `rebalance`.
 *
 * It also passes on an agent that has just woken to repeat a long step, which a deploy might stop here once more.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { AgentInstance } from '../../shared/instance/instance.ts';
import type { DurableHost } from '../calls/durable-host.ts';
import type { Host, SleepingKind } from './host.ts';
import type { WakePlacer } from './wake-placer.ts';

interface SpreadingParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly host: Host;
  readonly hosts: KindHosts;
  readonly placer: WakePlacer;
  readonly durable: Pick<DurableHost, 'runnerOf' | 'onCallEnding' | 'passOn'>;
  readonly messaging: Pick<LocalMessaging, 'dispatcher'>;
  /** Returns undefined if the agent's home has no quorum, which a move needs. */
  readonly workingHomeOf: (id: AgentId) => string | undefined;
  readonly onMoveFailed: (error: unknown) => void;
  readonly wakeAt: (id: AgentId, node: NodeId) => Promise<unknown>;
}

/** A host gets agents once it has stayed this long, so one that keeps crashing gets none. Milliseconds. */
const settleMs = 5_000;
/** A query that has run this long may be a stream or a long poll, so its agent stays for now. Milliseconds. */
const slowQueryMs = 250;
/** Each move takes two commits, which must not crowd out the agents' own. */
const maxMoving = 16;

export class Spreading {
  readonly #parts: SpreadingParts;
  /** By kind: since when this node has known each of the other hosts (`clock.now`). */
  #arrivals = new Map<string, ReadonlyMap<NodeId, number>>();
  /** The arrival of the newest host for which an instance has been considered. */
  readonly #considered = new WeakMap<AgentInstance, number>();
  #moving = 0;

  constructor(parts: SpreadingParts) {
    this.#parts = parts;
    parts.durable.passOn = (id) => this.#passOn(id);
  }

  /** Begins a round, in which the caller has each awake agent considered. */
  noteHosts(kinds: Iterable<string>): void {
    const { self, clock, hosts, durable } = this.#parts;
    durable.onCallEnding = undefined;
    const known = this.#arrivals;
    this.#arrivals = new Map();
    for (const kind of kinds) {
      const others = hosts.staying(kind).filter((node) => node !== self);
      this.#arrivals.set(kind, new Map(others.map((node) => [node, known.get(kind)?.get(node) ?? clock.now()])));
    }
  }

  /** Moves the agent if it would now wake on a host that has arrived since it woke. */
  consider(id: AgentId): void {
    const { clock, host, placer, durable, workingHomeOf } = this.#parts;
    const instance = host.instanceOf(id);
    if (instance === undefined || instance.isStopping || !(instance.kind as SleepingKind).config.rebalance) return;
    const { name } = instance.kind.config;
    const arrivals = this.#arrivals.get(name) ?? new Map<NodeId, number>();
    const wokeAt = clock.now() - instance.ranMs;
    const newest = Math.max(...arrivals.values().filter((at) => clock.now() >= at + settleMs));
    if (newest <= (this.#considered.get(instance) ?? wokeAt)) return;
    // No round may find a busy agent between two calls, so the ends of calls are watched until the next round.
    durable.onCallEnding ??= (ending) => this.consider(ending);
    if (!this.#mayMove(instance, newest + settleMs)) return;
    const home = workingHomeOf(id);
    if (home === undefined) return;
    this.#considered.set(instance, newest);
    const next = placer.chooseAgain(id, name, home);
    if (next === undefined) return;
    const arrivedAt = arrivals.get(next) ?? wokeAt;
    if (arrivedAt > wokeAt && arrivedAt <= newest) this.#move(instance, next).catch(this.#parts.onMoveFailed);
  }

  /** Whoever has woken the agent here could not know of its step: only the host reads the journal. */
  #passOn(id: AgentId): boolean {
    const { host, placer, workingHomeOf, onMoveFailed } = this.#parts;
    const instance = host.instanceOf(id);
    const home = workingHomeOf(id);
    if (instance === undefined || instance.isStopping || home === undefined) return false;
    const next = placer.chooseNewer(id, instance.kind.config.name, home);
    if (next !== undefined) this.#move(instance, next).catch(onMoveFailed);
    return next !== undefined;
  }

  /** An agent that has been idle since `usedSince` may just fall asleep. A host keeps its last agent. */
  #mayMove({ id, kind }: AgentInstance, usedSince: number): boolean {
    const { clock, host, durable, messaging } = this.#parts;
    if (this.#moving >= Math.min(maxMoving, host.count - 1)) return false;
    const now = clock.now();
    const activity = (kind as SleepingKind).idle.get(id);
    if (activity === undefined || activity.isWorking || (activity.idleSince(now) ?? now) < usedSince) return false;
    const queries = messaging.dispatcher.queues.runningIn(id);
    if (queries.some(({ takesStream, beganAt }) => takesStream || now > beganAt + slowQueryMs)) return false;
    return durable.runnerOf(id)?.isBetweenCalls !== false;
  }

  async #move({ id, kind }: AgentInstance, next: NodeId): Promise<void> {
    const { host, placer, wakeAt } = this.#parts;
    using _reserved = placer.reserve(next, id, kind.config.name);
    this.#moving += 1;
    try {
      await host.end(id, { why: 'leaving', next });
      await wakeAt(id, next);
    } finally {
      this.#moving -= 1;
    }
  }
}
