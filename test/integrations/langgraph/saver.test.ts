import { AIMessage, HumanMessage } from '@langchain/core/messages';
import {
  Annotation,
  Command,
  interrupt,
  MemorySaver,
  MessagesAnnotation,
  START,
  StateGraph,
} from '@langchain/langgraph';
import { type BaseCheckpointSaver, emptyCheckpoint, RESUME } from '@langchain/langgraph-checkpoint';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';
import { chat, contents, keysIn, kinds, on, reply, say, storedBytes, text, watched } from './graphs.ts';

let mesh: Mesh;
beforeEach(async () => {
  mesh = await createMesh({ mode: 'local' });
});
afterEach(async () => {
  vi.useRealTimers();
  await mesh.stop();
});

/** Each has caches of its own, as in another process. */
const fresh = (of = mesh) => ({ checkpointer: new MeshSaver(of) });
const isWrite = (method: string) => ['set', 'compareAndSet', 'delete'].includes(method);
const metadata = { source: 'loop', step: 0, parents: {} } as const;

describe.each(Object.entries(kinds))('with %s', (_, builder) => {
  it('stores as much for late turns as for early ones', { tags: ['large'] }, async () => {
    const graphs = [builder().compile(fresh()), builder().compile(fresh())];
    const used = [await storedBytes(mesh)];
    let last = { messages: [] as { content: unknown }[] };
    for (let turn = 1; turn <= 45; turn++) {
      last = await (graphs[turn % 2] as (typeof graphs)[0]).invoke(say(text(turn, 1000)), on('t'));
      if (turn % 15 === 0) used.push(await storedBytes(mesh));
    }
    const [start = 0, early = 0, middle = 0, late = 0] = used;
    expect(late - middle).toBeLessThan(1.4 * (early - start));
    expect(contents((await builder().compile(fresh()).getState(on('t'))).values)).toEqual(contents(last));
  });

  it('has the history of MemorySaver through forks, copies and edits', async () => {
    const play = async (checkpointer: () => BaseCheckpointSaver) => {
      const graph = () => builder().compile({ checkpointer: checkpointer() });
      const history = () => Array.fromAsync(graph().getStateHistory(on('t')));
      for (const turn of [1, 2]) await graph().invoke(say(text(turn)), on('t'));
      const early = (await history()).reverse();
      const at = (index: number) => early[index]?.config as object;
      for (const branch of ['left', 'right']) await graph().invoke(say(text(branch)), at(2));
      await graph().invoke(null, at(4));
      await graph().invoke(null, await graph().updateState(at(4), say(text('edit'))));
      for (const index of [0, 5]) await graph().invoke(null, await graph().updateState(at(index), null, '__copy__'));
      await graph().invoke(say(text('exit')), { ...on('t'), durability: 'exit' });
      return (await history()).map(({ values, next, metadata }) => [
        contents({ messages: [], ...values }),
        next,
        metadata?.source,
      ]);
    };
    const memory = new MemorySaver();
    expect(await play(() => new MeshSaver(mesh))).toEqual(await play(() => memory));
  });
});

it('leaves whole checkpoints, at whichever write the process dies', async () => {
  const whole = ['one', text('one'), 'two', text('two')];
  let isCut = true;
  for (let allowed = 0; isCut; allowed++) {
    const thread = on(`t${allowed}`);
    await chat().compile(fresh()).invoke(say('one'), thread);
    let left = allowed;
    const dying = watched(mesh, (method) => {
      if (isWrite(method) && left-- <= 0) throw new Error('dead');
    });
    const [outcome] = await Promise.allSettled([chat().compile(fresh(dying)).invoke(say('two'), thread)]);
    isCut = outcome.status === 'rejected';
    const graph = chat().compile(fresh());
    expect([whole.slice(0, 2), whole]).toContainEqual(contents(await graph.invoke(null, thread)));
    for await (const { values } of graph.getStateHistory(thread)) {
      expect(contents(values)).toEqual(whole.slice(0, values.messages.length));
    }
    if (!isCut) expect(allowed).toBeGreaterThan(5);
  }
});

