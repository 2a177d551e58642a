/** Which peers a node refuses by their id. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Bans } from '../limits/reputation.ts';
import { excludedDetail } from './hello.ts';

/** Returns why a peer may not be connected; undefined when it may. */
export function denialOf(
  peer: NodeId,
  excluded: ReadonlySet<NodeId>,
  bans: Bans,
  allow: readonly NodeId[] | undefined,
): string | undefined {
  if (excluded.has(peer)) return excludedDetail;
  if (bans.has(peer)) return 'this peer is banned here for misbehaviour';
  return allow !== undefined && !allow.includes(peer) ? `${peer} is not on the allow-list` : undefined;
}
