/** What the start of an agent takes and returns. */

import type { AgentId, Value } from '../../base/value.ts';
import type { AgentRef } from '../../protocols/messaging/ref.ts';
import type { DurableRef } from './durable.ts';

export interface StartOptions {
  /** Default: `KIND-` followed by eight random characters. */
  readonly id?: AgentId;
  /** Passed to the factory at every start. At most 8 KiB. */
  readonly input?: unknown;
  readonly signal?: AbortSignal;
  /** How long to wait until the agent can be called, in milliseconds. Default 60,000. */
  readonly timeoutMs?: number;
}

/** The methods of an agent whose type is not given. */
export type AnyApi = Readonly<Record<string, (message: unknown) => Value>>;

/**
 * A reference to an agent, with its id. Calls wait while the agent moves to another node.
 * To call a method named `id`, use `mesh.ref`.
 */
export type StartedAgent<Api = AnyApi> = Omit<AgentRef<Api>, 'id'> & DurableRef<Api> & { readonly id: AgentId };
