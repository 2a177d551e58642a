import { definePrimitive } from '../primitive.ts';
import { NameClaims } from './name-claims.ts';
import { NamesReducer } from './reducer.ts';

/** Exclusive names. Users reach them through the registry, so they add no method. */
export const names = definePrimitive<object>({
  reducers: () => [new NamesReducer()],
  client: ({ shared }) => shared(NameClaims),
  scopes: {},
});
