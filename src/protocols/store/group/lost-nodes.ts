/** Validators report exited processes, so that their tasks, workflows and claims are freed before the leases expire. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isGone, type Membership } from '../../membership/membership.ts';
import { isExpected } from '../client/client.ts';
import type { Store } from '../store.ts';

/** How long a report is retried. Most leases have expired by then. */
const withinMs = 10_000;

export interface LostNodesParts {
  readonly membership: Membership;
  readonly store: Store;
  readonly isValidator: () => boolean;
  /** Returns the epoch of a node's latest known process. */
  readonly epochOf: (node: NodeId) => number | undefined;
}

export function reportLostNodes({ membership, store, isValidator, epochOf }: LostNodesParts): void {
  membership.on('change', ({ member: { id: node, state } }) => {
    // A node removed without evidence of its exit may be only partitioned, so it keeps its leases.
    if (state === 'removed' || !isGone(membership, node) || !isValidator()) return;
    const epoch = epochOf(node);
    if (epoch !== undefined) reportLostProcess(store, node, epoch);
  });
}

/** Reports that the processes of `node` up to `epoch` have exited. */
export function reportLostProcess({ client, onError }: Store, node: NodeId, epoch: number, signal?: AbortSignal): void {
  client.repeat({ kind: 'lost', node, epoch }, { withinMs, retryUnsent: true, signal }).catch((error: unknown) => {
    if (!isExpected(error)) onError(error, 'reporting a process that has ended');
  });
}
