import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import type { Quotas } from '../coordination/primitives/quotas/quotas.ts';
import type { NotifierTools } from '../sharing/agent-notifier.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';

export interface InfrastructureTools extends NotifierTools {
  /** Keys begin with `breaker/`, `limit/`, `pause/`, `terms/`, `monitor/`. */
  readonly entries: SharedEntries;
  /** The number of malicious nodes to tolerate (`membership.liars`). */
  readonly liars: number;
  readonly registry: { lookup(id: AgentId): AgentRecord | undefined };
  /** Returns the fields that an agent which is asleep will have in its record, as far as its kind tells. */
  readonly sleeping?: (id: AgentId) => Partial<AgentRecord> | undefined;
  /** Waits for the result of a run, like its handle. */
  readonly resultOf?: (run: string, signal: AbortSignal) => Promise<unknown>;
  /** Logs errors that have no caller to be thrown to. */
  readonly onError: (error: unknown, where: string) => void;
}

export interface LimitersTools extends InfrastructureTools {
  /** Needed for `strict` and `total`. Undefined if the mesh has no coordination. */
  readonly quotas: Quotas | undefined;
  /** Returns a capacity that a member announces, for `weightedByCapacity`. */
  readonly capacityOf: (node: NodeId, name: string) => number | undefined;
}
