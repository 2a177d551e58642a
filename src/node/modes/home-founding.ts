/** Founds the group of this node's home, if it has none. */

import { whenSettled } from '../../base/catching.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { delay } from '../../base/runtime/clock.ts';
import { ownerOf } from '../../protocols/sharing/owner.ts';
import { nameOfGroup } from '../../protocols/store/group/definition.ts';
import { mayBelongTo } from '../../protocols/store/group/group-networks.ts';
import type { Assembly } from '../parts.ts';
import type { ClusterCoordinationParts, GroupCoordination } from './followed-group.ts';

/** How long a zone's first node searches for an existing group, in milliseconds. Only on its very first start. */
const lookMs = 2_000;
/** How long to wait for a bootstrap address that neither accepts nor refuses, in milliseconds. */
const joinMs = 10_000;

interface HomeFoundingParts extends Pick<ClusterCoordinationParts, 'membership' | 'entries'> {
  readonly own: GroupCoordination;
  readonly root: GroupCoordination;
}

export class HomeFounding<Custom> {
  readonly #assembly: Assembly<Custom>;
  readonly #parts: HomeFoundingParts;
  readonly #stopping = new AbortController();
  readonly #silence: Promise<void>;

  /** Must be called before the node joins. */
  constructor(assembly: Assembly<Custom>, parts: HomeFoundingParts) {
    this.#assembly = assembly;
    this.#parts = parts;
    this.#silence = untilSearchEnds(parts.membership.self, assembly);
  }

  start(): void {
    const { options, clock, mayDecide = true } = this.#assembly;
    if (mayDecide && options.coordination.zoneValidators === undefined) clock.after(0, () => this.#inTurns());
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Nodes take turns, so that those that start together found only one group. */
  async #inTurns(): Promise<void> {
    const { options, clock } = this.#assembly;
    const { membership, entries, own } = this.#parts;
    const { signal } = this.#stopping;
    const belongs = (node: NodeId): boolean => {
      const member = membership.get(node);
      return member !== undefined && mayBelongTo(own.home.name, member);
    };
    const nodes = (): NodeId[] => entries.nodes().filter(belongs);
    // Without bootstrap addresses, no node can be starting concurrently: nodes on one machine start in sequence.
    const isTold = options.bootstrap.length > 0;
    if (!isTold) await whenSettled(membership.whenJoined()); // The event `joinFailed` reports why it rejects.
    if (isTold || nodes().length > 1) await this.#silence;
    for (let turn = 0; !signal.aborted && own.ordering.definition === undefined; turn++) {
      if (ownerOf(nameOfGroup(options.mesh, own.home.name), nodes(), turn) === membership.self)
        await own.ordering.found();
      else await delay(clock, lookMs, signal);
    }
  }
}

/** Resolves when no reachable node is left that could report the zone's validators, or after a timeout. */
function untilSearchEnds<Custom>(
  self: NodeId,
  { options, clock, events, neighbours = [] }: Assembly<Custom>,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const left = new Set([...options.bootstrap, ...neighbours]);
  let timer = clock.after(left.size === 0 ? 0 : joinMs, resolve);
  let hasMet = false;
  const unsubscribes = [
    events.on('joinFailed', ({ address }) => {
      left.delete(address);
      if (left.size === 0) resolve();
    }),
    // Wait a little after the first contact, because other nodes of the zone may have joined at the same moment.
    events.on('member', ({ member }) => {
      if (hasMet || member.state !== 'alive' || member.id === self) return;
      hasMet = true;
      timer.cancel();
      timer = clock.after(lookMs, resolve);
    }),
  ];
  return promise.finally(() => {
    timer.cancel();
    for (const unsubscribe of unsubscribes) unsubscribe();
  });
}
