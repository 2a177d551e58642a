/** Cases for sending one message to many agents: answers, their order, and concurrency limits. */
import assert from 'node:assert/strict';
import { failure, numbers } from '../../../src/conformance/suite.ts';
import type { Answer, CallContext } from '../../../src/protocols/messaging/messaging.ts';
import { aborted, type MessagingCases, type MessagingSubject } from './messaging-subject.ts';

const matching = { capabilities: 'many' };
const anHour = { timeoutMs: 3_600_000 };

/** Registers the agents `agent-0`, `agent-1` and so on, which all meet `matching`. */
async function registerMany(
  { register }: MessagingSubject,
  count: number,
  handler: (message: never, context: CallContext) => unknown,
): Promise<string[]> {
  const ids = numbers(count).map((index) => `agent-${index}`);
  for (const id of ids) await register(id, handler, { capabilities: ['many'] });
  return ids;
}

const outcomeOf = (answer: Answer): unknown => [answer.agent, answer.ok ? answer.value : answer.error.code];

export const manyCases: MessagingCases = {
  'callAll yields the answer of each matching agent as it arrives': async ({ messaging, register }) => {
    const second = Promise.withResolvers<void>();
    const third = Promise.withResolvers<void>();
    await register('a', () => third.promise.then(() => 'slow'), { capabilities: ['many'] });
    await register('b', () => second.promise.then(() => Promise.reject(new Error('no'))), { capabilities: ['many'] });
    await register('c', (text: string) => text, { capabilities: ['many'] });
    await register('other', () => 'wrong', { capabilities: ['other'] });
    const answers = messaging.callAll(matching, 'quick', anHour);
    assert.deepEqual(answers.agents, ['a', 'b', 'c']);
    const outcomes: unknown[] = [];
    for await (const answer of answers) {
      outcomes.push(outcomeOf(answer));
      (outcomes.length === 1 ? second : third).resolve();
    }
    assert.deepEqual(outcomes, [
      ['c', 'quick'],
      ['b', 'HANDLER_FAILED'],
      ['a', 'slow'],
    ]);
  },

  'callAll calls each listed agent once, and an unknown agent fails': async ({ messaging, register }) => {
    let runs = 0;
    await register('here', () => ++runs);
    const outcomes = await Array.fromAsync(messaging.callAll(['here', 'nobody', 'here'], null), outcomeOf);
    assert.deepEqual(
      new Map(outcomes as [string, unknown][]),
      new Map<string, unknown>([
        ['here', 1],
        ['nobody', 'REJECTED'],
      ]),
    );
    assert.equal(outcomes.length, 2);
    assert.deepEqual(await Array.fromAsync(messaging.callAll([], null)), []);
    assert.deepEqual(await Array.fromAsync(messaging.callAll({ capabilities: 'no-such-capability' }, null)), []);
    assert.equal(runs, 1);
  },

  'callAll respects its concurrency, and pauses while answers are unread': async (subject) => {
    const { messaging, register } = subject;
    let asked = 0;
    let running = 0;
    let most = 0;
    const agents = await registerMany(subject, 12, async () => {
      asked += 1;
      running += 1;
      most = Math.max(most, running);
      await Promise.resolve();
      running -= 1;
    });
    const answers = messaging.callAll(matching, null, { concurrency: 3 })[Symbol.asyncIterator]();
    await answers.next();
    // These round trips give `callAll` time to call every agent that it is allowed to.
    await register('echo', (value: unknown) => value);
    for (let round = 0; round < 50; round++) await messaging.call('echo', round);
    assert.ok(asked <= 3, `${asked} agents were asked for one answer that was read`);
    let read = 1;
    while ((await answers.next()).done !== true) read += 1;
    assert.deepEqual([read, asked], [agents.length, agents.length]);
    assert.ok(most <= 3, `${most} ran at a time`);
  },

  'leaving the loop cancels the remaining calls, even during a read': async ({ messaging, register }) => {
    let began = Promise.withResolvers<void>();
    let cancelled = Promise.withResolvers<void>();
    await register('slow', async (_message: unknown, { signal }: CallContext) => {
      began.resolve();
      await aborted(signal);
      cancelled.resolve();
    });
    await register('quick', () => began.promise);
    for await (const { agent } of messaging.callAll(['slow', 'quick'], null, anHour)) {
      assert.equal(agent, 'quick');
      break;
    }
    await cancelled.promise;

    began = Promise.withResolvers();
    cancelled = Promise.withResolvers();
    const answers = messaging.callAll(['slow'], null, anHour)[Symbol.asyncIterator]();
    const next = answers.next();
    await began.promise;
    await answers.return?.();
    await cancelled.promise;
    assert.equal((await next).value.ok, false);
  },

  'after a cancellation each agent still has an outcome': async (subject) => {
    const controller = new AbortController();
    await registerMany(subject, 5, async (_message: never, { signal }) => {
      controller.abort();
      await aborted(signal);
    });
    const options = { ...anHour, signal: controller.signal, concurrency: 2 };
    const answers = await Array.fromAsync(subject.messaging.callAll(matching, null, options));
    assert.equal(new Set(answers.map(({ agent }) => agent)).size, 5);
    for (const answer of answers) assert.equal(answer.ok ? undefined : answer.error.data['reason'], 'cancelled');
  },

  'callAll from a handler inherits its deadline and names it as the caller': async (subject) => {
    const agents = await registerMany(subject, 3, (_message, context) => [context.callerAgent, context.remainingMs()]);
    await subject.register('outer', async (_message: unknown, { mesh }: CallContext) => {
      const answers = await Array.fromAsync(mesh.callAll<[string, number]>(matching, null, anHour));
      const { sent } = await mesh.castAll(matching, null);
      return [sent, answers.map((answer) => (answer.ok ? answer.value : []))];
    });
    const reply = await subject.messaging.call<[string[], [string, number][]]>('outer', null, { timeoutMs: 10_000 });
    assert.deepEqual(reply[0].sort(), agents);
    assert.equal(reply[1].length, 3);
    for (const [from, remaining] of reply[1])
      assert.ok(from === 'outer' && remaining <= 10_000, `${from} ${remaining}`);
  },

  'an idempotency key applies per agent, and all get the original message': async (subject) => {
    const seen: string[] = [];
    await registerMany(subject, 4, ({ list }: { list: number[] }, { agent }) => void seen.push(`${agent} ${list}`));
    const message = { list: [1] };
    for (let round = 0; round < 2; round++) {
      const answers = subject.messaging.callAll(matching, message, { idempotencyKey: 'once', concurrency: 1 });
      for await (const { ok } of answers) {
        assert.ok(ok);
        message.list.push(2);
      }
      message.list = [1];
    }
    assert.deepEqual(seen.sort(), ['agent-0 1', 'agent-1 1', 'agent-2 1', 'agent-3 1']);
  },

  'a limit selects a subset of the matching agents': async (subject) => {
    const agents = await registerMany(subject, 5, () => undefined);
    const chosen = subject.messaging.callAll(matching, null, { limit: 2, resolve: { exclude: ['agent-0'] } }).agents;
    assert.equal(new Set(chosen).size, 2);
    for (const agent of chosen) assert.ok(agents.slice(1).includes(agent), agent);
    assert.equal(subject.messaging.callAll(matching, null, { limit: 100 }).agents.length, 5);
  },

  'castAll reports which agents received the message and which did not': async (subject) => {
    const got = numbers(3).map(() => Promise.withResolvers<unknown>());
    let casts = 0;
    const agents = await registerMany(subject, 3, (message: unknown) => got[casts++]?.resolve(message));
    const { sent, failed } = await subject.messaging.castAll([...agents, 'nobody'], 'news');
    assert.deepEqual([...sent].sort(), agents);
    assert.deepEqual(failed.map(outcomeOf as never), [['nobody', 'REJECTED']]);
    assert.deepEqual(await Promise.all(got.map(({ promise }) => promise)), ['news', 'news', 'news']);
  },

  'invalid arguments are rejected before any agent is called': async (subject) => {
    let runs = 0;
    await registerMany(subject, 1, () => ++runs);
    const { messaging } = subject;
    const misspelt = await failure('INVALID_ARGUMENT', () =>
      messaging.callAll(matching, 1, { concurency: 1 } as never),
    );
    assert.match(misspelt.message, /Did you mean 'concurrency'\?/);
    const wrong = await failure('INVALID_ARGUMENT', messaging.castAll(matching, 1, { limit: 0, concurrency: 0.5 }));
    assert.match(wrong.message, /limit.*concurrency/);
    await failure('UNSUPPORTED_VALUE', () => messaging.callAll(matching, new Set()));
    await failure('UNSUPPORTED_VALUE', messaging.castAll(matching, new Set()));
    assert.equal(runs, 0);
  },
};
