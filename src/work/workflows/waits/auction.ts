/** The wait of `flow.auction`, and that of a bidder for its next turn. */
import { viewFrom } from '../../../protocols/coordination/primitives/auctions/answers.ts';
import { longestMs } from '../../../protocols/coordination/primitives/auctions/config.ts';
import type { AuctionView } from '../../../protocols/coordination/primitives/auctions/record.ts';
import { readAuctionCertificate } from '../../../protocols/coordination/primitives/auctions/statement.ts';
import { isPerson } from '../../../protocols/coordination/primitives/voices.ts';
import { gatheringOf, type Target } from '../journal/rows/waits.ts';
import type { WaitKind } from '../wait-kind.ts';
import { certifiedAsking } from './outage.ts';
import { invitedRunOf, throughStandIn } from './proxied.ts';

/** Tells an auction from all others of its home. */
export const keyOfAuction = ({ opening }: AuctionView): string => `${opening}`;

/** A result does not say whether the bidders have failed or passed. */
const asking = certifiedAsking((certificate) => {
  const { auction: id, sold, bids } = readAuctionCertificate(certificate);
  return { id, outage: !sold && bids.length === 0 ? 'partial' : undefined };
});

export const auctionWait = {
  name: 'auction',
  holdings: [
    { take: 'auction.open', since: 8, free: 'auction.free', endsWithAnswer: false, reportsLoss: false },
    throughStandIn,
    // A bidder waits for its turn with the first of these in the auction's home, and with the second in any other.
    { take: 'auction.await', since: 8, free: 'auction.free', endsWithAnswer: true, reportsLoss: false },
    { take: 'invitees.add', since: 9, free: 'invitees.free', endsWithAnswer: true, reportsLoss: false },
  ],
  withdraw: undefined,
  // A bidder's turn comes with any bid, or with a falling price.
  waitsFor: ({ holding }): Target | undefined =>
    holding?.[0] === 'auction.open' ? gatheringOf(auctionWait, holding[1]) : undefined,
  meaningOfNote: undefined,
  agentOfNote: undefined,
  timeout: 'chosen',
  searchedBy: 'nobody',
  async readGathering({ id }, { client, home }, options) {
    const view = viewFrom(await client.query({ kind: 'auction.inspect', id }, options));
    const { phase, terms, leader, openedAt, endsAt } = view;
    if (phase !== 'bidding' || terms.bidders === undefined) return undefined;
    const stamp = keyOfAuction(view);
    const runs = terms.bidders
      .filter(({ agent }) => agent !== leader?.agent && !isPerson(agent))
      .map(({ agent }) => invitedRunOf(agent, '$bid', home, stamp));
    const missing = runs.map((run) => ({ of: 'run' as const, id: run, invitedForMs: longestMs(terms) }));
    // The first bid ends a Dutch auction. The others end early only when all but the leader have had their last word.
    const spare = terms.mechanism === 'dutch' ? terms.bidders.length - 1 : 0;
    return { name: id, missing, spare, deadlineMs: endsAt - openedAt, stamp };
  },
  status: { delay: 'auction', listedAs: undefined, needsPerson: false, explain: undefined },
  step: undefined,
  rerun: { freedBy: (name) => `outcome of ${name}`, blamedFor: undefined, asking },
  namedBy: 'auction.named',
  onDeletion: 'resolves',
  acrossHomes: 'standIn',
  acrossLink: 'refused',
} satisfies WaitKind;
