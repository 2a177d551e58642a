import { OrderedGrants } from '../grants/ordered-grants.ts';
import { definePrimitive } from '../primitive.ts';
import { meshWide } from '../scope-rules.ts';
import type { Claims } from './claims.ts';
import { claimsOver } from './ordered-claims.ts';

/** Claims on paths. They are grants, so the reducer and the client of grants keep them. */
export const claims = definePrimitive<Claims>({
  reducers: () => [],
  client: ({ store, shared }) => claimsOver(store, shared(OrderedGrants)),
  scopes: { claim: meshWide, claims: meshWide },
});
