/** Cases for validating messages against an agent's schemas. */
import assert from 'node:assert/strict';
import * as v from 'valibot';
import { failure } from '../../../src/conformance/suite.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import type { MessagingCases } from './messaging-subject.ts';

const input = v.object({ question: v.string('must be text'), limit: v.optional(v.number(), 3) });
const issues = [{ path: 'question', message: 'must be text' }];

export const schemaCases: MessagingCases = {
  "a handler receives the schema's output, and never invalid input": async ({ messaging, register }) => {
    const got: unknown[] = [];
    const agent = {
      ask: (message: unknown) => got.push(message),
      async *list(message: unknown) {
        yield got.push(message);
      },
      free: (message: unknown) => message,
    };
    await register('ada', agent, { methods: { ask: { input }, list: { input } } });
    assert.equal(await messaging.call('ada', { question: 'why' }, { method: 'ask' }), 1);
    for await (const count of messaging.stream('ada', { question: 'how' }, { method: 'list' })) assert.equal(count, 2);
    assert.deepEqual(got, [
      { question: 'why', limit: 3 },
      { question: 'how', limit: 3 },
    ]);
    const refused = { agent: 'ada', reason: 'invalid-message', method: 'ask', issues };
    await failure('REJECTED', messaging.call('ada', { question: 5 }, { method: 'ask' }), refused);
    await failure('REJECTED', messaging.cast('ada', { question: 5 }, { method: 'ask' }), refused);
    const items = messaging.stream('ada', { question: 5 }, { method: 'list' })[Symbol.asyncIterator]();
    await failure('REJECTED', items.next(), { reason: 'invalid-message', issues });
    assert.equal(await messaging.call('ada', 5, { method: 'free' }), 5);
    assert.equal(got.length, 2);
  },

  'the schema of a function handler applies to every method without its own': async ({ messaging, register }) => {
    const handler = ({ limit }: v.InferOutput<typeof input>, { method }: CallContext): string => `${method} ${limit}`;
    await register('ada', handler, { input, methods: { count: { input: v.object({ limit: v.number() }) } } });
    assert.equal(await messaging.call('ada', { question: 'why' }), ' 3');
    assert.equal(await messaging.call('ada', { question: 'why' }, { method: 'any' }), 'any 3');
    assert.equal(await messaging.call('ada', { limit: 1 }, { method: 'count' }), 'count 1');
    for (const options of [{}, { method: 'any' }]) {
      await failure('REJECTED', messaging.call('ada', { question: 5 }, options), { reason: 'invalid-message', issues });
    }
  },

  'a schema may be async, and a schema that throws fails the handler': async ({ messaging, register }) => {
    let runs = 0;
    const slow = v.pipeAsync(
      v.string(),
      v.checkAsync(async (text) => {
        if (text === 'broken') throw new Error('no schema today');
        return text !== 'no';
      }, 'not that'),
    );
    await register('slow', () => ++runs, { input: slow, concurrency: 1 });
    const key = { idempotencyKey: 'order-1' };
    const texts = ['yes', 'no', 'broken', 'yes'];
    const outcomes = await Promise.allSettled(texts.map((text) => messaging.call('slow', text)));
    assert.deepEqual(
      outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : outcome.reason.code)),
      [1, 'REJECTED', 'HANDLER_FAILED', 2],
    );
    await failure('REJECTED', messaging.call('slow', 'no', key), { issues: [{ path: '', message: 'not that' }] });
    // The rejected message never ran, so a valid message can reuse its key.
    assert.equal(await messaging.call('slow', 'yes', key), 3);
    assert.equal(await messaging.call('slow', 'yes', key), 3);
  },
};
