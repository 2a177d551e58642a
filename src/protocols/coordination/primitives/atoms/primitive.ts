import { handleByName } from '../../client/scope-rules.ts';
import { definePrimitive } from '../primitive.ts';
import type { Atoms } from './atoms.ts';
import { MapReducer } from './map-reducer.ts';
import { CounterReducer, SequenceReducer } from './number-reducers.ts';
import { atomsOver } from './ordered-atoms.ts';

/** Sequences, counters and maps. */
export const atoms = definePrimitive<Atoms>({
  reducers: () => [new SequenceReducer(), new CounterReducer(), new MapReducer()],
  client: ({ tools }) => atomsOver(tools),
  scopes: { sequence: handleByName, counter: handleByName, map: handleByName },
});
