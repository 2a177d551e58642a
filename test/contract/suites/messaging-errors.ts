/** Cases for what a caller learns of the error that a handler threw. */
import assert from 'node:assert/strict';
import { limitedForMs, QuorateError } from '../../../src/base/errors.ts';
import { describeThrown, isNonRetryable, NonRetryableError } from '../../../src/base/thrown.ts';
import { failure } from '../../../src/conformance/suite.ts';
import { majority } from '../../../src/protocols/messaging/answers.ts';
import type { MessagingCases } from './messaging-subject.ts';

function fetchFailed(): Error {
  const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED', port: 443 });
  const error = new TypeError('fetch failed', { cause: new AggregateError([refused], 'no address answers') });
  return Object.assign(error, { code: 'E_FETCH', response: { status: 503, at: new Date(5_000) } });
}

const spent = (): QuorateError => new QuorateError('RATE_LIMITED', 'It is used up.', { retryAfterMs: 7_000 });

export const errorCases: MessagingCases = {
  'the cause of a failed call or stream has the class, fields and causes of what was thrown': async (subject) => {
    const { messaging, register } = subject;
    await register('calls', () => Promise.reject(fetchFailed()));
    await register('streams', async function* () {
      yield 1;
      throw fetchFailed();
    });
    const keyed = (): Promise<unknown> => messaging.call('calls', 0, { idempotencyKey: 'once' });
    const streamed = (): Promise<unknown> => Array.fromAsync(messaging.stream('streams', 0));
    for (const ask of [() => messaging.call('calls', 0), keyed, keyed, streamed]) {
      const { cause } = await failure('HANDLER_FAILED', ask, { name: 'TypeError', code: 'E_FETCH' });
      assert.ok(cause instanceof TypeError && cause.cause instanceof AggregateError);
      assert.deepEqual(describeThrown(cause), describeThrown(fetchFailed()));
    }
  },

  'a huge error keeps its causes and its small fields': async ({ messaging, register }) => {
    await register('fails', () => Promise.reject(Object.assign(fetchFailed(), { request: 'x'.repeat(5_000_000) })));
    const { cause, fields } = describeThrown((await failure('HANDLER_FAILED', messaging.call('fails', 0))).cause);
    const small = describeThrown(fetchFailed());
    assert.deepEqual([cause, fields?.['response']], [small.cause, small.fields?.['response']]);
  },

  'a limit and a NonRetryableError are recognized through calls within calls': async ({ messaging, register }) => {
    class Declined extends NonRetryableError {
      override name = 'Declined';
    }
    await register('inner', (isLimit: boolean) => Promise.reject(isLimit ? spent() : new Declined('no')));
    await register('outer', (isLimit: boolean) => messaging.call('inner', isLimit));
    const limited = await failure('HANDLER_FAILED', messaging.call('outer', true));
    const declined = await failure('HANDLER_FAILED', messaging.call('outer', false));
    assert.deepEqual([limited, declined].map(limitedForMs), [7_000, undefined]);
    assert.deepEqual([limited, declined].map(isNonRetryable), [false, true]);
  },

  'a decision names the wait if limits held back every agent': async ({ messaging, register }) => {
    for (const agent of ['a', 'b']) await register(agent, () => Promise.reject(spent()));
    await register('broken', () => Promise.reject(new Error('no')));
    const held = await failure('UNDECIDED', majority(messaging.callAll(['a', 'b'], 0)));
    const broken = await failure('UNDECIDED', majority(messaging.callAll(['broken'], 0)));
    assert.deepEqual([held, broken].map(limitedForMs), [7_000, undefined]);
  },
};
