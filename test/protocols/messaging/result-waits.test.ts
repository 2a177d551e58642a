import { expect, it } from 'vitest';
import { crowd, ResultWaits } from '../../../src/protocols/messaging/durable-calls.ts';

it('begins one wait of each lane at a time in a crowd, however the one before has ended', async () => {
  const waits = new ResultWaits();
  const begun: PromiseWithResolvers<unknown>[] = [];
  const wait = (lane: string) =>
    waits.inTurn(lane, new AbortController().signal, () => {
      const result = Promise.withResolvers();
      begun.push(result);
      return result.promise;
    });
  for (let n = 0; n < crowd; n++) void wait('a');
  expect(begun.splice(0)).toHaveLength(crowd);
  const results = Promise.allSettled([wait('b'), wait('b'), wait('b')]);
  for (const end of ['reject', 'resolve', 'resolve'] as const) {
    expect(begun).toHaveLength(1);
    begun.pop()?.[end](end);
    await new Promise(setImmediate);
  }
  expect(await results).toMatchObject([{ reason: 'reject' }, { value: 'resolve' }, { value: 'resolve' }]);
});
