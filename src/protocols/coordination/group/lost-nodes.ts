/** Validators report exited processes, so that their tasks, workflows and claims are freed before the leases expire. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isGone, type Membership } from '../../membership/membership.ts';
import { isExpected } from '../client/client.ts';
import type { CoordinationTools } from '../client/tools.ts';

/** How long a report is retried. Most leases have expired by then. */
const withinMs = 10_000;

export interface LostNodesParts {
  readonly membership: Membership;
  readonly tools: CoordinationTools;
  readonly isValidator: () => boolean;
  /** Returns the epoch of a node's latest known process. */
  readonly epochOf: (node: NodeId) => number | undefined;
}

export function reportLostNodes({ membership, tools, isValidator, epochOf }: LostNodesParts): void {
  membership.on('change', ({ member: { id: node, state } }) => {
    // A node removed without evidence of its exit may be only partitioned, so it keeps its leases.
    if (state === 'removed' || !isGone(membership, node) || !isValidator()) return;
    const epoch = epochOf(node);
    if (epoch !== undefined) reportLostProcess(tools, node, epoch);
  });
}

/** Reports that the processes of `node` up to `epoch` have exited. */
export function reportLostProcess(
  { client, onError }: CoordinationTools,
  node: NodeId,
  epoch: number,
  signal?: AbortSignal,
): void {
  client.repeat({ kind: 'lost', node, epoch }, { withinMs, retryUnsent: true, signal }).catch((error: unknown) => {
    if (!isExpected(error)) onError(error, 'reporting a process that has ended');
  });
}
