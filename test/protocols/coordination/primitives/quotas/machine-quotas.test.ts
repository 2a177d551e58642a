import { expect, test } from 'vitest';
import { OrderedQuotas } from '../../../../../src/protocols/coordination/primitives/quotas/quotas.ts';
import { QuotasReducer } from '../../../../../src/protocols/coordination/primitives/quotas/reducer.ts';
import { SharedOrder } from '../../../store/local-store.ts';

const request = { limit: 'l', rate: 100, capacity: 10, number: 1, wants: [8], extra: 0, open: [], unused: [] };

test('two nodes take from one bucket', async () => {
  const order = new SharedOrder([new QuotasReducer()]);
  const [one, two] = [new OrderedQuotas(order.node()), new OrderedQuotas(order.node())];
  const level = 2;
  expect(await one.draw(request)).toEqual({ granted: 8, retryAfterMs: 0, level });
  expect(await two.draw(request)).toEqual({ granted: 0, retryAfterMs: 50, level });
  await order.clock.advance(1_000);
  expect(await two.draw({ ...request, number: 2 })).toEqual({ granted: 8, retryAfterMs: 0, level });
});

test('a limit in use otherwise is a conflict, and a lost quorum is said', async () => {
  const order = new SharedOrder([new QuotasReducer()]);
  const store = order.node();
  const quotas = new OrderedQuotas(store);
  await quotas.draw(request);
  await expect(quotas.draw({ ...request, rate: 5 })).rejects.toMatchObject({
    code: 'CONFLICT',
    data: { rate: 100, capacity: 10 },
  });
  order.fail(store.self, 'before');
  await expect(quotas.draw(request)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});
