/**
 * Chooses hosts for agents that wake. It counts what the registry shows, so a choice costs the same however many are
 * awake. Of the unlisted agents of other nodes, it counts those that this node has woken lately.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import type { Membership } from '../../../protocols/membership/membership.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import { newestOf } from '../../../work/newest-hosts.ts';
import type { PlacementRules, Refusal, SupervisedAgent } from '../../api/placement.ts';
import type { KindHost, KindHosts } from '../../shared/hosts/kind-hosts.ts';
import { Candidate } from '../../shared/placement/candidate.ts';
import { refusalInWords } from '../../shared/placement/explain.ts';
import { byId } from '../../shared/placement/residents.ts';
import { choose, lowest } from '../../shared/placement/strategies.ts';
import { Tallies } from '../../shared/placement/tallies.ts';
import type { Reach } from './reach.ts';

export interface WakePlacerParts {
  readonly self: NodeId;
  readonly clock: Pick<Clock, 'wallNow'>;
  readonly registry: Pick<LocalRegistry, 'query' | 'follow' | 'unlisted'>;
  readonly membership: Pick<Membership, 'get'>;
  readonly hosts: KindHosts;
  readonly reach: Pick<Reach, 'isEdge' | 'usesHomes'>;
  readonly homes: Pick<Homes, 'schemeOf'>;
  /** Only a node that hosts a kind has rules with a function. */
  readonly ownPlacement: (kind: string) => PlacementRules | undefined;
}

/** Whether the node would fit if other agents fell asleep. */
export const isCrowded = (refusal: Refusal | undefined): boolean =>
  refusal?.code === 'resource' || refusal?.code === 'apart';

/** A new host gets no long step once it has this many times its share of the kind's agents, and `fewAgents` more. */
const mostShares = 2;
const fewAgents = 16;

export class WakePlacer {
  readonly #parts: WakePlacerParts;
  /** Undefined until the first agent wakes. */
  #tallies: Tallies | undefined;
  /** For how many reasons an agent counts on a node, if for several: it is registered there, and reserved. */
  readonly #reasons = new Map<string, number>();

  constructor(parts: WakePlacerParts) {
    this.#parts = parts;
  }

