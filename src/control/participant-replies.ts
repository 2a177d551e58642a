/** The shapes of the replies of votes, auctions and barriers. See `replies.ts`. */
import * as v from 'valibot';
import { list, named, text, time, value, whole, yes } from './replies.ts';

const maybe = v.optional;
/** A person has no node. */
const participant = { agent: text, node: maybe(text) };
const certificate = maybe(v.pipe(v.any(), v.description('The signatures of the validators, if they were asked for.')));

const vote = named('Vote', v.object({ ...participant, accept: yes, value, reason: maybe(text), at: time }));
export const proposal = named(
  'Proposal',
  v.object({
    id: text,
    proposer: text,
    proposal: value,
    participants: list(v.object({ ...participant, zone: text, weight: whole })),
    rule: v.union([text, v.record(text, whole)]),
    zones: list(text),
    openedAt: time,
    deadlineAt: time,
    votes: list(vote),
  }),
);
export const decision = named(
  'Decision',
  v.object({
    id: text,
    accepted: yes,
    outcome: v.picklist(['accepted', 'rejected', 'expired', 'withdrawn']),
    value,
    votes: list(vote),
    missing: list(text),
    tally: v.object({
      counts: v.picklist(['weight', 'participants']),
      needed: whole,
      total: whole,
      rejected: whole,
      missing: whole,
      choices: list(v.object({ value, count: whole, agents: list(text) })),
    }),
    decidedAt: time,
    certificate,
  }),
);

const mechanism = v.picklist(['sealedBidSecondPrice', 'sealedBidFirstPrice', 'english', 'dutch']);
const bidder = named('Bidder', v.object(participant));
export const bid = named('Bid', v.object({ ...participant, amount: whole }));
const terms = named(
  'AuctionTerms',
  v.object({
    mechanism,
    resource: value,
    reserve: whole,
    bidders: maybe(list(bidder)),
    ...v.entriesFromList(['bidMs', 'revealMs', 'quietMs', 'hardEndMs', 'stepMs'], maybe(whole)),
    ...v.entriesFromList(['startPrice', 'increment', 'stepBy'], maybe(whole)),
  }),
);
const result = {
  sold: yes,
  winner: maybe(bidder),
  price: maybe(whole),
  bids: list(bid),
  unrevealed: list(bidder),
  token: maybe(whole),
  closedAt: time,
};
export const auction = named('Auction', v.object({ id: text, terms }));
export const auctionResult = named('AuctionResult', v.object({ id: text, ...result, certificate }));
export const auctionState = named(
  'AuctionState',
  v.object({
    id: text,
    terms,
    phase: v.picklist(['bidding', 'revealing', 'closed']),
    openedAt: time,
    endsAt: time,
    bids: list(v.object({ ...participant, amount: maybe(whole) })),
    minimum: whole,
    leader: maybe(bid),
    result: maybe(v.object(result)),
  }),
);
export const auctionSummary = named(
  'AuctionSummary',
  v.object({ id: text, mechanism, phase: v.picklist(['bidding', 'revealing']), endsAt: time, named: yes }),
);

const generation = { generation: whole, missing: list(text), missingUnnamed: whole };
export const passage = named('BarrierPassage', v.object({ ...generation, arrived: whole, token: whole }));
export const barrierStatus = named(
  'BarrierStatus',
  v.object({
    id: text,
    ...generation,
    expected: whole,
    arrivedCount: whole,
    arrived: list(text),
    lost: list(text),
    firstArrivalAt: maybe(time),
    deadlineAt: maybe(time),
    last: maybe(v.object({ ...generation, arrived: whole, opened: yes, reason: text })),
  }),
);
