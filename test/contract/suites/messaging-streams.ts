/** Streams: items in order, both ways, backpressure, leaving early, failures. */
import assert from 'node:assert/strict';
import type { ErrorCode, QuorateError } from '../../../src/base/errors.ts';
import type { Value } from '../../../src/base/value.ts';
import { failure, numbers } from '../../../src/conformance/suite.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import { aborted, type MessagingCases } from './messaging-subject.ts';

async function* streamOf(items: Iterable<Value>): AsyncGenerator<Value> {
  yield* items;
}

/** Reads a stream that must fail with this code. Returns the items before the failure, and the error. */
async function readToFailure(
  code: ErrorCode,
  stream: AsyncIterable<unknown>,
): Promise<readonly [items: unknown[], error: QuorateError]> {
  const items: unknown[] = [];
  const error = await failure(code, async () => {
    for await (const item of stream) items.push(item);
  });
  return [items, error];
}

export const streamCases: MessagingCases = {
  'a streamed reply yields its items in order': async ({ messaging, register }) => {
    await register('range', async function* (count: number) {
      yield* numbers(count);
    });
    assert.deepEqual(await Array.fromAsync(messaging.stream('range', 500)), numbers(500));
    assert.deepEqual(await Array.fromAsync(messaging.stream('range', 0)), []);
  },

  'a streaming method can be called through a reference': async ({ messaging, register }) => {
    const api = {
      async *words(text: string) {
        yield* text.split(' ');
      },
    };
    await register('splitter', api);
    const words: string[] = await Array.fromAsync(messaging.ref<typeof api>('splitter').words.stream('to be or not'));
    assert.deepEqual(words, ['to', 'be', 'or', 'not']);
  },

  'a plain reply is a stream of one item': async ({ messaging, register }) => {
    await register('plain', (value: number) => value + 1);
    assert.deepEqual(await Array.fromAsync(messaging.stream('plain', 1)), [2]);
  },

  'a plain call to a streaming handler fails with a clear reason': async ({ messaging, register }) => {
    let began = false;
    await register('streams', async function* () {
      began = true;
      yield 1;
    });
    await failure('HANDLER_FAILED', () => messaging.call('streams', 1), { reason: 'streamed-reply' });
    assert.equal(began, false);
  },

  'the caller streams in, the handler streams out': async ({ messaging, register }) => {
    await register('doubler', async function* (_message: unknown, { input }: CallContext) {
      for await (const item of input) yield (item as number) * 2;
    });
    const doubled = messaging.stream<number>('doubler', null, { input: streamOf(numbers(300)) });
    const expected = numbers(300).map((item) => item * 2);
    assert.deepEqual(await Array.fromAsync(doubled), expected);
  },

  "caller and handler cannot mutate each other's items": async ({ messaging, register }) => {
    const items = [{ list: [1] }, { list: [2] }];
    await register('changer', async function* (_message: unknown, { input }: CallContext) {
      for await (const item of input) (item as { list: number[] }).list.push(0);
      yield* items;
    });
    const changed = messaging.stream<{ list: number[] }>('changer', null, { input: streamOf(items) });
    for await (const item of changed) item.list.push(0);
    assert.deepEqual(items, [{ list: [1] }, { list: [2] }]);
  },

  'a handler can consume an input stream and return a single reply': async ({ messaging, register }) => {
    await register('sum', async (_message: unknown, { input }: CallContext) => {
      let sum = 0;
      for await (const item of input) sum += item as number;
      return sum;
    });
    const sum = messaging.stream('sum', null, { input: streamOf(numbers(101)) });
    assert.deepEqual(await Array.fromAsync(sum), [5_050]);
  },

  'a reader that pauses applies backpressure to the producer': async ({ messaging, register }) => {
    let produced = 0;
    await register('firehose', async function* () {
      for (;;) {
        produced += 1;
        yield new Uint8Array(10_000);
      }
    });
    const stream = messaging.stream('firehose', null)[Symbol.asyncIterator]();
    await stream.next();
    // These round trips give the producer time to fill every buffer.
    await register('echo', (value: unknown) => value);
    for (let round = 0; round < 50; round++) await messaging.call('echo', round);
    assert.ok(produced < 200, `${produced} items were made for one that was read`);
    await stream.return?.();
  },

  'leaving the loop closes the handler': async ({ messaging, register }) => {
    const closed = Promise.withResolvers<void>();
    await register('endless', async function* () {
      try {
        for (let index = 0; ; index++) yield index;
      } finally {
        closed.resolve();
      }
    });
    for await (const item of messaging.stream<number>('endless', null)) if (item === 3) break;
    await closed.promise;
  },

  'items before a failure are read, then the failure is thrown': async ({ messaging, register }) => {
    await register('breaks', async function* () {
      yield 1;
      yield 2;
      throw new TypeError('third');
    });
    const [items, { data }] = await readToFailure('HANDLER_FAILED', messaging.stream('breaks', null));
    assert.deepEqual([items, data['name']], [[1, 2], 'TypeError']);
  },

  'a stream to an unknown agent is rejected': async ({ messaging }) => {
    const stream = Array.fromAsync(messaging.stream('nobody', null));
    await failure('REJECTED', stream, { reason: 'no-such-agent' });
  },

  'the deadline applies to each item': async ({ messaging, register }) => {
    const told = Promise.withResolvers<void>();
    await register('stuck', async function* (_message: unknown, { signal }: CallContext) {
      yield 1;
      await aborted(signal);
      told.resolve();
    });
    const stream = messaging.stream('stuck', null, { timeoutMs: 200 });
    const [items, { data }] = await readToFailure('UNKNOWN_OUTCOME', stream);
    assert.deepEqual([items, data['reason']], [[1], 'deadline']);
    await told.promise;
  },

  'without a timeout, each item gets the timeout of the agent': async ({ messaging, register }) => {
    const stuck = async function* () {
      yield 1;
      await new Promise(() => undefined);
    };
    await register('stuck', stuck, { timeoutMs: 200 });
    const [items, { message }] = await readToFailure('UNKNOWN_OUTCOME', messaging.stream('stuck', null));
    assert.match(message, /^No answer from 'stuck' within 200 ms\./);
    assert.deepEqual(items, [1]);
  },

  'cancelling a stream ends it on both sides': async ({ messaging, register }) => {
    const told = Promise.withResolvers<void>();
    await register('ticking', async function* (_message: unknown, { signal }: CallContext) {
      try {
        yield 1;
        await aborted(signal);
      } finally {
        told.resolve();
      }
    });
    const controller = new AbortController();
    const stream = messaging.stream('ticking', null, { signal: controller.signal, timeoutMs: 60_000 });
    const iterator = stream[Symbol.asyncIterator]();
    assert.deepEqual(await iterator.next(), { done: false, value: 1 });
    const next = failure('UNKNOWN_OUTCOME', iterator.next(), { reason: 'cancelled' });
    controller.abort();
    await next;
    await told.promise;
    assert.deepEqual(await iterator.next(), { done: true, value: undefined });
  },

  'an error in the input stream is thrown in the handler, which may catch it': async (subject) => {
    const { messaging, register } = subject;
    await register('reader', async (catches: boolean, { input }: CallContext) => {
      try {
        for await (const _item of input);
      } catch (error) {
        if (catches) return String(error);
        throw error;
      }
      return 'nothing was thrown';
    });
    async function* broken(): AsyncGenerator<Value> {
      yield 1;
      throw new Error('input broke');
    }
    const read = (catches: boolean): Promise<string[]> =>
      Array.fromAsync(messaging.stream<string>('reader', catches, { input: broken() }));
    const [told = ''] = await read(true);
    assert.match(told, /input broke/);
    const error = await failure('HANDLER_FAILED', read(false));
    assert.match(error.message, /input broke/);
  },
};
