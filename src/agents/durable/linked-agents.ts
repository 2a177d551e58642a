/** What `mesh.agents` needs to reach the agents across links. Only a hub or a site loads the code behind it. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import type { CallOptions } from '../../protocols/messaging/call-options.ts';
import type { LinkRoutes } from '../../protocols/messaging/router.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import type { Agents } from '../api/agents.ts';
import type { KindFacts } from '../shared/hosts/kind-hosts.ts';

export interface StoredAgent {
  readonly id: AgentId;
  readonly node?: NodeId | undefined;
  readonly bytes: number;
  readonly savedAt?: number | undefined;
}

interface IdRange extends AcrossHomes {
  readonly prefix: string;
  readonly after: AgentId | undefined;
  readonly signal: AbortSignal | undefined;
}

/** Searches and lists agents. */
export interface AgentListings extends Pick<Agents, 'find'> {
  list(kind: string, range: IdRange): AsyncIterable<StoredAgent>;
}

export interface LinkedCall {
  readonly agent: AgentId;
  readonly options: CallOptions;
  /** Undefined if this side has no definition of the kind. */
  readonly facts: KindFacts | undefined;
  /** Makes one attempt. */
  send(options: CallOptions): Promise<unknown>;
}

/** Its `find` and `list` cover this mesh too. */
export interface LinkedAgents extends AgentListings, Pick<LinkRoutes, 'peerOf' | 'whenRouted'> {
  call(peer: string, call: LinkedCall): Promise<unknown>;
  runIdOf(agent: AgentId, method: string, key: string): string;
  /** Yields encoded views, and may repeat one. */
  views(peer: string, agent: AgentId, signal: AbortSignal): AsyncGenerator<Uint8Array, void>;
}
