import { definePrimitive } from '../primitive.ts';
import { byId, byName, byPrefix, inEveryScope } from '../scoping.ts';
import type { Auctions } from './auctions.ts';
import { OrderedAuctions } from './ordered-auctions.ts';
import { AuctionReducer } from './reducer.ts';

/** Auctions, and agents that bid by themselves. */
export const auctions = definePrimitive<Auctions, OrderedAuctions>({
  reducers: () => [new AuctionReducer()],
  client: ({ store }) => new OrderedAuctions(store),
  scopes: { auction: byId, joinAuction: byName, inspectAuction: byName, openAuctions: byPrefix, bidder: inEveryScope },
});