  /** Returns a host for the agent, or why there is none. */
  choose(id: AgentId, kind: string, home: string, avoid: readonly NodeId[]): NodeId | { readonly why: string } {
    const agent = { ...this.#request(id, kind), ...(avoid.length > 0 && { avoid }) };
    const isUnlisted = this.#parts.homes.schemeOf(kind) !== undefined;
    const { candidates, best } = this.#candidatesFor(agent, home);
    const hasPreference = this.#hasPreference(kind);
    const fits = (candidate: Candidate): boolean => candidate.refusalOf(agent) === undefined;
    const able = best.some(fits) ? best.filter(fits) : best;
    const byKey = (among: readonly Candidate[]): NodeId | undefined =>
      ownerOf(
        id,
        lowest(among, ({ node }) => Number(avoid.includes(node.id))).map(({ node }) => node.id),
      );
    // Each sender has other counts of unlisted agents, and the key alone leads all of them to where one is awake.
    const chosen =
      isUnlisted && !hasPreference
        ? byKey(able)
        : (able.length > 1 ? choose(agent, able, candidates) : able[0])?.node.id;
    // The last host keeps its agents while it is drained.
    const asked = chosen ?? (isUnlisted ? byKey(candidates.filter(({ node }) => node.draining)) : undefined);
    if (asked !== undefined) return asked;
    const reasons = candidates.map(
      (candidate) =>
        `${candidate.node.name} was refused: ${refusalInWords(candidate.refusalOf(agent) as Refusal, kind)}`,
    );
    return { why: ['it fits on no node', ...reasons].join('. ') };
  }

  /** Returns all hosts of the agent's home, and the best of those on which it fits once others have fallen asleep. */
  #candidatesFor(agent: SupervisedAgent, home: string) {
    const { hosts, homes, registry } = this.#parts;
    const { kind } = agent;
    if (homes.schemeOf(kind) !== undefined) registry.unlisted?.told.prune();
    const candidates = hosts.serving(kind, home).flatMap((host) => this.#candidateOf(host, kind) ?? []);
    candidates.sort((a, b) => byId(a.node, b.node));
    const possible = candidates.filter((candidate) => {
      const refusal = candidate.refusalOf(agent);
      return refusal === undefined || isCrowded(refusal);
    });
    const best = home === rootName && !this.#hasPreference(kind) ? this.#nearestToRoot(kind, possible) : possible;
    return { candidates, best };
  }

  /** Returns one of the newest hosts that has room, unless this node is among them, or the kind prefers otherwise. */
  chooseNewer(id: AgentId, kind: string, home: string): NodeId | undefined {
    const { self, clock, hosts } = this.#parts;
    if (this.#hasPreference(kind)) return undefined;
    const agent = this.#request(id, kind);
    const { candidates, best } = this.#candidatesFor(agent, home);
    const offeredAt = new Map(hosts.of(kind).map((host) => [host.node, host.offeredAt]));
    const now = clock.wallNow();
    const newest = newestOf(best, ({ node }) => now - (offeredAt.get(node.id) ?? 0));
    if (newest.some(({ node }) => node.id === self)) return undefined;
    const share = candidates.reduce((sum, candidate) => sum + candidate.ofKind(kind), 0) / best.length;
    const hasRoom = (candidate: Candidate): boolean =>
      candidate.refusalOf(agent) === undefined && candidate.ofKind(kind) < mostShares * share + fewAgents;
    return choose(agent, newest.filter(hasRoom), candidates)?.node.id;
  }

  /**
   * Returns a host with room on which an awake agent would wake now. Its host cannot tell that if the kind's preference
   * counts unlisted agents.
   */
  chooseAgain(id: AgentId, kind: string, home: string): NodeId | undefined {
    if (this.#parts.homes.schemeOf(kind) !== undefined && this.#hasPreference(kind)) return undefined;
    const node = this.choose(id, kind, home, []);
    return typeof node === 'string' && this.refusalAt(node, id, kind) === undefined ? node : undefined;
  }

  /** Whether an agent of the root may as well wake on another host than the chosen one. */
  hasChoice(kind: string): boolean {
    return this.#parts.hosts.of(kind).length > 1 && !this.#hasPreference(kind);
  }

  #hasPreference(kind: string): boolean {
    const { strategy, near, spread } = this.placementOf(kind);
    return (strategy ?? near ?? spread) !== undefined;
  }

  /**
   * An agent of the root stops when its host is cut off from the root, so edge devices come last. A host in a home
   * comes after one without, so that the root takes only its share of a spread kind. A mesh that uses neither homes nor
   * `defineAgent` has no such order.
   */
  #nearestToRoot(kind: string, candidates: readonly Candidate[]): readonly Candidate[] {
    const { hosts, homes, reach } = this.#parts;
    if (candidates.length < 2 || (!reach.usesHomes && hosts.definitionOf(kind) === undefined)) return candidates;
    const spreading = homes.schemeOf(kind) === undefined ? [] : hosts.of(kind);
    const inHomes = new Set(spreading.flatMap(({ node, servesHome }) => (servesHome ? [node] : [])));
    return lowest(candidates, ({ node }) => (reach.isEdge(node.id) ? 2 : Number(inHomes.has(node.id))));
  }

  /** Returns why the agent may not run on a node that hosts its kind. */
  refusalAt(node: NodeId, id: AgentId, kind: string): Refusal | undefined {
    const host = this.#parts.hosts.of(kind).find((one) => one.node === node);
    const candidate = host && this.#candidateOf(host, kind);
    return candidate === undefined ? { node, code: 'kind', needs: kind } : candidate.refusalOf(this.#request(id, kind));
  }

  /** Counts an agent that is not registered yet. */
  reserve(node: NodeId, id: AgentId, kind: string): Disposable {
    this.#count(node, id, kind, 1);
    return { [Symbol.dispose]: () => this.#count(node, id, kind, -1) };
  }

  readonly placementOf = (kind: string): PlacementRules =>
    this.#parts.ownPlacement(kind) ?? this.#parts.hosts.of(kind)[0]?.rules ?? {};

  #request(id: AgentId, kind: string): SupervisedAgent {
    // Nodes that wake an agent at the same moment then ask the same host.
    return { strategy: 'keyed', ...this.placementOf(kind), id, kind };
  }

  #candidateOf({ node, isLeaving, isMeasured }: KindHost, kind: string): Candidate | undefined {
    const member = this.#parts.membership.get(node);
    if (member === undefined) return undefined;
    const { id, name, zone, roles, capacity } = member;
    const rttMs = node === this.#parts.self ? 0 : member.rttMs;
    const host = { id, name, zone, roles, capacity, rttMs, kinds: [kind], draining: isLeaving, measured: isMeasured };
    const candidate = new Candidate(host);
    for (const [kind, { ids }] of this.#all().of(node)) {
      const placement = this.placementOf(kind);
      candidate.addGroup({
        ...placement,
        kind,
        node,
        ids,
        starting: 0,
        describe: (id) => ({ ...placement, id, kind, node }),
      });
    }
    return candidate;
  }

  #count(node: NodeId, id: AgentId, kind: string, by: 1 | -1): void {
    const tallies = this.#all();
    const key = `${node} ${id}`;
    const before = this.#reasons.get(key) ?? (tallies.of(node).get(kind)?.ids.has(id) ? 1 : 0);
    if (before + by > 1) this.#reasons.set(key, before + by);
    else this.#reasons.delete(key);
    if (before === 0 || before + by === 0) tallies.count(node, kind, id, 0, by);
  }

  #all(): Tallies {
    if (this.#tallies !== undefined) return this.#tallies;
    const { registry } = this.#parts;
    const count = ({ node, id, kind }: AgentRecord, by: 1 | -1): void => this.#count(node, id, kind ?? '', by);
    this.#tallies = new Tallies();
    for (const record of registry.query()) count(record, 1);
    const told = registry.unlisted?.told;
    for (const record of told?.records() ?? []) count(record, 1);
    if (told !== undefined) told.onCount = count;
    registry.follow(
      (change) => {
        if (change.type === 'update') count(change.previous, -1);
        count(change.record, change.type === 'down' ? -1 : 1);
      },
      () => undefined,
    );
    return this.#tallies;
  }
}
