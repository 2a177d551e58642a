/** The subject of the messaging suite. */
import { once } from 'node:events';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Cases, ConformanceSubject } from '../../../src/conformance/suite.ts';
import type { AgentMetadata } from '../../../src/crdt/registry/record.ts';
import type { AgentLimits } from '../../../src/protocols/messaging/limits.ts';
import type { AgentHandler, Messaging } from '../../../src/protocols/messaging/messaging.ts';

/** A calling node and a node that hosts agents. They may be the same node, or two nodes of one mesh. */
export interface MessagingSubject extends ConformanceSubject {
  /** The messaging under test, on the caller's node. */
  readonly messaging: Messaging;
  readonly callerNode: NodeId;
  /**
   * Registers an agent at the callee's node and waits until the caller can look it up. `concurrency` and
   * `mailboxSize` bound its invocations. The returned function unregisters it there.
   */
  register(
    id: string,
    handler: AgentHandler,
    options?: Partial<AgentMetadata> & AgentLimits,
  ): Promise<() => Promise<void>>;
}

export type MessagingCases = Cases<MessagingSubject>;

export async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
}
