/** The copies of sealed bids that the validators keep for the hosts of a bidder. Only that host can read its copy. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Speaker } from '../voices.ts';
import type { AuctionQuery, CommandOf } from './commands.ts';
import type { AuctionRecord, Entry } from './record.ts';

/** So many copies with the longest names fit into an answer. */
const pageSize = 100;

/** Keeps only the copies for the bidder's hosts, so that no bidder can send work to other nodes. */
export function copiesIn({ agent, copies }: CommandOf<'auction.commit'>, { voiceOf }: Speaker): Pick<Entry, 'copies'> {
  const hosts = copies && voiceOf(agent)?.hosts;
  return copies && hosts ? { copies: copies.filter(([node]) => hosts.includes(node)) } : {};
}

export const holdersOfCopies = ({ entries }: AuctionRecord): ReadonlySet<NodeId> =>
  new Set(entries.values().flatMap(({ copies = [] }) => copies.map(([node]) => node)));

/** `records` and their entries come in the order of the cursor. */
export function pageOfCopies(
  records: Iterable<AuctionRecord>,
  { node: host, after: [lastOpening, lastOrder] = [0, 0] }: AuctionQuery & { kind: 'auction.copies' },
): Value {
  const bids: Value[] = [];
  for (const { id, opening, phase, entries } of records) {
    if (phase !== 'revealing' || opening < lastOpening) continue;
    for (const { agent, node, order, amount, commitment, copies } of entries.values()) {
      const sealed = copies?.find(([holder]) => holder === host)?.[1];
      if (sealed === undefined || amount !== undefined || (opening === lastOpening && order <= lastOrder)) continue;
      if (bids.push({ id, opening, agent, node, commitment, sealed }) === pageSize)
        return { bids, next: [opening, order] };
    }
  }
  return { bids };
}
