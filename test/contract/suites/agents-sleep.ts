/** The cases of the conformance suite for `Agents` that are about agents with `idleMs`. */
import assert from 'node:assert/strict';
import type { Agents } from '../../../src/agents/api/agents.ts';
import type { AgentContext } from '../../../src/agents/api/factory.ts';
import type { AgentKindOptions } from '../../../src/agents/api/options.ts';
import { isQuorateError } from '../../../src/base/errors.ts';
import {
  type AgentNode,
  eventually,
  failure,
  generousMs,
  type MeshSubject,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';

type Subject = MeshSubject<AgentNode & { readonly agents: Agents }>;
type Lines = readonly string[];

const forLong = { idleMs: 3_600_000 };

/** Defines a kind that keeps lines on all nodes. Returns what its runs have done, in order. */
async function defineChat({ nodes }: Subject, options: AgentKindOptions<Lines>, work?: Promise<void>) {
  const log: string[] = [];
  const chat = ({ id, state = [], input, save, signal, keepAwake, ...rest }: AgentContext<Lines, string>) => {
    log.push(`${id} wakes`);
    return {
      async add(line: string) {
        state = [...state, line];
        await save(state);
      },
      lines: () => state,
      async *each() {
        yield* state;
      },
      input: () => input,
      note(line: string) {
        state = [...state, line];
      },
      work: () => keepAwake(work as Promise<void>),
      done: () => rest.done(),
      child: () => rest.startChild('chat'),
      async [Symbol.asyncDispose]() {
        await save(state);
        log.push(`${id} ends, ${signal.aborted ? 'aborted' : 'not aborted'}`);
      },
    };
  };
  for (const { agents } of nodes) agents.define('chat', chat, options);
  await eventually('all know who hosts chats', () =>
    nodes.every(({ agents }) => agents.plan('chat')[0]?.fitting === nodes.length),
  );
  const get = ({ agents }: Subject['nodes'][number], key = 'ada') => agents.get<ReturnType<typeof chat>>('chat', key);
  const asleep = (key = 'ada') =>
    eventually(`${key} sleeps`, () =>
      nodes.every(({ agents }) => !agents.list().some(({ id }) => id === `chat/${key}`)),
    );
  return { log, get, asleep };
}

export const sleepCases: Record<string, (subject: Subject) => Promise<void>> = {
  'an idle agent falls asleep, and a call, a cast or a stream wakes it with its state': async (subject) => {
    const [one, two, other] = three(subject);
    const { log, get, asleep } = await defineChat(subject, { idleMs: 20 });
    await get(one).note('saved while it ends');
    await asleep();
    assert.deepEqual(log, ['chat/ada wakes', 'chat/ada ends, aborted']);
    await get(two).add.cast('cast');
    await asleep();
    const lines = ['saved while it ends', 'cast'];
    assert.deepEqual(await Array.fromAsync(get(other).each.stream()), lines);
    await asleep();
    assert.deepEqual(await get(other).lines(), lines);
  },

  'messages from many nodes wake one instance, and keep their order': async (subject) => {
    const { log, get } = await defineChat(subject, { ...forLong, concurrency: 1 });
    const sent = (node: number): string[] => Array.from({ length: 10 }, (_, at) => `${node}:${at}`);
    await Promise.all(
      subject.nodes.flatMap((node, index) =>
        sent(index).map((line, at) => (at % 2 === 0 ? get(node).add(line) : get(node).add.cast(line))),
      ),
    );
    const lines = await get(three(subject)[0]).lines();
    for (const index of subject.nodes.keys()) {
      assert.deepEqual(
        lines.filter((line) => line.startsWith(`${index}:`)),
        sent(index),
      );
    }
    assert.deepEqual(log, ['chat/ada wakes']);
  },

  'keepAwake keeps an agent awake until its work is over': async (subject) => {
    const [one] = three(subject);
    const work = Promise.withResolvers<void>();
    const { log, get, asleep } = await defineChat(subject, { idleMs: 20 }, work.promise);
    await get(one).work();
    await get(one, 'bob').lines();
    await asleep('bob');
    assert.equal(log.includes('chat/ada ends, aborted'), false);
    work.resolve();
    await asleep();
  },

  'start gives an agent that sleeps its input, and stop and done put it to sleep': async (subject) => {
    const [one, two] = three(subject);
    const { log, get, asleep } = await defineChat(subject, forLong);
    await one.agents.start('chat', { id: 'chat/ada', input: 'be brief', timeoutMs: generousMs });
    assert.deepEqual(
      one.agents.list().map(({ id, state }) => [id, state]),
      [['chat/ada', 'running']],
    );
    assert.equal(await two.agents.stop('chat/ada'), true);
    assert.deepEqual(log, ['chat/ada wakes', 'chat/ada ends, aborted']);
    await asleep();
    assert.equal(await two.agents.stop('chat/ada'), false);
    await get(two).done();
    await asleep();
    assert.equal(await get(one).input(), 'be brief');
    assert.match((await one.agents.start('chat')).id, /^chat\/\w{8}$/);
    await failure('INVALID_ARGUMENT', one.agents.start('chat', { id: 'ada' }));
    await failure('HANDLER_FAILED', get(one).child(), { code: 'NOT_PERMITTED' });
    await failure('NOT_FOUND', one.agents.move('chat/bob'));
  },

  'agents are listed and deleted by kind and key, awake or asleep': async (subject) => {
    const [one, two] = three(subject);
    const { get } = await defineChat(subject, forLong);
    for (const key of ['a:1', 'a:2', 'a:3', 'b:1']) await get(one, key).add(key);
    await one.agents.stop('chat/a:2');
    const all = async (options = {}) =>
      (await Array.fromAsync(two.agents.all('chat', options))).map(({ key, state, bytes }) => [key, state, bytes > 0]);
    assert.deepEqual(await all({ prefix: 'a:', after: 'a:1' }), [
      ['a:2', 'asleep', true],
      ['a:3', 'awake', true],
    ]);
    assert.equal(await two.agents.delete('chat/a:1'), true);
    assert.equal(await two.agents.delete('chat/a:1'), false);
    assert.equal(await one.agents.deleteAll('chat', { prefix: 'a:' }), 2);
    assert.deepEqual(await all(), [['b:1', 'awake', true]]);
    for (const key of ['a:1', 'a:2', 'a:3']) assert.deepEqual(await get(two, key).lines(), []);
  },

  'a factory that throws fails the messages that wait, and a later one wakes the agent': async (subject) => {
    const [{ agents }] = three(subject);
    let runs = 0;
    const factory = () => {
      if (++runs === 1) throw new RangeError('no database');
      return { runs: () => runs };
    };
    const agent = agents.define('moody', factory, forLong).get('ada');
    const errors = await Promise.all([failure('REJECTED', agent.runs()), failure('REJECTED', agent.runs.cast())]);
    for (const { cause } of errors) {
      assert.ok(isQuorateError(cause, 'AGENT_FAILED'));
      assert.equal((cause.cause as Error).message, 'no database');
    }
    assert.equal(await agent.runs(), 2);
  },

  'options that contradict idleMs are refused': async (subject) => {
    const [{ agents }] = three(subject);
    const options = { idleMs: 1, count: 2, consistency: 'eventual', restart: 'permanent' } as const;
    const error = await failure('INVALID_ARGUMENT', () => agents.define('a/b', () => () => 1, options));
    assert.deepEqual(wrongFields(error), ['consistency', 'count', 'name', 'restart']);
  },
};
