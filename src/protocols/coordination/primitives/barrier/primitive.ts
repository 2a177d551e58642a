import { definePrimitive } from '../primitive.ts';
import { byId } from '../scoping.ts';
import type { Barriers } from './barrier.ts';
import { OrderedBarriers } from './ordered-barriers.ts';
import { BarrierReducer } from './reducer.ts';

/** Barriers. The node also reads the counters of their client. */
export const barriers = definePrimitive<Barriers, OrderedBarriers>({
  reducers: ({ verify }) => [new BarrierReducer(verify)],
  client: ({ shared }) => shared(OrderedBarriers),
  scopes: { barrier: byId },
});
