/** What the one client of ordered commands tries again, and how a wait ends. */
import { describe, expect, test } from 'vitest';
import { CounterReducer } from '../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { CommandClient, type RetryOptions } from '../../../../src/protocols/store/client/client.ts';
import type { Ordering } from '../../../../src/protocols/store/client/ordering.ts';
import { type Fault, type ManualClock, SharedOrder, settle } from '../local-store.ts';

const count = { kind: 'counter.add', name: 'c', amount: 1 };
const value = { kind: 'counter.value', name: 'c' };

async function repeated(faults: readonly Fault[], options: RetryOptions = {}) {
  const order = new SharedOrder([new CounterReducer()]);
  const { client, self } = order.node();
  order.fail(self, ...faults);
  const outcome = client.repeat(count, options).then(
    () => 'answered',
    (error: { code: string }) => error.code,
  );
  await order.clock.advance(60_000);
  order.heal(self);
  return { outcome: await outcome, runs: await client.query(value) };
}

describe('a command that may run twice', () => {
  test('is sent again once the outcome of a try is unknown, also when later ones have certainly not run', async () => {
    expect(await repeated(['after', 'before', 'later'])).toEqual({ outcome: 'answered', runs: { ok: true, value: 2 } });
  });

  test('is not sent again while it has certainly not run, unless the caller is patient', async () => {
    expect(await repeated(['before'])).toMatchObject({ outcome: 'NO_QUORUM' });
    expect(await repeated(['before', 'before'], { retryUnsent: true })).toMatchObject({ outcome: 'answered' });
  });

  test('ends with an unknown outcome when one try may have run, whatever the last one says', async () => {
    const faults = ['later', ...Array<Fault>(100).fill('before')] as const;
    expect(await repeated(faults, { withinMs: 3_000 })).toMatchObject({ outcome: 'UNKNOWN_OUTCOME' });
  });

  test('is not sent any more after its signal', async () => {
    const order = new SharedOrder([new CounterReducer()]);
    const { client, self } = order.node();
    order.fail(self, 'before');
    const stop = new AbortController();
    const outcome = client.repeat(count, { signal: stop.signal, retryUnsent: true });
    await settle();
    stop.abort(new Error('enough'));
    await expect(outcome).rejects.toThrow('enough');
    expect(order.clock.timers).toBe(0);
  });
});

test('tells how long each answered command took, while somebody listens', async () => {
  const { clock, ...store } = new SharedOrder([new CounterReducer()]).node();
  const { ordering } = store;
  let failure: Error | undefined;
  const slow: Ordering = {
    ...ordering,
    submit: async (command) => {
      (clock as ManualClock).sleep(7);
      if (failure !== undefined) throw failure;
      return ordering.submit(command);
    },
  };
  const client = new CommandClient({ ...store, clock, ordering: slow });
  const told: number[] = [];
  await client.submit(count);
  const stop = client.onLatency((ms) => told.push(ms));
  await client.submit(count);
  await client.query(value);
  failure = new Error('no quorum');
  await expect(client.submit(count)).rejects.toThrow('no quorum');
  failure = undefined;
  stop();
  await client.submit(count);
  expect(told).toEqual([7]);
});
