import { merged } from '../../../../base/deprecated.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { definePrimitive } from '../primitive.ts';
import { byId } from '../scoping.ts';
import type { BarrierOptions, Barriers } from './barrier.ts';
import { OrderedBarriers } from './ordered-barriers.ts';
import { BarrierReducer } from './reducer.ts';

/** Barriers. The node also reads the counters of their client. */
export const barriers = definePrimitive<Barriers, OrderedBarriers>({
  reducers: ({ verify }) => [new BarrierReducer(verify)],
  client: ({ shared }) => shared(OrderedBarriers),
  scopes: {
    // The deprecated second argument may hold `scope` too.
    barrier: (route) => async (options: BarrierOptions, how?: OrderingOptions) =>
      byId(route)(how ? merged('barrier', options, how, 'second argument') : options),
  },
});
