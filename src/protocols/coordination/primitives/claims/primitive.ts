import { OrderedLocks } from '../locks/ordered-locks.ts';
import { definePrimitive } from '../primitive.ts';
import { meshWide } from '../scoping.ts';
import type { Claims } from './claims.ts';
import { claimsOver } from './ordered-claims.ts';

/** Claims on paths. They are locks, so the reducer and the client of locks keep them. */
export const claims = definePrimitive<Claims>({
  reducers: () => [],
  client: ({ store, shared }) => claimsOver(store, shared(OrderedLocks)),
  scopes: { claim: meshWide, claims: meshWide },
});
