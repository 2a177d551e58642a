/** Conformance suite for auctions. */
import assert from 'node:assert/strict';
import type { NodeId } from '../base/identity/node-id.ts';
import type {
  Auction,
  AuctionOptions,
  AuctionState,
  Auctions,
} from '../protocols/coordination/primitives/auctions/auctions.ts';
import { readAuctionCertificate } from '../protocols/coordination/primitives/auctions/statement.ts';
import { type AgentNode, failure, longTimeout, type MeshSubject, suite, three, wrongFields } from './suite.ts';

export interface AuctionNode extends AgentNode {
  readonly id: NodeId;
  readonly coordination: Auctions;
}

/** Long enough for several bids on a busy machine. */
const bidMs = 3_000;
const sealed = {
  resource: { gpu: 7 },
  mechanism: 'sealedBidSecondPrice',
  reserve: 100,
  bidMs,
  ...longTimeout,
} as const;
const english = { resource: 'gpu', mechanism: 'english', reserve: 100, increment: 10, bidMs, ...longTimeout } as const;
/** The price first falls after an hour, so it stays constant during a case. */
const falling = { startPrice: 500, reserve: 0, stepBy: 500, stepMs: 3_600_000 };
const dutch = { resource: 'gpu', mechanism: 'dutch', ...falling, ...longTimeout } as const;

const names = ['bidder-0', 'bidder-1', 'bidder-2'] as const;

/** Returns three nodes, each with its bidder. */
async function bidders(subject: MeshSubject<AuctionNode>): Promise<[AuctionNode, AuctionNode, AuctionNode]> {
  const nodes = three(subject);
  for (const [n, node] of nodes.entries()) await node.register(names[n] as string);
  return nodes;
}

/** Returns the auction as each node sees it. */
const join = (nodes: readonly AuctionNode[], id: string): Promise<Auction[]> =>
  Promise.all(nodes.map(({ coordination }) => coordination.joinAuction(id, longTimeout)));

/**
 * Opens an auction on the first node, and bids `amounts[n]` from node n. Returns the winner's index and the price, or
 * 'unsold'.
 */
async function run(
  nodes: readonly [AuctionNode, ...AuctionNode[]],
  options: AuctionOptions,
  amounts: readonly number[],
): Promise<readonly [number, number] | 'unsold'> {
  const { id } = await nodes[0].coordination.auction(options);
  const auctions = await join(nodes, id);
  // Bid sequentially, because the earlier of two equal bids wins.
  for (const [n, amount] of amounts.entries()) {
    const receipt = await auctions[n]?.bid(amount, { as: names[n] as string, ...longTimeout });
    assert.deepEqual([receipt?.agent, receipt?.node], [names[n], nodes[n]?.id]);
  }
  const [result, ...others] = await Promise.all(auctions.map((auction) => auction.result(longTimeout)));
  for (const other of others) assert.deepEqual(other, result, 'everybody sees the same result');
  const { winner, sold, price, token, unrevealed } = result ?? assert.fail();
  assert.deepEqual(unrevealed, []);
  assert.equal(sold, winner !== undefined);
  if (winner === undefined) {
    assert.deepEqual([price, token], [undefined, undefined]);
    return 'unsold';
  }
  assert.ok((token ?? 0) > 0);
  return [names.indexOf(winner.agent as 'bidder-0'), price as number];
}

