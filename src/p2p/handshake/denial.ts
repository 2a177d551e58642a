/** Which peers a node refuses by their id. */
import { keepNewest } from '../../base/collections/maps.ts';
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

/** Beyond this many, the oldest is admitted again. */
const maxTurnedAway = 1_024;

/** Processes that are refused for their settings. A restart may have mended those, so a later epoch is admitted. */
export class TurnedAway {
  readonly #byPeer = new Map<NodeId, { readonly epoch: number; readonly detail: string }>();

  add(peer: NodeId, epoch: number, detail: string): void {
    keepNewest(this.#byPeer, peer, { epoch, detail }, maxTurnedAway);
  }

  detailFor(peer: NodeId, epoch: number | undefined): string | undefined {
    const refused = this.#byPeer.get(peer);
    return epoch !== undefined && epoch === refused?.epoch ? refused.detail : undefined;
  }
}