it('takes the input of a run_id once, however often it is invoked', async () => {
  const run = (run_id: string, builder = chat()) =>
    builder.compile(fresh()).invoke(say(run_id), { ...on('t'), metadata: { run_id } });
  const failing = new StateGraph(MessagesAnnotation).addNode('model', () => Promise.reject(new Error('down')));
  await expect(run('one', failing.addEdge(START, 'model') as never)).rejects.toThrow('down');
  for (const _ of [1, 2]) expect(contents(await run('one'))).toEqual(['one', text('one')]);
  expect(contents(await run('two'))).toEqual(['one', text('one'), 'two', text('two')]);
});

it('takes every input whose run_id is only in configurable, also after one that was stored', async () => {
  const run = (content: string, more: object = {}) =>
    chat()
      .compile(fresh())
      .invoke(say(content), { configurable: { thread_id: 't', run_id: 'mine' }, ...more });
  for (const _ of [1, 2]) expect(contents(await run('one', { metadata: { run_id: 'mine' } }))).toHaveLength(2);
  await run('two');
  expect(contents(await run('three'))).toEqual(['one', 'two', 'three'].flatMap((said) => [said, text(said)]));
});

it('stores a channel only when it changes, and gives back bytes and classes', async () => {
  const State = Annotation.Root({
    ...MessagesAnnotation.spec,
    file: Annotation<Uint8Array>,
    tags: Annotation<Set<string>>,
  });
  const builder = new StateGraph(State).addNode('model', reply).addEdge(START, 'model');
  const [file, tags] = [new TextEncoder().encode(text('file', 100_000)), new Set(['a\0b'])];
  await builder.compile(fresh()).invoke({ messages: [new HumanMessage(text('long', 2_000_000))], file, tags }, on('t'));
  const before = await storedBytes(mesh);
  await builder.compile(fresh()).invoke(say('more'), on('t'));
  expect((await storedBytes(mesh)) - before).toBeLessThan(10_000);
  const { values } = await builder.compile(fresh()).getState(on('t'));
  expect([Buffer.compare(values.file, file), values.tags]).toEqual([0, tags]);
  expect(values.messages[0].content === text('long', 2_000_000)).toBe(true);
  expect(values.messages[1]).toBeInstanceOf(AIMessage);
});

it('reads a few rows for the newest checkpoint, and for a page of old ones', async () => {
  let rows = 0;
  const counting = fresh(
    watched(mesh, (method) => {
      if (method === 'entry') rows++;
    }),
  );
  const graph = chat().compile(counting);
  for (let turn = 0; turn < 30; turn++) await graph.invoke(say('hello'), on('t'));
  const all = await Array.fromAsync(graph.getStateHistory(on('t')));
  rows = 0;
  await graph.getState(on('t'));
  expect(rows).toBeLessThan(4);
  const config = { configurable: { thread_id: 't', checkpoint_ns: '' } };
  const page = await Array.fromAsync(
    counting.checkpointer.list(config, { before: all[70]?.config as object, limit: 3 }),
  );
  expect(page.map(({ config }) => config)).toEqual(all.slice(71, 74).map(({ config }) => config));
  expect(rows).toBeLessThan(15);
});

it('keeps threads and namespaces of any text apart', async () => {
  const names = ['a', 'a/', 'a/b', 'a:b|c', '__proto__', '\0', '\ud83d', '\ud83e', 'x'.repeat(5000), 'x'.repeat(5001)];
  const places = names.flatMap((thread_id) => names.map((checkpoint_ns) => ({ thread_id, checkpoint_ns })));
  const saver = new MeshSaver(mesh);
  const stored = [];
  for (const configurable of places) stored.push(await saver.put({ configurable }, emptyCheckpoint(), metadata, {}));
  await saver.deleteThread('a');
  const found = await Promise.all(places.map(async (configurable) => (await saver.getTuple({ configurable }))?.config));
  expect(found).toEqual(stored.map((config, at) => (at < names.length ? undefined : config)));
});

