import { definePrimitive } from '../primitive.ts';
import { byId, byName, byPrefix, inEveryScope } from '../scoping.ts';
import { OrderedProposals } from './ordered-proposals.ts';
import type { Proposals } from './proposals.ts';
import { ProposalsReducer } from './reducer.ts';

/** Proposals, and agents that vote by themselves. */
export const proposals = definePrimitive<Proposals, OrderedProposals>({
  reducers: () => [new ProposalsReducer()],
  client: ({ store }) => new OrderedProposals(store),
  scopes: { propose: byId, voter: inEveryScope, vote: byName, openProposals: byPrefix, decision: byName },
});
