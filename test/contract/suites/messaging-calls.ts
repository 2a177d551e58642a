/**
 * Cases for calls and casts: replies, errors, the three outcomes, deadlines, cancellation, mailboxes and idempotency.
 */
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { failure, numbers } from '../../../src/conformance/suite.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import { aborted, type MessagingCases } from './messaging-subject.ts';

const hour = 3_600_000;
const anHour = { timeoutMs: hour };

/**
 * Returns a handler that runs until its signal aborts. `began` resolves when it starts, and `ended` resolves with the
 * abort reason.
 */
function untilAborted() {
  const began = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<unknown>();
  const handler = async (_message: unknown, { signal }: CallContext): Promise<string> => {
    began.resolve();
    await aborted(signal);
    ended.resolve(signal.reason);
    return 'aborted';
  };
  return { handler, began: began.promise, ended: ended.promise };
}

export const callCases: MessagingCases = {
  'a call returns the reply of a sync or async handler': async ({ messaging, register }) => {
    await register('sync', (text: string) => text.length);
    await register('async', async (text: string) => text.toUpperCase());
    assert.equal(await messaging.call('sync', 'four'), 4);
    assert.equal(await messaging.call('async', 'four'), 'FOUR');
  },

  'only the public methods of a class instance can be called': async ({ messaging, register }) => {
    class Agent extends EventEmitter {
      secret(): string {
        return 'inherited';
      }
    }
    class Account extends Agent {
      #balance = 10;
      readonly fetch = (): string => 'a field';
      get audit(): () => string {
        throw new Error('nobody asks a getter');
      }
      deposit(amount: number): number {
        this.#balance += amount;
        return this.#balance;
      }
      _close(): void {}
      override toString(): string {
        return 'an account';
      }
    }
    await register('account', new Account());
    const account = messaging.ref<Account>('account');
    assert.equal(await account.deposit(5), 15);
    assert.equal(await account.deposit(5), 20);
    assert.equal(await account.secret(), 'inherited');
    const hidden = [
      'constructor',
      'toString',
      'valueOf',
      '__proto__',
      '_close',
      '#balance',
      'fetch',
      'audit',
      'emit',
      '',
    ];
    for (const method of hidden) {
      await failure('REJECTED', () => messaging.call('account', 1, { method }), { reason: 'no-such-method', method });
    }
  },

  'every structured value arrives as it was sent': async ({ messaging, register }) => {
    await register('echo', (value: unknown) => value);
    const value = {
      nothing: null,
      missing: undefined,
      yes: true,
      numbers: [0, -1, 1.5, -0.1, 2 ** 40, -(2 ** 40), Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY],
      big: [0n, -1n, 2n ** 80n, -(2n ** 80n)],
      text: ['', 'plain', 'ünïcödé 🙂', 'x'.repeat(1_000)],
      bytes: Uint8Array.of(0, 1, 255),
      date: new Date(1_700_000_000_123),
      map: new Map<unknown, unknown>([['key', 1]]).set(2, { nested: [] }),
    };
    const reply = await messaging.call<typeof value>('echo', value);
    assert.deepEqual({ ...reply, bytes: [...reply.bytes] }, { ...value, bytes: [...value.bytes] });
  },

  "caller and handler cannot mutate each other's values": async ({ messaging, register }) => {
    const kept = { list: [1], map: new Map([['a', [1]]]), bytes: Uint8Array.of(1), date: new Date(1) };
    const spoil = (value: typeof kept): void => {
      value.list.push(2);
      value.map.get('a')?.push(2);
      value.map.set('b', []);
      value.bytes[0] = 2;
      value.date.setTime(2);
      Object.assign(value, { more: true });
    };
    const intact = structuredClone(kept);
    await register('keeper', { show: () => kept, take: spoil, later: async (message: typeof kept) => message });
    spoil(await messaging.call<typeof kept>('keeper', null, { method: 'show' }));
    assert.deepEqual(kept, intact);
    const sent = structuredClone(kept);
    await messaging.call('keeper', sent, { method: 'take' });
    await messaging.cast('keeper', sent, { method: 'take' });
    assert.deepEqual(sent, intact);
    const reply = messaging.call<typeof kept>('keeper', sent, { method: 'later' });
    spoil(sent);
    assert.deepEqual({ ...(await reply), bytes: [1] }, { ...intact, bytes: [1] });
  },

  'unsupported values are rejected, on whichever node the agent is': async ({ messaging, register }) => {
    await register('echo', () => new Set([1]));
    let deep: unknown = 1;
    for (let level = 0; level < 70; level++) deep = [deep];
    for (const message of [Symbol('x'), { f: () => 1 }, [new Set()], new Map([[1, new WeakMap()]]), deep]) {
      await failure('UNSUPPORTED_VALUE', () => messaging.call('echo', message));
      await failure('UNSUPPORTED_VALUE', () => messaging.cast('echo', message));
    }
    await failure('HANDLER_FAILED', () => messaging.call('echo', 1), { code: 'UNSUPPORTED_VALUE' });
  },

  'large messages arrive intact, and do not block small calls': async ({ messaging, register }) => {
    await register('echo', (value: unknown) => value);
    const large = new Uint8Array(2_000_000).fill(7);
    const [echoed, small] = await Promise.all([
      messaging.call<Uint8Array>('echo', large, { timeoutMs: 30_000 }),
      messaging.call('echo', 'small'),
    ]);
    assert.equal(Buffer.compare(echoed, large), 0);
    assert.equal(small, 'small');
  },

  'calls are dispatched by method, and an unknown method is rejected': async ({ messaging, register }) => {
    await register('counter', { add: ([a = 0, b = 0]: number[]) => a + b, negate: (a: number) => -a });
    assert.equal(await messaging.call('counter', [1, 2], { method: 'add' }), 3);
    assert.equal(await messaging.call('counter', 5, { method: 'negate' }), -5);
    for (const method of ['divide', 'constructor', 'toString', '__proto__', 'hasOwnProperty']) {
      await failure('REJECTED', () => messaging.call('counter', 5, { method }), { reason: 'no-such-method' });
    }
  },

  'a reference calls the methods of its agent': async ({ messaging, register }) => {
    const api = { length: (text: string) => text.length, echo: async (value: number) => value };
    await register('typed', api);
    const ref = messaging.ref<typeof api>('typed');
    const length: number = await ref.length('three');
    assert.equal(length, 5);
    assert.equal(await ref.echo(9), 9);
    assert.equal(await Promise.resolve(ref), ref);
  },

  'the handler receives the caller and the call options': async ({ messaging, register, callerNode }) => {
    await register('context', (_message: unknown, context: CallContext) => {
      const { agent, method, callerNode: node, callerAgent, idempotencyKey, trace: parent, signal } = context;
      const terms = { agent, method, callerNode: node, callerAgent, idempotencyKey, trace: parent };
      return { ...terms, remaining: context.remainingMs(), aborted: signal.aborted };
    });
    const trace = { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' };
    const options = { method: 'm', from: 'planner', idempotencyKey: 'k', trace, ...anHour };
    const { remaining, ...rest } = await messaging.call<{ readonly remaining: number }>('context', null, options);
    const terms = { agent: 'context', method: 'm', callerNode, callerAgent: 'planner', idempotencyKey: 'k', trace };
    assert.deepEqual(rest, { ...terms, aborted: false });
    assert.ok(remaining > 0 && remaining <= hour);
  },

  "a handler's error reaches the caller with name and message, but no stack": async (subject) => {
    const { messaging, register } = subject;
    await register('fails', {
      throws: () => {
        throw new RangeError('out of range');
      },
      rejects: async () => {
        throw Object.assign(new Error('disk full'), { code: 'ENOSPC' });
      },
      odd: () => Promise.reject('just text'),
    });
    const fails = (method: string, data: object) =>
      failure('HANDLER_FAILED', () => messaging.call('fails', 0, { method }), { ...data });
    const thrown = await fails('throws', { name: 'RangeError', message: 'out of range' });
    assert.match(thrown.message, /fails\.throws.*out of range/);
    await fails('rejects', { code: 'ENOSPC' });
    const odd = await fails('odd', { message: 'just text' });
    assert.equal(JSON.stringify(odd.data).includes('at '), false);
  },

  'a call to an unknown agent is rejected, or finds no match': async ({ messaging }) => {
    await failure('REJECTED', () => messaging.call('nobody', 1), { reason: 'no-such-agent' });
    await failure('NO_MATCH', () => messaging.call({ capabilities: 'no-such-capability' }, 1));
    await failure('REJECTED', () => messaging.cast('nobody', 1));
  },

  'criteria choose an agent that meets them': async ({ messaging, register }) => {
    await register('adder', ([a = 0, b = 0]: number[]) => a + b, { capabilities: ['add'] });
    await register('other', () => 'wrong', { capabilities: ['multiply'] });
    assert.equal(await messaging.call({ capabilities: 'add' }, [2, 3]), 5);
  },

  'invalid options are rejected before anything is sent': async ({ messaging, register }) => {
    let calls = 0;
    await register('counted', () => ++calls);
    const options = { timeoutMs: Number.POSITIVE_INFINITY, retries: -1 };
    const wrong = await failure('INVALID_ARGUMENT', () => messaging.call('counted', 1, options));
    assert.match(wrong.message, /timeoutMs.*retries/);
    await failure('INVALID_ARGUMENT', () => messaging.call('', 1));
    await failure('INVALID_ARGUMENT', () => messaging.call('counted', 1, 5_000 as never));
    const misspelt = { timeoutMS: 5_000 } as never;
    for (const send of [messaging.call('counted', 1, misspelt), messaging.cast('counted', 1, misspelt)]) {
      const unknown = await failure('INVALID_ARGUMENT', send);
      assert.match(unknown.message, /Did you mean 'timeoutMs'\?/);
    }
    assert.equal(calls, 0);
  },

  'a deadline ends the call with an unknown outcome, and aborts the handler': async ({ messaging, register }) => {
    const { handler, ended } = untilAborted();
    await register('slow', handler);
    const late = messaging.call('slow', 1, { timeoutMs: 50 });
    await failure('UNKNOWN_OUTCOME', late, { reason: 'deadline' });
    assert.ok((await ended) instanceof Error);
  },

  'a call without a timeout uses the timeout of the agent': async ({ messaging, register }) => {
    const cast = Promise.withResolvers<number>();
    const methods = {
      left: (_message: unknown, context: CallContext) => context.remainingMs(),
      take: (_message: unknown, context: CallContext) => cast.resolve(context.remainingMs()),
    };
    await register('thorough', methods, { capabilities: ['research'], timeoutMs: hour });
    const left = { method: 'left' };
    await messaging.cast('thorough', null, { method: 'take' });
    const stated = [
      await messaging.call<number>('thorough', null, left),
      await messaging.call<number>({ capabilities: 'research' }, null, left),
      await cast.promise,
    ];
    for (const ms of stated) assert.ok(ms > hour / 2 && ms <= hour, `${ms} ms are not what it states`);
    const named = await messaging.call<number>('thorough', null, { ...left, timeoutMs: 30_000 });
    assert.ok(named <= 30_000, `${named} ms are more than the caller names`);

    await register('hurried', () => new Promise(() => undefined), { timeoutMs: 50 });
    const late = await failure('UNKNOWN_OUTCOME', () => messaging.call('hurried', null), { afterMs: 50 });
    assert.match(late.message, /^No answer from 'hurried' within 50 ms\. Raise timeoutMs/);
  },

  'a handler that ignores its deadline does not block the caller': async ({ messaging, register }) => {
    const release = Promise.withResolvers<void>();
    await register('deaf', () => release.promise);
    await failure('UNKNOWN_OUTCOME', () => messaging.call('deaf', 1, { timeoutMs: 20 }));
    release.resolve();
  },

  'cancelling a call aborts the handler': async ({ messaging, register }) => {
    const { handler, began, ended } = untilAborted();
    await register('long', handler);
    const controller = new AbortController();
    const options = { signal: controller.signal, ...anHour };
    const cancelled = { reason: 'cancelled' };
    const failed = failure('UNKNOWN_OUTCOME', messaging.call('long', 1, options), cancelled);
    await began;
    controller.abort();
    await failed;
    await ended;
    await failure('NOT_DELIVERED', () => messaging.call('long', 1, options), cancelled);
  },

  'nested calls inherit deadline and cancellation, and name the caller': async ({ messaging, register }) => {
    const innerAborted = Promise.withResolvers<void>();
    await register('inner', async (message: unknown, context: CallContext) => {
      const seen = { from: context.callerAgent, remaining: context.remainingMs() };
      if (message !== 'wait') return seen;
      await aborted(context.signal);
      innerAborted.resolve();
      return seen;
    });
    await register('outer', (message: unknown, { mesh }: CallContext) => mesh.call('inner', message, anHour));
    const seen = await messaging.call<{ from: string; remaining: number }>('outer', 'now', { timeoutMs: 10_000 });
    assert.equal(seen.from, 'outer');
    assert.ok(seen.remaining <= 10_000, `${seen.remaining} ms are more than the caller had`);
    const controller = new AbortController();
    const call = messaging.call('outer', 'wait', { signal: controller.signal, ...anHour });
    const failed = failure('UNKNOWN_OUTCOME', call);
    // Make sure that the inner handler has started, or there is nothing to cancel. Calls are handled in order.
    await messaging.call('inner', 'now');
    controller.abort();
    await failed;
    await innerAborted.promise;
  },

  'an agent enforces its concurrency and mailbox size, and rejects the excess': async (subject) => {
    const { messaging, register } = subject;
    const release = Promise.withResolvers<void>();
    let running = 0;
    let most = 0;
    const handler = async (value: number): Promise<number> => {
      running += 1;
      most = Math.max(most, running);
      await release.promise;
      running -= 1;
      return value;
    };
    await register('bounded', handler, { concurrency: 2, mailboxSize: 3 });
    const calls = numbers(8).map((index) => messaging.call('bounded', index, anHour));
    const answers = Promise.all(calls.slice(0, 5));
    await Promise.all(calls.slice(5).map((call) => failure('REJECTED', call, { reason: 'mailbox-full' })));
    release.resolve();
    assert.deepEqual(await answers, numbers(5));
    assert.equal(most, 2);
  },

  'with concurrency 1, messages run in order of arrival': async ({ messaging, register }) => {
    const order: number[] = [];
    const handler = async (value: number): Promise<void> => {
      await Promise.resolve();
      order.push(value);
    };
    await register('actor', handler, { concurrency: 1 });
    await Promise.all(numbers(20).map((index) => messaging.call('actor', index)));
    assert.deepEqual(order, numbers(20));
  },

  'an idempotency key runs the handler once, for concurrent and later repeats': async (subject) => {
    const { messaging, register } = subject;
    let runs = 0;
    const release = Promise.withResolvers<void>();
    await register('once', async () => {
      runs += 1;
      await release.promise;
      return runs;
    });
    const options = { idempotencyKey: 'order-17', ...anHour };
    const together = [messaging.call('once', 1, options), messaging.call('once', 1, options)];
    release.resolve();
    assert.deepEqual(await Promise.all(together), [1, 1]);
    assert.equal(await messaging.call('once', 1, options), 1);
    assert.equal(await messaging.call('once', 1, { ...options, idempotencyKey: 'order-18' }), 2);
    assert.equal(await messaging.call('once', 1), 3);
  },

  'a repeat gets the original reply, even if the handler mutated it since': async ({ messaging, register }) => {
    const log: number[] = [];
    await register('log', (entry: number) => {
      log.push(entry);
      return log;
    });
    const options = { idempotencyKey: 'entry-1' };
    assert.deepEqual(await messaging.call('log', 1, options), [1]);
    assert.deepEqual(await messaging.call('log', 2), [1, 2]);
    assert.deepEqual(await messaging.call('log', 1, options), [1]);
  },

  'unregistering aborts running calls and rejects queued ones': async ({ messaging, register }) => {
    const { handler, began } = untilAborted();
    const unregister = await register('leaving', handler, { concurrency: 1 });
    const running = messaging.call('leaving', 1, anHour);
    await began;
    const waiting = failure('REJECTED', messaging.call('leaving', 2, anHour));
    await messaging.cast('leaving', 3);
    await unregister();
    assert.equal(await running, 'aborted');
    const reason = String((await waiting).data['reason']);
    assert.ok(['agent-gone', 'no-such-agent'].includes(reason), reason);
  },

  'a cast resolves without waiting for the handler': async ({ messaging, register }) => {
    const release = Promise.withResolvers<void>();
    const received = Promise.withResolvers<unknown>();
    await register('sink', async (message: unknown) => {
      received.resolve(message);
      await release.promise;
    });
    await messaging.cast('sink', { fire: 'and forget' });
    assert.deepEqual(await received.promise, { fire: 'and forget' });
    release.resolve();
  },

  'a cast can be cancelled while its handler runs': async ({ messaging, register }) => {
    const { handler, began, ended } = untilAborted();
    await register('job', handler);
    const controller = new AbortController();
    await messaging.cast('job', 1, { signal: controller.signal });
    await began;
    controller.abort();
    await ended;
  },
};
