import { definePrimitive } from '../primitive.ts';
import { OrderedQuotas } from './quotas.ts';
import { QuotasReducer } from './reducer.ts';
import { TotalsReducer } from './totals-reducer.ts';

/** Quotas and totals. Users reach them through rate limiters, so they add no method. */
export const quotas = definePrimitive<object>({
  reducers: () => [new QuotasReducer(), new TotalsReducer()],
  client: ({ shared }) => shared(OrderedQuotas),
  scopes: {},
});
