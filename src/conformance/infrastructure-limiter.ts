/** Conformance suite for rate limiters. */
import assert from 'node:assert/strict';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { RateLimiter } from '../protocols/infrastructure/limiter/limiter.ts';
import {
  type AgentNode,
  eventually,
  failure,
  generousMs,
  type MeshSubject,
  numbers,
  suite,
  wrongFields,
} from './suite.ts';

/** A node under test. The nodes of one mesh share their limits. */
export interface LimitedNode extends AgentNode {
  readonly infrastructure: Pick<Infrastructure, 'rateLimiter'>;
  call(agent: string, message: string): Promise<unknown>;
}

/** Makes `requests` requests, and returns how many are admitted. */
const count = (limiter: RateLimiter, requests: number, key?: string): number =>
  numbers(requests).filter(() => limiter.tryAcquire({ key }).allowed).length;

/** A rate so low that no token is refilled during a test: one in more than 15 minutes. */
const slowly = 0.001;
const here = { id: 'l', scope: 'node' } as const;

export const limiterConformance = suite<MeshSubject<LimitedNode>>({
  'a burst of 100 admits exactly 100 of 200 requests': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: slowly, burst: 100 });
    assert.equal(count(limiter, 200), 100);
    const { admitted, refused } = limiter.status();
    assert.deepEqual([admitted, refused], [100, 100]);
  },

  'keys are independent': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: slowly, burst: 100 });
    assert.deepEqual([count(limiter, 200, 'a'), count(limiter, 50, 'b'), count(limiter, 200, 'b')], [100, 50, 50]);
    assert.equal(limiter.status().keys, 2);
  },

  'tokens refill over time, and a refusal reports the wait': async ({ nodes: [{ infrastructure }] }) => {
    const slow = infrastructure.rateLimiter({ ...here, id: 's', requestsPerSecond: 0.01, burst: 2 });
    assert.equal(count(slow, 2), 2);
    const refused = slow.tryAcquire();
    assert.ok(!refused.allowed && refused.retryAfterMs > 0 && refused.retryAfterMs <= 100_000);
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: 20, burst: 2 });
    await limiter.acquire({ tokens: 2 });
    await limiter.acquire();
    await limiter.acquire({ tokens: 2 });
  },

  'waiting requests pass in order of arrival': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: 200, burst: 1 });
    const order: number[] = [];
    await Promise.all(numbers(20).map((at) => limiter.acquire().then(() => order.push(at))));
    assert.deepEqual(order, numbers(20));
  },

  'a wait ends on timeout, full queue, abort or disposal': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: 0.1, burst: 1, maxQueue: 1 });
    const patient = { timeoutMs: 60_000 };
    await limiter.acquire();
    const late = await failure('RATE_LIMITED', limiter.acquire({ timeoutMs: 20 }));
    assert.ok((late.data['retryAfterMs'] as number) > 20);
    const abort = new AbortController();
    const waiting = limiter.acquire({ ...patient, signal: abort.signal });
    await failure('RATE_LIMITED', limiter.acquire(patient));
    const reason = new Error('enough');
    abort.abort(reason);
    await assert.rejects(waiting, reason);
    const last = limiter.acquire(patient);
    limiter[Symbol.dispose]();
    await failure('STOPPED', last);
    await failure('STOPPED', () => limiter.tryAcquire());
  },

  'a reservation whose cost is missing counts as its estimate': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: slowly, burst: 100 });
    (await limiter.reserve({ tokens: 60 })).settle(undefined);
    {
      using unreadable = await limiter.reserve({ tokens: 30 });
      await failure('INVALID_ARGUMENT', () => unreadable.settle(Number.NaN));
    }
    assert.equal(count(limiter, 200), 10);
  },

  'a reservation can be settled for less, more or nothing': async ({ nodes: [{ infrastructure }] }) => {
    const limiter = infrastructure.rateLimiter({ ...here, requestsPerSecond: slowly, burst: 100 });
    const cheap = await limiter.reserve({ tokens: 60 });
    cheap.settle(10);
    cheap.settle(60);
    {
      using failed = await limiter.reserve({ tokens: 90 });
      assert.equal(failed.tokens, 90);
    }
    const dear = await limiter.reserve({ tokens: 30 });
    await failure('INVALID_ARGUMENT', () => dear.settle(-1));
    dear.settle(80);
    assert.equal(count(limiter, 200), 10);
    assert.equal(limiter.status().admitted, 100);
    (await limiter.reserve({ key: 'a', tokens: 50 })).settle(120);
    assert.equal(count(limiter, 50, 'a'), 0);
  },

  'a pause on one node applies to all nodes': async ({ nodes }) => {
    const limiters = nodes.map(({ infrastructure }) => infrastructure.rateLimiter({ id: 'l', requestsPerSecond: 100 }));
    const strict = { id: 's', requestsPerSecond: 100, burst: 20, strict: true };
    limiters.push(...nodes.map(({ infrastructure }) => infrastructure.rateLimiter(strict)));
    for (const limiter of [limiters[0], limiters.at(-1)]) {
      limiter?.pause(Number.POSITIVE_INFINITY);
      limiter?.pause(1);
    }
    await eventually('all have heard', () => limiters.every((limiter) => limiter.status().pausedMs > 0));
    for (const limiter of limiters) {
      const refused = limiter.tryAcquire();
      assert.ok(!refused.allowed && refused.retryAfterMs > 300_000);
      const { data } = await failure('RATE_LIMITED', limiter.acquire());
      assert.ok((data['retryAfterMs'] as number) > 300_000);
    }
    await failure('INVALID_ARGUMENT', () => limiters[0]?.pause(Number.NaN));
    limiters[1]?.resume();
    limiters.at(-2)?.resume();
    await eventually('all go on', () => limiters.every((limiter) => limiter.status().pausedMs === 0));
    for (const limiter of limiters) await limiter.acquire();
    limiters[0]?.pause(60_000);
    const ofFirst = limiters.slice(0, nodes.length);
    await eventually('all wait again', () => ofFirst.every((limiter) => limiter.status().pausedMs > 0));
  },

  'a strict total is reserved before it is spent, and is never exceeded': async ({ nodes }) => {
    const options = { id: 'l', total: 100, per: 'month', strict: true } as const;
    const limiters = nodes.map(({ infrastructure }) => infrastructure.rateLimiter(options));
    const requests = limiters.flatMap((limiter) => numbers(12).map(() => limiter.reserve({ tokens: 10, wait: false })));
    const results = await Promise.allSettled(requests);
    const passed = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    assert.equal(passed.length, 10);
    const [cheap, ...others] = passed;
    const [limiter] = limiters as [RateLimiter];
    const waits = limiter.acquire({ tokens: 9, timeoutMs: generousMs });
    cheap?.settle(1);
    await waits;
    for (const one of others) one.settle(10);
    await eventually('all is spent, and a request need not wait to hear it', async () => {
      const began = performance.now();
      const { data } = await failure('RATE_LIMITED', limiter.acquire({ timeoutMs: generousMs / 2 }));
      assert.ok((data['retryAfterMs'] as number) > 0);
      return performance.now() - began < generousMs / 2;
    });
    assert.deepEqual(limiter.status().total, { tokens: 100, per: 'month', spent: 100, reserved: 0 });
    await failure('INVALID_ARGUMENT', () => limiter.tryAcquire());
    await failure('INVALID_ARGUMENT', limiter.acquire({ tokens: 101 }));
  },

  'a non-strict total is exceeded by at most 5%': async ({ nodes }) => {
    const limiters = nodes.map(({ infrastructure }) =>
      infrastructure.rateLimiter({ id: 'l', total: 200, per: 'month' }),
    );
    let passed = 0;
    await eventually('it is used up', async () => {
      for (const limiter of limiters) {
        if (limiter.tryAcquire().allowed) passed += 1;
        const [result] = await Promise.allSettled([limiter.acquire({ wait: false })]);
        if (result.status === 'fulfilled') passed += 1;
      }
      return limiters.every((limiter) => (limiter.status().total?.spent ?? 0) >= 200);
    });
    assert.ok(passed >= 200 && passed <= 210, `${passed} passed`);
  },

  'the periods of a total follow its time zone': async ({ nodes }) => {
    // Kathmandu is always 5 h 45 min ahead of UTC.
    const [timeZone, offsetMs] = ['Asia/Kathmandu', 345 * 60_000];
    const local = new Date(Date.now() + offsetMs);
    const endsAt = Date.UTC(local.getUTCFullYear(), local.getUTCMonth() + 1) - offsetMs;
    for (const strict of [true, false]) {
      const options = { id: `strict ${strict}`, total: 100, per: 'month', timeZone, strict } as const;
      const limiters = nodes.map(({ infrastructure }) => infrastructure.rateLimiter(options));
      await limiters[0]?.acquire({ tokens: 100, timeoutMs: generousMs });
      for (const limiter of limiters) {
        await eventually('it is used up until the month ends there', async () => {
          const { data } = await failure('RATE_LIMITED', limiter.acquire({ tokens: 50, wait: false }));
          return Math.abs(Date.now() + (data['retryAfterMs'] as number) - endsAt) < generousMs;
        });
        assert.equal(limiter.status().total?.timeZone, timeZone);
      }
    }
    for (const wrong of [
      { total: 1, timeZone: 'Mars/Olympus' },
      { requestsPerSecond: 1, timeZone },
    ]) {
      const error = await failure('INVALID_ARGUMENT', () => nodes[0].infrastructure.rateLimiter({ id: 'l', ...wrong }));
      assert.deepEqual(wrongFields(error), ['timeZone']);
    }
  },

  'calls to an agent count against its total': async ({ nodes: [node] }) => {
    await node.register('limited', async () => 'done');
    node.infrastructure.rateLimiter({ id: 'l', total: 2, per: 'month', strict: true, agent: 'limited' });
    for (const _ of numbers(2)) assert.equal(await node.call('limited', ''), 'done');
    await failure('REJECTED', node.call('limited', ''), { reason: 'rate-limited', limit: 'l' });
  },

  'equal options return the same limiter, and others are rejected': async ({ nodes: [{ infrastructure }] }) => {
    const options = { id: 'l', requestsPerSecond: 10 };
    const limiter = infrastructure.rateLimiter(options);
    assert.equal(infrastructure.rateLimiter({ ...options }), limiter);
    await failure('ALREADY_EXISTS', () => infrastructure.rateLimiter({ ...options, requestsPerSecond: 11 }));
    const wrong = { id: '', requestsPerSecond: -1, burst: 0, maxKeys: 1.5 };
    const error = await failure('INVALID_ARGUMENT', () => infrastructure.rateLimiter(wrong));
    assert.deepEqual(wrongFields(error), ['burst', 'id', 'maxKeys', 'requestsPerSecond']);
    await failure('INVALID_ARGUMENT', () => limiter.tryAcquire({ tokens: 2 }));
    await failure('INVALID_ARGUMENT', () => limiter.tryAcquire({ tokens: Number.NaN }));
  },

  'a limit applies only to calls to its agent': async ({ nodes: [node] }) => {
    for (const agent of ['limited', 'free']) await node.register(agent, async () => 'done');
    node.infrastructure.rateLimiter({ ...here, requestsPerSecond: slowly, burst: 2, agent: 'limited' });
    for (const agent of ['limited', 'limited', 'free', 'free', 'free'])
      assert.equal(await node.call(agent, ''), 'done');
    const { data } = await failure('REJECTED', node.call('limited', ''), { reason: 'rate-limited' });
    assert.ok((data['retryAfterMs'] as number) > 0);
    assert.equal(await node.call('free', ''), 'done');
  },

  "with whenExceeded 'wait', calls wait for their turn": async ({ nodes: [node] }) => {
    await node.register('limited', async () => 'done');
    const options = { ...here, requestsPerSecond: 100, burst: 1, whenExceeded: 'wait' } as const;
    const limiter = node.infrastructure.rateLimiter({ ...options, agent: { id: 'limited' } });
    const answers = await Promise.all(numbers(10).map(() => node.call('limited', '')));
    assert.deepEqual(answers, Array(10).fill('done'));
    assert.equal(limiter.status().admitted, 10);
  },

  'a strict limit is never exceeded by all nodes together': async ({ nodes }) => {
    const options = { id: 'l', requestsPerSecond: slowly, burst: 10, strict: true } as const;
    const limiters = nodes.map(({ infrastructure }) => infrastructure.rateLimiter(options));
    const requests = limiters.flatMap((limiter) => numbers(10).map(() => limiter.acquire({ timeoutMs: 1_000 })));
    const results = await Promise.allSettled(requests);
    const passed = results.filter(({ status }) => status === 'fulfilled').length;
    assert.ok(passed <= 10, `${passed} passed`);
    const [limiter] = limiters as [RateLimiter];
    // A quota that arrives too late is lost, so any single request may fail. At least one must succeed.
    let served = false;
    for (let key = 0; !served && key < 100; key++) {
      const [first] = await Promise.allSettled([limiter.acquire({ key: `${key}`, timeoutMs: 1_000 })]);
      served = first.status === 'fulfilled';
    }
    assert.ok(served, 'nothing passed');
    const refused = await failure('RATE_LIMITED', limiter.acquire({ timeoutMs: 100 }));
    assert.ok((refused.data['retryAfterMs'] as number) > 0);
  },

  'the shares of all nodes add up to the rate': async ({ nodes }) => {
    const limiters = nodes.map(({ infrastructure }) => infrastructure.rateLimiter({ id: 'l', requestsPerSecond: 100 }));
    const sum = (): number => limiters.reduce((total, limiter) => total + limiter.status().share, 0);
    await eventually('the whole rate is given out', () => sum() >= 98);
    assert.ok(sum() <= 100.001, `${sum()} were given out`);
  },

  'unused shares are lent to the node that needs them': async ({ nodes }) => {
    const [limiter] = nodes.map(({ infrastructure }) =>
      infrastructure.rateLimiter({ id: 'l', requestsPerSecond: 100 }),
    );
    await eventually('one that asks for more than its part gets it', () => {
      for (const _ of numbers(3)) limiter?.tryAcquire();
      return (limiter?.status().share ?? 0) > 60;
    });
  },
});
