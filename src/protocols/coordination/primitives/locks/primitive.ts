import { definePrimitive } from '../primitive.ts';
import { byName, byPrefix, handleByName } from '../scoping.ts';
import type { Grants } from './locks.ts';
import { OrderedLocks } from './ordered-locks.ts';
import { LockReducer } from './reducer.ts';

/** Locks, semaphores and elections. */
export const locks = definePrimitive<Grants, OrderedLocks>({
  reducers: () => [new LockReducer()],
  client: ({ shared }) => shared(OrderedLocks),
  scopes: { lock: byName, semaphore: byName, election: handleByName, inspect: byName, held: byPrefix },
});
