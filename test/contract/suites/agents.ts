/** Conformance suite for `Agents`. */
import assert from 'node:assert/strict';
import type { AgentStatus, Agents } from '../../../src/agents/api/agents.ts';
import type { AgentContext, AgentFactory } from '../../../src/agents/api/factory.ts';
import type { AgentKindOptions } from '../../../src/agents/api/options.ts';
import {
  type AgentNode,
  eventually,
  failure,
  generousMs,
  type MeshSubject,
  nodeAt,
  suite,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { AgentHandler } from '../../../src/protocols/messaging/messaging.ts';
import { alarmCases } from './agents-alarms.ts';
import { sleepCases } from './agents-sleep.ts';

export interface AgentsNode extends AgentNode {
  readonly agents: Agents;
}
type Subject = MeshSubject<AgentsNode>;

/** Defines a kind on all nodes, and resolves when every node sees all hosts. */
async function define<Api extends AgentHandler, State>(
  { nodes }: Subject,
  kind: string,
  factory: AgentFactory<Api, State, unknown>,
  options?: AgentKindOptions<State>,
): Promise<void> {
  for (const { agents } of nodes) agents.define(kind, factory, options);
  await eventually(`all know who hosts ${kind}`, () =>
    nodes.every(({ agents }) => agents.plan(kind)[0]?.fitting === nodes.length),
  );
}

/** An agent that counts and saves each total. `end` makes it finish or fail. */
class Counter {
  #count: number;
  readonly #context: AgentContext<number, unknown>;

  constructor(context: AgentContext<number, unknown>) {
    this.#count = context.state ?? 0;
    this.#context = context;
  }

  async add(by: number): Promise<number> {
    const count = this.#count + by;
    this.#count = count;
    await this.#context.save(count);
    return count;
  }

  end(how: 'done' | 'fail'): void {
    if (how === 'done') this.#context.done();
    else this.#context.fail(new Error('no more paper'));
  }
}

const statusOf = ({ agents }: AgentsNode, id: string): AgentStatus | undefined =>
  agents.list().find((agent) => agent.id === id);

const becomes = (node: AgentsNode, id: string, state: AgentStatus['state']): Promise<void> =>
  eventually(`${id} is ${state}`, () => statusOf(node, id)?.state === state);

export const agentsConformance = suite<Subject>({
  ...sleepCases,
  ...alarmCases,

  'a started agent can be called, and receives its id, kind and input': async (subject) => {
    const [one, two, other] = three(subject);
    await define(subject, 'poet', ({ id, kind, input, state, token }) => ({
      about: () => [id, kind, input, state === undefined, token === undefined],
    }));
    const poet = await one.agents.start<{ about(): unknown }>('poet', { id: 'ada', input: { style: 'haiku' } });
    assert.equal(poet.id, 'ada');
    assert.deepEqual(await poet.about(), ['ada', 'poet', { style: 'haiku' }, true, true]);
    const unnamed = await two.agents.start('poet');
    assert.match(unnamed.id, /^poet-\w{8}$/);
    await becomes(other, 'ada', 'running');
    await becomes(other, unnamed.id, 'running');
    assert.deepEqual(
      other.agents.list().map(({ id, kind }) => [id, kind]),
      [
        ['ada', 'poet'],
        [unnamed.id, 'poet'],
      ],
    );
  },

  'starting an existing id returns the same agent, and is rejected for another kind': async (subject) => {
    const [one, two] = three(subject);
    await define(subject, 'counter', (context: AgentContext<number, unknown>) => new Counter(context));
    await define(subject, 'poet', () => () => 'a poem');
    const first = await one.agents.start<Counter>('counter', { id: 'ada' });
    await first.add(1);
    await becomes(two, 'ada', 'running');
    assert.equal(await (await two.agents.start<Counter>('counter', { id: 'ada' })).add(1), 2);
    await failure('ALREADY_REGISTERED', two.agents.start('poet', { id: 'ada' }), { id: 'ada', kind: 'poet' });
    await one.register('bob');
    await failure('ALREADY_REGISTERED', two.agents.start('poet', { id: 'bob' }));
  },

  'a keyed agent starts once, on its first call from any node': async (subject) => {
    await define(subject, 'counter', (context: AgentContext<number, unknown>) => new Counter(context));
    const callers = three(subject);
    const calls = callers.flatMap(({ agents }) => ['x', 'y'].map((key) => agents.get<Counter>('counter', key).add(1)));
    assert.deepEqual((await Promise.all(calls)).sort(), [1, 1, 2, 2, 3, 3]);
    assert.equal(nodeAt(subject, 0).agents.get('counter', 'x').id, 'counter/x');
  },

  'a failed agent restarts with its saved state': async (subject) => {
    const [one] = three(subject);
    let runs = 0;
    await define(subject, 'counter', (context: AgentContext<number, unknown>) => {
      runs += 1;
      return new Counter(context);
    });
    const ada = await one.agents.start<Counter>('counter', { id: 'ada' });
    await ada.add(5);
    await ada.end('fail');
    await eventually('it runs again', () => runs === 2 && statusOf(one, 'ada')?.state === 'running');
    assert.equal(await ada.add(1), 6);
    assert.equal(statusOf(one, 'ada')?.error, 'Error: no more paper');
  },

  'an agent restarts according to the restart policy of its kind': async (subject) => {
    const [one] = three(subject);
    const runs = new Map<string, number>();
    const expected = {
      permanent: { done: 'running', fail: 'running' },
      transient: { done: 'ended', fail: 'running' },
      temporary: { done: 'ended', fail: 'failed' },
    } as const;
    for (const restart of ['permanent', 'transient', 'temporary'] as const) {
      const factory = (context: AgentContext<number, unknown>): Counter => {
        runs.set(context.id, (runs.get(context.id) ?? 0) + 1);
        return new Counter(context);
      };
      await define(subject, restart, factory, { restart });
      for (const how of ['done', 'fail'] as const) {
        const id = `${restart}-${how}`;
        const agent = await one.agents.start<Counter>(restart, { id });
        await agent.end(how);
        const state = expected[restart][how];
        const count = state === 'running' ? 2 : 1;
        await eventually(`${id} is ${state}`, () => runs.get(id) === count && statusOf(one, id)?.state === state);
      }
    }
  },

  'an agent that keeps failing is no longer restarted, and the caller gets the error': async (subject) => {
    const [one] = three(subject);
    let runs = 0;
    const factory = (): never => {
      runs += 1;
      throw Object.assign(new TypeError('no model', { cause: new Error('no disk') }), { status: 507 });
    };
    await define(subject, 'broken', factory, { maxFailures: 1 });
    const error = await failure('AGENT_FAILED', one.agents.start('broken', { id: 'ada' }), {
      id: 'ada',
      kind: 'broken',
    });
    assert.match(error.message, /no model, caused by Error: no disk/);
    assert.ok(error.cause instanceof TypeError);
    assert.deepEqual([{ ...error.cause }, String(error.cause.cause)], [{ status: 507 }, 'Error: no disk']);
    assert.equal(runs, 2);
    assert.equal(statusOf(one, 'ada')?.state, 'failed');
  },

  'a stopped agent ends on every node, and can be started again': async (subject) => {
    const [one, two] = three(subject);
    await define(subject, 'counter', (context: AgentContext<number, unknown>) => new Counter(context));
    const ada = await one.agents.start<Counter>('counter', { id: 'ada' });
    await ada.add(2);
    await becomes(two, 'ada', 'running');
    assert.equal(await two.agents.stop('ada'), true);
    assert.equal(await two.agents.stop('ada'), false);
    assert.equal(await two.agents.stop('nobody'), false);
    await becomes(one, 'ada', 'ended');
    await failure('REJECTED', ada.add(1), { reason: 'no-such-agent' });
    assert.ok((await (await one.agents.start<Counter>('counter', { id: 'ada' })).add(1)) > 0);
  },

  'children end with their parent': async (subject) => {
    const [one, two] = three(subject);
    await define(subject, 'child', () => () => 'here');
    await define(subject, 'parent', ({ startChild }) => ({
      grow: async (id: string) => (await startChild('child', { id })).id,
    }));
    const parent = await one.agents.start<{ grow(id: string): Promise<string> }>('parent', { id: 'parent' });
    assert.equal(await parent.grow('child'), 'child');
    await becomes(two, 'parent', 'running');
    await two.agents.stop('parent');
    for (const node of subject.nodes) await becomes(node, 'child', 'ended');
  },

  'a kind with a count runs that many agents': async (subject) => {
    await define(subject, 'worker', () => () => 'done', { count: 3 });
    for (const node of subject.nodes) {
      for (const id of ['worker-1', 'worker-2', 'worker-3']) await becomes(node, id, 'running');
      assert.equal(node.agents.list().length, 3);
    }
  },

  'an exclusive agent has a higher token each time it starts': async (subject) => {
    const [one] = three(subject);
    const tokens: (number | undefined)[] = [];
    const factory = ({ token, fail }: AgentContext<never, unknown>) => {
      tokens.push(token);
      return { fail: () => fail(new Error('again')) };
    };
    await define(subject, 'writer', factory, { consistency: 'strong' });
    const writer = await one.agents.start<{ fail(): void }>('writer', { id: 'ada', timeoutMs: generousMs });
    await writer.fail();
    await eventually('it runs again', () => tokens.length === 2);
    const [first = Number.NaN, second = Number.NaN] = tokens;
    assert.ok(first < second, `${first} and then ${second}`);
  },

  'a strong agent keeps its saves until it is deleted, and a run that has ended cannot save': async (subject) => {
    const [one, two] = three(subject);
    const runs: AgentContext<number, unknown>[] = [];
    const factory = (context: AgentContext<number, unknown>) => {
      runs.push(context);
      return new Counter(context);
    };
    await define(subject, 'counter', factory, { consistency: 'strong' });
    const start = (node: AgentsNode) => node.agents.start<Counter>('counter', { id: 'ada', timeoutMs: generousMs });
    assert.equal(await (await start(one)).add(2), 2);
    await one.agents.stop('ada');
    await failure('NOT_REGISTERED', async () => runs[0]?.save(100));
    await becomes(two, 'ada', 'ended');
    assert.equal(await (await start(two)).add(3), 5);
    await failure('NOT_REGISTERED', async () => runs[0]?.save(100));
    assert.equal(await two.agents.delete('ada'), true);
    assert.equal(await (await start(two)).add(1), 1);
  },

  'starting a kind that no node hosts times out, and succeeds once a node hosts it': async (subject) => {
    const [one] = three(subject);
    const late = await failure('TIMED_OUT', one.agents.start('poet', { id: 'ada', timeoutMs: 50 }), { hosts: 0 });
    assert.match(late.message, /no live node hosts the kind 'poet'/);
    assert.equal(statusOf(one, 'ada')?.state, 'ended');
    const kind = nodeAt(subject, 1).agents.define('poet', () => () => 'a poem');
    await one.agents.start('poet', { id: 'ada' });
    await kind[Symbol.asyncDispose]();
    await becomes(one, 'ada', 'waiting');
  },

  'oversized or unsupported input and state are rejected': async (subject) => {
    const [one] = three(subject);
    await define(subject, 'store', ({ save }: AgentContext<string, unknown>) => ({
      save: async (length: number) => {
        const error = await save('x'.repeat(length)).catch((thrown: unknown) => thrown);
        return (error as { code?: string } | undefined)?.code;
      },
    }));
    await failure('PAYLOAD_TOO_LARGE', one.agents.start('store', { input: 'x'.repeat(8_192) }), { limit: 8_192 });
    await failure('UNSUPPORTED_VALUE', one.agents.start('store', { input: new Set() }));
    const store = await one.agents.start<{ save(length: number): Promise<string | undefined> }>('store', {
      input: 'x'.repeat(8_000),
    });
    assert.equal(await store.save(16_000), undefined);
    assert.equal(await store.save(64 << 20), 'PAYLOAD_TOO_LARGE');
  },

  'a large state is there at the next start, until it is deleted': async (subject) => {
    const [one, two, other] = three(subject);
    await define(subject, 'store', ({ state = '', save }: AgentContext<string, unknown>) => ({
      append: (length: number) => save(state + 'x'.repeat(length)),
      length: () => state.length,
    }));
    const store = ({ agents }: AgentsNode) =>
      agents.start<{ append(length: number): Promise<void>; length(): number }>('store', { id: 'ada' });
    let total = 0;
    for (const length of [10, 20_000, 300_000]) {
      await (await store(one)).append(length);
      total += length;
      await one.agents.stop('ada');
      await becomes(two, 'ada', 'ended');
      assert.equal(await (await store(two)).length(), total);
      await becomes(one, 'ada', 'running');
    }
    await becomes(other, 'ada', 'running');
    const saved = async (prefix: string) => (await Array.fromAsync(other.agents.saved({ prefix }))).map(({ id }) => id);
    assert.deepEqual([await saved('a'), await saved('b')], [['ada'], []]);
    assert.equal(await other.agents.delete('ada'), true);
    assert.deepEqual(await saved(''), []);
    assert.equal(await other.agents.delete('ada'), false);
    assert.equal(await other.agents.delete('nobody'), false);
    assert.equal(await (await store(other)).length(), 0);
  },

  'errors name misspelt and invalid options': async (subject) => {
    const [{ agents }] = three(subject);
    const poet = () => () => 'a poem';
    const wrong = async (options: object): Promise<string[]> =>
      wrongFields(await failure('INVALID_ARGUMENT', () => agents.define('poet', poet, options)));
    assert.deepEqual(await wrong({ capabilites: ['poetry'] }), ['capabilites']);
    assert.deepEqual(await wrong({ restart: 'always', count: -1, placement: { zon: 'eu' } }), [
      'count',
      'placement.zon',
      'restart',
    ]);
    assert.deepEqual(await wrong({ count: 1, onEveryNode: true }), ['count']);
    await failure('INVALID_ARGUMENT', () => agents.define('poet', 'a poem' as never));
    agents.define('poet', poet);
    await failure('ALREADY_EXISTS', () => agents.define('poet', poet), { kind: 'poet' });
    const misspelt = await failure('INVALID_ARGUMENT', agents.start('poet', { inputs: 1 } as never));
    assert.match(misspelt.message, /Did you mean 'input'\?/);
    await failure('INVALID_ARGUMENT', agents.start('poet', { id: '' }));
    await failure('NOT_FOUND', agents.move('nobody'));
  },
});
