import { byId, byName, byPrefix, inEveryScope } from '../../client/scope-rules.ts';
import { definePrimitive } from '../primitive.ts';
import { OrderedProposals } from './ordered-proposals.ts';
import type { Proposals } from './proposals.ts';
import { ProposalsReducer } from './reducer.ts';

/** Proposals, and agents that vote by themselves. */
export const proposals = definePrimitive<Proposals, OrderedProposals>({
  reducers: () => [new ProposalsReducer()],
  client: ({ tools }) => new OrderedProposals(tools),
  scopes: { propose: byId, voter: inEveryScope, vote: byName, openProposals: byPrefix, decision: byName },
});