it('keeps the first of two writes, but the last of two resumes, without waiting between them', async () => {
  const saver = new MeshSaver(mesh);
  const config = await saver.put(on('t'), emptyCheckpoint(), metadata, {});
  const values = [text(1, 100_000), 'second', 'third'];
  await Promise.all(
    values.map((value) =>
      saver.putWrites(
        config,
        [
          ['out', value],
          [RESUME, value],
        ],
        'task',
      ),
    ),
  );
  expect((await saver.getTuple(config))?.pendingWrites).toEqual([
    ['task', RESUME, 'third'],
    ['task', 'out', values[0]],
  ]);
});

it('resumes the interrupts of a subgraph with other checkpointers', async () => {
  const ask = () => say(`${interrupt('Which city?')} ${interrupt('Which day?')}`);
  const inner = new StateGraph(MessagesAnnotation).addNode('ask', ask).addEdge(START, 'ask').compile();
  const graph = () =>
    new StateGraph(MessagesAnnotation).addNode('inner', inner).addEdge(START, 'inner').compile(fresh());
  expect(await graph().invoke(say('book'), on('t'))).toMatchObject({ __interrupt__: [{ value: 'Which city?' }] });
  const second = await graph().invoke(new Command({ resume: 'Oslo' }), on('t'));
  expect(second).toMatchObject({ __interrupt__: [{ value: 'Which day?' }] });
  expect(contents(await graph().invoke(new Command({ resume: 'Monday' }), on('t')))).toEqual(['book', 'Oslo Monday']);
});

