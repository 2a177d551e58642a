import { definePrimitive } from '../primitive.ts';
import { byName, byPrefix, handleByName } from '../scope-rules.ts';
import type { Grants } from './grants.ts';
import { OrderedGrants } from './ordered-grants.ts';
import { GrantReducer } from './reducer.ts';

/** Locks, semaphores and elections. */
export const grants = definePrimitive<Grants, OrderedGrants>({
  reducers: () => [new GrantReducer()],
  client: ({ shared }) => shared(OrderedGrants),
  scopes: { lock: byName, semaphore: byName, election: handleByName, inspect: byName, held: byPrefix },
});
