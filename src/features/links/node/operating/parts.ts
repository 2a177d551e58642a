import type { Definitions } from '../../../../agents/durable/definition/callers.ts';
import type { MeshAgents } from '../../../../agents/mesh-agents.ts';
import type { Gate } from '../../../../base/access/access.ts';
import type { RunForPeer } from '../../../../base/links/operations.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import type { HomeWorkflows } from '../../../../work/workflows/home-workflows.ts';
import type { Bulk } from '../../../bulk/service.ts';
import type { Selections } from '../../../selections/service.ts';
import type { MeshLinks } from '../../api/mesh-links.ts';
import type { Links } from '../../wire/links.ts';
import type { Peers } from '../calls/peers.ts';

/** What both sides need for the hub to operate its sites. */
export interface OperatingParts {
  readonly links: Links & { readonly api: MeshLinks };
  readonly peers: Peers;
  readonly homes: Homes;
  readonly agents: MeshAgents;
  readonly workflows: HomeWorkflows;
  readonly selections: Selections;
  readonly bulk: Bulk;
  readonly definitions: Definitions;
  readonly access: { readonly gate: Gate };
  readonly operations: () => Promise<RunForPeer>;
}