export const auctionConformance = suite<MeshSubject<AuctionNode>>({
  'sealed bids: price, reserve and ties': async (subject) => {
    const nodes = await bidders(subject);
    const outcomes = await Promise.all([
      run(nodes, sealed, [300, 700, 450]),
      run(nodes, { ...sealed, mechanism: 'sealedBidFirstPrice' }, [300, 700, 450]),
      run(nodes, sealed, [300]),
      run(nodes, sealed, [99, 20]),
      run(nodes, sealed, []),
      run(nodes, sealed, [300, 450, 450]),
    ]);
    assert.deepEqual(outcomes, [[1, 450], [1, 700], [0, 100], 'unsold', 'unsold', [1, 450]]);
  },

  'English: a bid must exceed the leader by the increment, and the last bid wins': async (subject) => {
    const nodes = await bidders(subject);
    const { id } = await nodes[0].coordination.auction(english);
    const [first, second] = (await join(nodes, id)) as [Auction, Auction];
    await first.bid(100, { as: 'bidder-0', ...longTimeout });
    await failure('CONFLICT', second.bid(109, { as: 'bidder-1', ...longTimeout }), { minimum: 110 });
    await second.bid(110, { as: 'bidder-1', ...longTimeout });
    const { winner, price } = await first.result(longTimeout);
    assert.deepEqual([winner?.agent, price], ['bidder-1', 110]);
    const late = first.bid(500, { as: 'bidder-0', ...longTimeout });
    await failure('NOT_PERMITTED', late, { reason: 'bidding-is-over' });
  },

  'Dutch: the first bidder to accept the price wins': async (subject) => {
    const nodes = await bidders(subject);
    const { id } = await nodes[0].coordination.auction(dutch);
    const auctions = await join(nodes, id);
    await failure('CONFLICT', auctions[0]?.bid(499, { as: 'bidder-0', ...longTimeout }) ?? assert.fail());
    const bids = auctions.map((auction, n) => auction.bid(900, { as: names[n] as string, ...longTimeout }));
    const tries = await Promise.allSettled(bids);
    const taken = names.filter((_, n) => tries[n]?.status === 'fulfilled');
    assert.equal(taken.length, 1);
    for (const auction of auctions) {
      const result = await auction.result(longTimeout);
      assert.deepEqual([result.winner?.agent, result.price, result.bids.length], [taken[0], 500, 1]);
    }
  },

  'fencing tokens increase with each sale': async (subject) => {
    let last = 0;
    for (const [n, { coordination }] of (await bidders(subject)).entries()) {
      const auction = await coordination.auction(dutch);
      await auction.bid(500, { as: names[n] as string, ...longTimeout });
      const { token = 0 } = await auction.result(longTimeout);
      assert.ok(token > last);
      last = token;
    }
  },

  'only invited agents can bid, from the nodes they lived on at the opening': async (subject) => {
    const [a, b] = await bidders(subject);
    const auction = await a.coordination.auction({ ...dutch, bidders: ['bidder-1'] });
    assert.deepEqual(auction.terms.bidders, [{ agent: 'bidder-1', node: b.id }]);
    await failure('NOT_PERMITTED', auction.bid(500, { as: 'bidder-0', ...longTimeout }), { reason: 'not-invited' });
    await failure('NOT_FOUND', a.coordination.auction({ ...dutch, bidders: ['nobody'] }));
    const there = await b.coordination.joinAuction(auction.id, longTimeout);
    await there.bid(500, { as: 'bidder-1', ...longTimeout });
  },

  'reusing an id joins the auction if the terms match, and is rejected otherwise': async (subject) => {
    const [a, b] = three(subject).map(({ coordination }) => coordination) as [Auctions, Auctions];
    const named = { ...dutch, id: 'gpu' };
    const [one, other] = await Promise.all([a.auction(named), b.auction(named)]);
    assert.deepEqual(one.terms, other.terms);
    await failure('ALREADY_EXISTS', b.auction({ ...named, stepBy: 1 }), { id: 'gpu' });
    await failure('NOT_FOUND', a.joinAuction('nothing', longTimeout));
    await failure('NOT_FOUND', a.inspectAuction('nothing', longTimeout));
    const open = await b.openAuctions(longTimeout);
    const [{ id, mechanism, phase, named: isNamed } = assert.fail()] = open;
    assert.deepEqual([open.length, id, mechanism, phase, isNamed], [1, 'gpu', 'dutch', 'bidding', false]);
  },

  'invalid terms and bids are rejected without side effects': async ({ nodes: [node] }) => {
    const { coordination } = node;
    const wrong = await failure('INVALID_ARGUMENT', coordination.auction({ ...sealed, bidMs: 0, reserve: 0.5 }));
    assert.deepEqual(wrongFields(wrong), ['bidMs', 'reserve']);
    await failure('INVALID_ARGUMENT', coordination.auction({ ...dutch, reserve: 501 }));
    assert.deepEqual(await coordination.openAuctions(longTimeout), []);
    await node.register('bidder-0');
    const auction = await coordination.auction(dutch);
    for (const amount of [-1, 0.5, Number.NaN, 2 ** 53]) {
      await failure('INVALID_ARGUMENT', auction.bid(amount, { as: 'bidder-0', ...longTimeout }));
    }
  },

  'automatic bidders bid from any node': async (subject) => {
    const nodes = await bidders(subject);
    const stops = nodes.map(({ coordination }, n) =>
      coordination.bidder(names[n] as string, (_, { minimum }) => Math.max(minimum, 100 * (n + 1)), { open: n === 0 }),
    );
    const [{ coordination }] = nodes;
    const auctions = await Promise.all([
      coordination.auction({ ...sealed, bidders: ['bidder-1', 'bidder-2'] }),
      coordination.auction(sealed),
    ]);
    const results = await Promise.all(auctions.map((auction) => auction.result(longTimeout)));
    const seen = results.map(({ winner, price, bids }) => [winner?.agent, price, bids.length]);
    assert.deepEqual(seen, [
      ['bidder-2', 200, 2],
      ['bidder-0', 100, 1],
    ]);
    for (const stop of stops) stop();
  },

  'a watch yields each state until the auction closes': async (subject) => {
    const [a, b] = await bidders(subject);
    const auction = await a.coordination.auction(english);
    const seen: AuctionState[] = [];
    for await (const state of (await b.coordination.joinAuction(auction.id, longTimeout)).watch()) {
      if (seen.length === 0) await auction.bid(250, { as: 'bidder-0', ...longTimeout });
      seen.push(state);
    }
    const last = seen.at(-1);
    assert.deepEqual([seen[0]?.phase, last?.phase, last?.result?.price], ['bidding', 'closed', 250]);
    assert.deepEqual(await a.coordination.inspectAuction(auction.id, longTimeout), last);
  },

  'the certificate is available after closing, and states the result': async (subject) => {
    const [a, b] = await bidders(subject);
    const auction = await a.coordination.auction(dutch);
    await failure('NOT_SETTLED', auction.certificate(longTimeout));
    await auction.bid(500, { as: 'bidder-0', ...longTimeout });
    const result = await auction.result(longTimeout);
    const there = await b.coordination.joinAuction(auction.id, longTimeout);
    const terms = { auction: auction.id, resource: 'gpu', mechanism: 'dutch', reserve: 0 };
    assert.deepEqual(readAuctionCertificate(await there.certificate(longTimeout)), { ...terms, ...result });
  },
});
