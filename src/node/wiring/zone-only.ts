/** The parts specific to a node that replicates only its own zone (`replicate: 'zone'`). */

import type { Agents } from '../../agents/api/agents.ts';
import { ignoring } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Rng } from '../../base/runtime/clock.ts';
import type { FeatureAgents } from '../../features/api.ts';
import { holdsAll, type Member, type Membership } from '../../protocols/membership/membership.ts';
import type { SourceChoice } from '../../protocols/replication/sources.ts';
import type { MeshParts } from '../parts.ts';

export interface ChoiceParts {
  readonly membership: () => Membership & { ensureConnected(peer: NodeId): Promise<void> };
  readonly isConnected: (peer: NodeId) => boolean;
  readonly rng: Rng;
  readonly liars: number;
}

export function sourceChoice({ membership, isConnected, rng, liars }: ChoiceParts): SourceChoice {
  return {
    count: liars + 1,
    holdsAll: (peer) => holdsAll(membership().get(peer)),
    isDoubted: (peer) => (membership().get(peer)?.state ?? 'alive') !== 'alive',
    rttMs: (peer) => membership().get(peer)?.rttMs,
    async connect(others) {
      const { self } = membership();
      const isFree = (member: Member): boolean =>
        member.state === 'alive' && member.id !== self && !others.has(member.id) && !isConnected(member.id);
      const free = membership()
        .members()
        .filter((member) => holdsAll(member) && isFree(member));
      const chosen = free[rng.below(Math.max(1, free.length))];
      if (chosen === undefined) return false;
      return membership()
        .ensureConnected(chosen.id)
        .then(
          () => true,
          (error: unknown) => ignoring(isQuorateError)(error) ?? false, // The caller tries another peer.
        );
    },
  };
}

/** Returns a method of `agents` that throws, because this node holds only its zone. */
export const refuse = (name: keyof Agents) => (): never => {
  const message = `agents.${name} needs a node that knows the whole mesh, and this one holds only its zone (replicate: 'zone'). Call it on another node, or start this one with replicate: 'all'. Agents of registry.register work here too.`;
  throw new QuorateError('NOT_PERMITTED', message, { name });
};

/** Returns an `agents` that rejects all operations. Placement needs the state of the whole mesh. */
export function noAgents(): Omit<MeshParts<unknown>['agents'], keyof FeatureAgents> & {
  close(): Promise<void>;
  stuck(): undefined;
  namedValues(): [];
} {
  return {
    host: refuse('host'),
    define: refuse('define'),
    start: async () => refuse('start')(),
    stop: async () => refuse('stop')(),
    delete: async () => refuse('delete')(),
    move: async () => refuse('move')(),
    deleteAll: async () => refuse('deleteAll')(),
    inspect: async () => refuse('inspect')(),
    find: async () => refuse('find')(),
    kinds: async () => [],
    all: refuse('all'),
    saved: refuse('saved'),
    get: refuse('get'),
    watch: refuse('watch'),
    messagingFor: () => undefined,
    team: async () => refuse('team')(),
    plan: refuse('plan'),
    rebalance: async () => refuse('rebalance')(),
    resume: refuse('resume'),
    list: () => [],
    stuck: () => undefined,
    namedValues: () => [],
    drain: async () => undefined,
    close: async () => undefined,
  };
}
