import { definePrimitive } from '../primitive.ts';
import { handleByName } from '../scoping.ts';
import type { Atoms } from './atoms.ts';
import { MapReducer } from './map-reducer.ts';
import { CounterReducer, SequenceReducer } from './number-reducers.ts';
import { atomsOver } from './ordered-atoms.ts';

/** Sequences, counters and maps. */
export const atoms = definePrimitive<Atoms>({
  reducers: () => [new SequenceReducer(), new CounterReducer(), new MapReducer()],
  client: ({ store }) => atomsOver(store),
  scopes: { sequence: handleByName, counter: handleByName, map: handleByName },
});
