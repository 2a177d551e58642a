/** The cases of the conformance suite for `Agents` that are about agents that sleep. */
import assert from 'node:assert/strict';
import type { Agents } from '../../../src/agents/api/agents.ts';
import { defineAgent } from '../../../src/agents/durable/definition/define-agent.ts';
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

const forLong = 3_600_000;

/** Hosts a kind that keeps lines on all nodes. Returns what its instances have done, in order. */
async function hostChat({ nodes }: Subject, idleMs: number, work?: Promise<void>) {
  const log: string[] = [];
  const chat = defineAgent({
    name: 'chat',
    state: { lines: [] as string[] },
    idleMs,
    order: 'arrival',
    local({ id, signal }) {
      log.push(`${id} wakes`);
      return { [Symbol.dispose]: () => void log.push(`${id} ends, ${signal.aborted ? 'aborted' : 'not aborted'}`) };
    },
    actions: {
      add: ({ state }, line: string) => void state.lines.push(line),
      /** Unlike a query, it waits for the actions before it. */
      linesInTurn: ({ state }) => [...state.lines],
    },
    queries: {
      lines: ({ state }) => state.lines,
      async *each({ state }) {
        yield* state.lines;
      },
      input: ({ input }) => input,
      work: ({ keepAwake }) => void keepAwake(work as Promise<void>),
    },
  });
  for (const { agents } of nodes) agents.host(chat);
  await eventually('all know who hosts chats', () =>
    nodes.every(({ agents }) => agents.plan('chat')[0]?.fitting === nodes.length),
  );
  const get = ({ agents }: Subject['nodes'][number], key = 'ada') => agents.get(chat, key);
  const asleep = (key = 'ada') =>
    eventually(`${key} sleeps`, () =>
      nodes.every(({ agents }) => !agents.list().some(({ id }) => id === `chat/${key}`)),
    );
  return { log, get, asleep };
}

export const sleepCases: Record<string, (subject: Subject) => Promise<void>> = {
  'an idle agent falls asleep, and a call, a cast or a stream wakes it with its state': async (subject) => {
    const [one, two, other] = three(subject);
    const { log, get, asleep } = await hostChat(subject, 20);
    await get(one).add('call');
    await asleep();
    assert.deepEqual(log, ['chat/ada wakes', 'chat/ada ends, aborted']);
    await get(two).add.cast('cast');
    await eventually('the cast has woken it, and it has ended', () => log.length === 4);
    await asleep();
    const lines = ['call', 'cast'];
    assert.deepEqual(await Array.fromAsync(get(other).each.stream()), lines);
    await asleep();
    assert.deepEqual(await get(other).lines(), lines);
  },

  'messages from many nodes wake one instance, and keep their order': async (subject) => {
    const { log, get } = await hostChat(subject, forLong);
    const sent = (node: number): string[] => Array.from({ length: 10 }, (_, at) => `${node}:${at}`);
    await Promise.all(
      subject.nodes.flatMap((node, index) =>
        sent(index).map((line, at) => (at % 2 === 0 ? get(node).add(line) : get(node).add.cast(line))),
      ),
    );
    const lines = await get(three(subject)[0]).linesInTurn();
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
    const { log, get, asleep } = await hostChat(subject, 20, work.promise);
    await get(one).work();
    await get(one, 'bob').lines();
    await asleep('bob');
    assert.equal(log.includes('chat/ada ends, aborted'), false);
    work.resolve();
    await asleep();
  },

  'start gives an agent that sleeps its input, and stop puts it to sleep': async (subject) => {
    const [one, two] = three(subject);
    const { log, get, asleep } = await hostChat(subject, forLong);
    await one.agents.start('chat', { id: 'chat/ada', input: 'be brief', timeoutMs: generousMs });
    assert.deepEqual(
      one.agents.list().map(({ id, state }) => [id, state]),
      [['chat/ada', 'running']],
    );
    assert.equal(await two.agents.stop('chat/ada'), true);
    assert.deepEqual(log, ['chat/ada wakes', 'chat/ada ends, aborted']);
    await asleep();
    assert.equal(await two.agents.stop('chat/ada'), false);
    assert.equal(await get(one).input(), 'be brief');
    assert.match((await one.agents.start('chat')).id, /^chat\/\w{8}$/);
    await failure('INVALID_ARGUMENT', one.agents.start('chat', { id: 'ada' }));
    await failure('NOT_FOUND', one.agents.move('chat/bob'));
  },

  'agents are listed and deleted by kind and key, awake or asleep': async (subject) => {
    const [one, two] = three(subject);
    const { get } = await hostChat(subject, forLong);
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

  'a local that throws fails the messages that wait, and a later one wakes the agent': async (subject) => {
    const [{ agents }] = three(subject);
    let wakes = 0;
    const moody = defineAgent({
      name: 'moody',
      local() {
        if (++wakes === 1) throw new RangeError('no database');
        return { wakes };
      },
      queries: { wakes: ({ local }) => local.wakes },
    });
    const agent = agents.host(moody).get('ada');
    const errors = await Promise.all([failure('REJECTED', agent.wakes()), failure('REJECTED', agent.wakes.cast())]);
    for (const { cause } of errors) {
      assert.ok(isQuorateError(cause, 'AGENT_FAILED'));
      assert.equal((cause.cause as Error).message, 'no database');
    }
    assert.equal(await agent.wakes(), 2);
  },

  'options that contradict sleep are refused, and so is a name with a slash': async () => {
    const refusedIn = async (options: object): Promise<string[]> =>
      wrongFields(
        await failure('INVALID_ARGUMENT', () => defineAgent({ name: 'a', queries: { one: () => 1 }, ...options })),
      );
    const ofSupervised = { consistency: 'eventual', count: 2, restart: 'permanent' };
    assert.deepEqual(await refusedIn(ofSupervised), Object.keys(ofSupervised));
    assert.deepEqual(await refusedIn({ name: 'a/b' }), ['name']);
  },
};
