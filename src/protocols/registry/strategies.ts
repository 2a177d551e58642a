/** The strategies for choosing one of several agents. They are documented at `BuiltInStrategy`. */

import { keepNewest } from '../../base/collections/maps.ts';
import { QuorateError } from '../../base/errors.ts';
import type { AgentId } from '../../base/value.ts';
import type { Test } from '../../crdt/registry/criteria.ts';
import { type BuiltInStrategy, builtInStrategies, type ResolveContext } from '../../crdt/registry/queries.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';

type Candidates = readonly AgentRecord[];

/** Maximum number of criteria whose round-robin position is stored. The least recently used is evicted first. */
const maxRotations = 1024;

export class Strategies {
  readonly #context: ResolveContext;
  /** Criteria → the id chosen last. */
  readonly #turns = new Map<string, AgentId>();

  constructor(context: ResolveContext) {
    this.#context = context;
  }

  /**
   * Chooses an agent. `candidates` must be non-empty and ordered by id, and `tests` are the criteria that they matched.
   * Throws `INVALID_ARGUMENT` for an unknown strategy.
   */
  choose(name: BuiltInStrategy, candidates: Candidates, tests: readonly Test[]): AgentRecord | undefined {
    switch (name) {
      case 'nearestHealthy':
        return this.#nearest(candidates);
      case 'leastLoaded':
        return this.#leastLoaded(candidates);
      case 'roundRobin':
        return this.#nextInTurn(candidates, tests);
      case 'random':
        return this.#random(candidates);
      case 'sameZone':
        return this.#nearest(candidates.filter(({ zone }) => zone === this.#context.zone));
      default:
        throw new QuorateError(
          'INVALID_ARGUMENT',
          `There is no strategy '${String(name)}'. Use ${builtInStrategies.map((one) => `'${one}'`).join(', ')} or a function.`,
        );
    }
  }

  #random(candidates: Candidates): AgentRecord | undefined {
    return candidates[Math.floor(this.#context.random() * candidates.length)];
  }

  #nearest(candidates: Candidates): AgentRecord | undefined {
    let best: AgentRecord | undefined;
    let bestDistance: Distance | undefined;
    let equals = 0;
    for (const candidate of candidates) {
      const distance = this.#distance(candidate);
      const order = bestDistance === undefined ? -1 : compareDistances(distance, bestDistance);
      if (order > 0) continue;
      equals = order < 0 ? 1 : equals + 1;
      // Break ties uniformly at random (reservoir sampling), so that no agent gets the whole load.
      if (equals === 1 || this.#context.random() * equals < 1) best = candidate;
      bestDistance = distance;
    }
    return best;
  }

  #distance({ node, zone, health }: AgentRecord): Distance {
    const { self, zone: ownZone } = this.#context;
    return {
      degraded: health === 'healthy' ? 0 : 1,
      away: node === self ? 0 : zone === ownZone ? 1 : 2,
      rttMs: this.#context.rttMs(node) ?? Number.POSITIVE_INFINITY,
    };
  }

  /**
   * Picks the less loaded of two random agents (Mitzenmacher 2001). This is nearly as even as comparing all, and avoids
   * herding.
   */
  #leastLoaded(candidates: Candidates): AgentRecord | undefined {
    if (candidates.length < 2) return candidates[0];
    const first = Math.floor(this.#context.random() * candidates.length);
    const step = 1 + Math.floor(this.#context.random() * (candidates.length - 1));
    const a = candidates[first] as AgentRecord;
    const b = candidates[(first + step) % candidates.length] as AgentRecord;
    return this.#load(b) < this.#load(a) ? b : a;
  }

  #load({ id, node, capacity, health }: AgentRecord): number {
    const cpu = capacity['cpu'] ?? this.#context.freeCapacity(node)['cpu'] ?? 1;
    const size = Math.min(Math.max(cpu, 0.01), 1_000_000) * (health === 'healthy' ? 1 : 0.25);
    return (this.#context.pendingCalls(id) + 1) / size;
  }

  #nextInTurn(candidates: Candidates, tests: readonly Test[]): AgentRecord | undefined {
    const key = rotationKey(tests);
    const last = this.#turns.get(key);
    // Continue after the id chosen last, even if that agent is gone.
    const next = candidates.find(({ id }) => last === undefined || id > last) ?? candidates[0];
    if (next === undefined) return undefined;
    keepNewest(this.#turns, key, next.id, maxRotations);
    return next;
  }
}

interface Distance {
  readonly degraded: number;
  readonly away: number;
  readonly rttMs: number;
}

function compareDistances(a: Distance, b: Distance): number {
  if (a.degraded !== b.degraded) return a.degraded - b.degraded;
  if (a.away !== b.away) return a.away - b.away;
  return a.rttMs < b.rttMs ? -1 : a.rttMs > b.rttMs ? 1 : 0;
}

/** Returns a key that is equal for equal criteria. Values with the same JSON share a rotation, which is harmless. */
function rotationKey(tests: readonly Test[]): string {
  const parts = tests.map(({ path, op, value }) => [path, op, value]);
  return JSON.stringify(parts, (_, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value));
}
