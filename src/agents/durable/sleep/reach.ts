/**
 * Tells whether this node can reach the home of an agent. It goes by what the mesh announces, so it follows no further
 * group of validators.
 */
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { isGone, type Member, type Membership } from '../../../protocols/membership/membership.ts';
import { isLive } from '../../../protocols/sharing/live-node-feeds.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { type Homes, servedBy } from '../../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../../work/homes/names.ts';
import { reportKey } from '../../shared/hosts/entries.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';

export interface ReachParts {
  readonly clock: Clock;
  readonly homes: Homes;
  readonly entries: Pick<SharedEntries, 'of'>;
  readonly membership: Membership;
  readonly hosts: KindHosts;
}

/** A node that has just started has not heard of the others yet. Milliseconds. */
const hearMs = 5_000;
/** A process that has ended is expected back for this long, as in a deploy. Milliseconds. */
const restartMs = 30_000;

export const homeInWords = (home: string): string => (home === rootName ? 'the root' : `the home '${home}'`);

export class Reach {
  readonly #parts: ReachParts;
  readonly #heardAt: number;
  /** Whether any kind has a home. Until then, nothing is cut off. */
  usesHomes = false;

  constructor(parts: ReachParts) {
    this.#parts = parts;
    this.#heardAt = parts.clock.now() + hearMs;
    parts.homes.whenUsed(() => {
      this.usesHomes = true;
    });
  }

  /**
   * Returns undefined if only the root can tell. A key names its zone also while this node has not heard of that. An
   * empty zone does not mean the root.
   */
  homeOf(id: AgentId): string | undefined {
    const { homes } = this.#parts;
    return homes.known(id)?.name ?? (homes.schemeOf(kindOfId(id)) === 'zone' ? zoneIn(id) || undefined : undefined);
  }

  /** Like `homeOf`, but answers with the root if only the root can tell. */
  homeOrRoot(id: AgentId): string {
    return this.homeOf(id) ?? rootName;
  }

  /** Whether the agents of a home may run on this node. */
  serves(home: string): boolean {
    return home === rootName || home === this.#parts.homes.own?.name;
  }

  /** This node can tell only of the homes that it serves. */
  lacksQuorum(home: string): boolean {
    return servedBy(this.#parts.homes).some((one) => one.name === home && !hasQuorum(one.coordination.status()));
  }

  /** Whether an agent on that node may belong to a forgotten home. The node may not have heard of that yet. */
  mayBeGivenUp(id: AgentId, node: NodeId): boolean {
    const { homes, membership } = this.#parts;
    return homes.isForgotten(membership.get(node)?.home ?? rootName) && this.homeOf(id) !== rootName;
  }

  /** Whether the node runs in the mode 'hybrid', and so may be on this side of a cut. */
  isEdge(node: NodeId): boolean {
    const report = this.#parts.entries.of(reportKey).get(node);
    return isPlainObject(report) && report['isHybrid'] === true;
  }

  /** Whether the agents of the root are in another group than this node's own. */
  get isOutsideRoot(): boolean {
    return this.usesHomes && this.#parts.homes.own !== undefined;
  }

  get isCutOffFromRoot(): boolean {
    return this.isOutsideRoot && this.#parts.clock.now() >= this.#heardAt && this.lacksQuorum(rootName);
  }

  /** Whether no host that this node reaches can wake an agent of that home, and none is about to return. */
  isCutOff(kind: string, home: string): boolean {
    const { clock, hosts, homes, membership } = this.#parts;
    if (clock.now() < this.#heardAt) return false;
    if (home === rootName) {
      if (!this.isCutOffFromRoot) return false;
      const isOnThisSide = (node: NodeId): boolean =>
        this.isEdge(node) || membership.get(node)?.home === homes.own?.name;
      return hosts.of(kind).every(({ node }) => isOnThisSide(node));
    }
    if (this.serves(home) || hosts.serving(kind, home).length > 0) return false;
    const isRestarting = ({ id, state, since }: Member): boolean =>
      state !== 'removed' && isGone(membership, id) && clock.wallNow() < since + restartMs;
    return !membership.members().some((member) => member.home === home && (isLive(member) || isRestarting(member)));
  }
}

export function cutOff(agent: AgentId, home: string): QuorateError {
  const text = `The message to agent ${agent} was not delivered: this node cannot reach ${homeInWords(home)}, where it lives. Only a durable call waits for that. Its handler never saw the message, so sending again is safe.`;
  return new QuorateError('NOT_DELIVERED', text, { agent, reason: 'unreachable', home });
}