describe('deleting', () => {
  it('frees every row, and a checkpointer that knew the thread begins it again', async () => {
    const graph = (kinds['a subgraph that is given the messages'] as typeof chat)().compile(fresh());
    for (const turn of [1, 2, 3]) await graph.invoke(say(text(turn)), on('t'));
    await new MeshSaver(mesh).deleteThread('t');
    expect(await keysIn(mesh)).toEqual([]);
    await graph.invoke(say(text(1)), on('t'));
    expect(contents((await chat().compile(fresh()).getState(on('t'))).values)).toEqual([text(1), text(text(1))]);
  });

  it('at any moment of a turn leaves a thread that can be read, or none', async () => {
    for (let moment = 0, calls = 1; moment < calls; moment++) {
      await chat()
        .compile(fresh())
        .invoke(say(text(1)), on('t'));
      calls = 0;
      const racing = watched(mesh, async () => {
        if (calls++ === moment) await new MeshSaver(mesh).deleteThread('t');
      });
      const last = contents(
        await chat()
          .compile(fresh(racing))
          .invoke(say(text(2)), on('t')),
      );
      const [newest] = await Array.fromAsync(chat().compile(fresh()).getStateHistory(on('t')));
      if (newest !== undefined) expect(contents(newest.values)).toEqual(last);
      await new MeshSaver(mesh).deleteThread('t');
      expect(await keysIn(mesh)).toEqual([]);
    }
  });

  it('works when the storage is full', async () => {
    await using small = await createMesh({ mode: 'local', coordination: { quotaBytes: 1 << 20 } });
    const saver = new MeshSaver(small);
    const fill = async () => {
      for (let turn = 0; ; turn++)
        await chat()
          .compile({ checkpointer: saver })
          .invoke(say(text(turn, 100_000)), on('t'));
    };
    const spies = [vi.spyOn(saver, 'put'), vi.spyOn(saver, 'putWrites')];
    await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
    // LangGraph throws before its other writes have ended, and one that outlasts the deletion begins a new thread.
    const writes = () => spies.flatMap(({ mock }) => mock.results.map(({ value }) => value));
    for (let awaited = 0; awaited < writes().length; await new Promise(setImmediate)) {
      awaited = writes().length;
      await Promise.allSettled(writes());
    }
    await saver.deleteThread('t');
    expect(await keysIn(small)).toEqual([]);
  });

  it('idle threads spares one that was answered in a subgraph, or in the middle of a node', async () => {
    const asking = (times: number) =>
      new StateGraph(MessagesAnnotation)
        .addNode('ask', () => say(Array.from({ length: times }, () => interrupt('And?')).join()))
        .addEdge(START, 'ask')
        .addEdge('ask', 'ask');
    const nested = new StateGraph(MessagesAnnotation).addNode('inner', asking(1).compile()).addEdge(START, 'inner');
    const graphs = Object.entries({
      idle: nested.compile(fresh()),
      nested: nested.compile(fresh()),
      node: asking(2).compile(fresh()),
    });
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 3_600_000, shouldAdvanceTime: true });
    for (const [name, graph] of graphs) await graph.invoke(say('hello'), on(name));
    vi.useRealTimers();
    for (const [name, graph] of graphs.slice(1)) await graph.invoke(new Command({ resume: 'yes' }) as never, on(name));
    const saver = new MeshSaver(mesh);
    expect(await saver.deleteIdleThreads(1_800_000)).toBe(1);
    const left = await Promise.all(graphs.map(async ([name]) => (await saver.getTuple(on(name))) !== undefined));
    expect(left).toEqual([false, true, true]);
  });

  it('idle threads spares the others, and finishes a deletion that was cut short', async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 3_600_000, shouldAdvanceTime: true });
    await new MeshSaver(mesh).put(on('old'), emptyCheckpoint(), metadata, {});
    vi.useRealTimers();
    const before = await keysIn(mesh);
    await chat().compile(fresh()).invoke(say('hello'), on('new'));
    const kept = (await keysIn(mesh)).filter((key) => !before.includes(key));
    await chat().compile(fresh()).invoke(say('hello'), on('cut'));
    let left = 2;
    const dying = watched(mesh, (method) => {
      if (isWrite(method) && left-- <= 0) throw new Error('dead');
    });
    await expect(new MeshSaver(dying).deleteThread('cut')).rejects.toThrow('dead');
    expect(await new MeshSaver(mesh).getTuple(on('cut'))).toBeUndefined();
    expect(await new MeshSaver(mesh).deleteIdleThreads(1_800_000)).toBe(1);
    expect(await keysIn(mesh)).toEqual(kept);
  });
});

describe('after a host whose clock is ahead', () => {
  const turnAhead = async (ms: number) => {
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + ms, shouldAdvanceTime: true });
    await chat().compile(fresh()).invoke(say('one'), on('t'));
    vi.useRealTimers();
  };

  it('by little, the next turn is not lost', async () => {
    await turnAhead(300);
    await chat().compile(fresh()).invoke(say('two'), on('t'));
    expect((await chat().compile(fresh()).getState(on('t'))).values.messages).toHaveLength(4);
  });

  it('by much, the next turn fails and says why', async () => {
    await turnAhead(600_000);
    await expect(chat().compile(fresh()).invoke(say('two'), on('t'))).rejects.toThrow('Set the clocks');
  });
});

it('names likely mistakes, and takes a number as the id of a thread', async () => {
  expect(() => new MeshSaver(Promise.resolve(mesh) as never)).toThrow('await createMesh()');
  expect(() => new MeshSaver(mesh, { ttl: 1 } as never)).toThrow("'ttl'");
  await expect(chat().compile(fresh()).invoke(say('hello'))).rejects.toThrow('thread_id');
  await expect(new MeshSaver(mesh).deleteIdleThreads(undefined as never)).rejects.toThrow('idleMs');
  await chat()
    .compile(fresh())
    .invoke(say('hello'), { configurable: { thread_id: 7 } });
  expect((await chat().compile(fresh()).getState(on('7'))).values.messages).toHaveLength(2);
});
