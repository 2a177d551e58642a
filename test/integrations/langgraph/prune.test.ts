import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import type { BaseCheckpointSaver } from '@langchain/langgraph-checkpoint';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';
import { sourcesOf } from '../../releases/sources.ts';
import { chat, contents, keysIn, kinds, on, reply, say, storedBytes, text, watched } from './graphs.ts';

let mesh: Mesh;
beforeEach(async () => {
  mesh = await createMesh({ mode: 'local' });
});
afterEach(async () => {
  vi.useRealTimers();
  await mesh.stop();
});

const nested = kinds['a subgraph that is given the messages'] as typeof chat;
const withDeltas = kinds['a delta channel'] as typeof chat;
const said = (turn: number) => text(turn, 2500);
const after = (turns: number) => Array.from({ length: turns }, (_, at) => [said(at), text(said(at))]).flat();
const history = (builder: typeof chat, thread = 't', checkpointer: BaseCheckpointSaver = new MeshSaver(mesh)) =>
  Array.fromAsync(builder().compile({ checkpointer }).getStateHistory(on(thread)));
async function talk(builder: typeof chat, checkpointer: BaseCheckpointSaver, from: number, to: number, thread = 't') {
  for (let turn = from; turn < to; turn++)
    await builder()
      .compile({ checkpointer })
      .invoke(say(said(turn)), on(thread));
}
/** Each turn replaces the one before, inside a subgraph. */
const forgetful = () => {
  const inner = new StateGraph(MessagesAnnotation).addNode('model', ({ messages }) => ({
    messages: [{ role: 'ai', id: 'only', content: text(messages[0]?.content, 40_000) }],
  }));
  return new StateGraph(MessagesAnnotation)
    .addNode('model', inner.addEdge(START, 'model').compile())
    .addEdge(START, 'model');
};
const replace = (checkpointer: MeshSaver, turn: number) =>
  forgetful()
    .compile({ checkpointer })
    .invoke({ messages: [{ role: 'user', id: 'only', content: text(turn) }] }, on('t'));

it.each(Object.entries(kinds))('keeps the newest checkpoints of %s as they were, and goes on', async (_, builder) => {
  const saver = new MeshSaver(mesh);
  await talk(builder, saver, 0, 3);
  const before = await history(builder);
  const all = await Array.fromAsync(saver.list(on('t')));
  const count = await new MeshSaver(mesh).prune(['t', 'unknown'], { keep: 4 });
  expect(await history(builder)).toEqual(before.slice(0, 4));
  expect(await Array.fromAsync(saver.list(on('t')))).toHaveLength(all.length - count);
  expect(await saver.getTuple(before[4]?.config as object)).toBeUndefined();
  expect(await saver.prune(['t'], { keep: 4 })).toBe(0);
  await talk(builder, saver, 3, 4);
  await saver.pruneAll();
  expect((await history(builder)).map(({ values }) => contents(values))).toEqual([after(4)]);
});

it('gives back the space of values and of ended subgraphs', async () => {
  const saver = new MeshSaver(mesh);
  const empty = await storedBytes(mesh);
  for (let turn = 0; turn < 10; turn++) await replace(saver, turn);
  expect((await storedBytes(mesh)) - empty).toBeGreaterThan(400_000);
  await saver.prune(['t']);
  expect((await storedBytes(mesh)) - empty).toBeLessThan(50_000);
  expect(await Array.fromAsync(saver.list(on('t')))).toHaveLength(1);
  expect(
    JSON.stringify(
      await mesh.coordination
        .map('langgraph.checkpoints')
        .get((await keysIn(mesh)).find((key) => key.endsWith('fence')) as string),
    ).length,
  ).toBeLessThan(200);
});

it('prunes by itself with keep, so that a thread stops growing', async () => {
  const used = [];
  for (let turn = 0; turn < 45; turn++) {
    await replace(new MeshSaver(mesh, { keep: 5 }), turn);
    used.push(await storedBytes(mesh));
  }
  expect(Math.max(...used.slice(30))).toBeLessThan(1.2 * Math.max(...used.slice(0, 15)));
  expect((await history(forgetful as never)).length).toSatisfy((length: number) => length >= 5 && length <= 25);
});

it('drops the history of a delta channel up to its last snapshot', async () => {
  const saver = new MeshSaver(mesh);
  await talk(withDeltas, saver, 0, 53);
  await saver.prune(['t']);
  expect((await keysIn(mesh)).filter((key) => key.endsWith('.')).length).toBeLessThan(15);
  expect((await history(withDeltas)).map(({ values }) => contents(values))).toEqual([after(53)]);
});

it.each([chat, withDeltas])('refuses to continue from a pruned checkpoint, and keeps the thread', async (builder) => {
  const checkpointer = new MeshSaver(mesh);
  await talk(builder, checkpointer, 0, 2);
  const old = (await history(builder))[3]?.config as object;
  await checkpointer.prune(['t']);
  const graph = builder().compile({ checkpointer });
  for (const durability of ['sync', 'async', 'exit'] as const) {
    await expect(graph.invoke(say('again'), { ...old, durability })).rejects.toThrow('was pruned');
  }
  await expect(graph.updateState(old, say('again'), 'model')).rejects.toThrow('was pruned');
  expect((await history(builder)).map(({ values }) => contents(values))).toEqual([after(2)]);
});

it('refuses a replay for which a subgraph has lost its memory', async () => {
  const inner = chat().addNode('more', reply).addNode('most', reply).addEdge('model', 'more').addEdge('more', 'most');
  const builder = (() =>
    new StateGraph(MessagesAnnotation)
      .addNode('model', inner.compile({ checkpointer: true }))
      .addEdge(START, 'model')) as never as typeof chat;
  const checkpointer = new MeshSaver(mesh);
  await talk(builder, checkpointer, 0, 2);
  await checkpointer.prune(['t'], { keep: 2 });
  const old = (await history(builder))[1]?.config as object;
  await expect(builder().compile({ checkpointer }).invoke(null, old)).rejects.toThrow('was pruned');
});

describe.each([
  ['a subgraph', nested],
  ['a delta channel', withDeltas],
])('with %s', { tags: ['large'] }, (_, builder) => {
  const expectWhole = async (thread: string, turns: number) => {
    const states = (await history(builder, thread)).map(({ values }) => contents(values));
    expect(states[0]).toEqual(after(turns));
    for (const state of states) expect(state).toEqual(after(turns).slice(0, state.length));
    await Array.fromAsync(new MeshSaver(mesh).list(on(thread)));
  };
  /** Runs `first` again and again, with `second` before each of its calls in turn. */
  async function atEachCall(
    first: (saver: MeshSaver, thread: string) => Promise<unknown>,
    second: (thread: string) => Promise<unknown>,
    then: (thread: string) => Promise<void>,
  ) {
    for (let moment = 0, calls = 1; moment < calls; moment++) {
      const thread = `t${moment}`;
      let isArmed = false;
      calls = 0;
      const saver = new MeshSaver(
        watched(mesh, async (method) => {
          if (isArmed && method !== 'entry' && calls++ === moment) await second(thread);
        }),
      );
      await talk(builder, saver, 0, 1, thread);
      isArmed = true;
      await first(saver, thread);
      if (moment < calls) await then(thread);
    }
  }

  it('a turn survives pruning at any moment', () =>
    atEachCall(
      (saver, thread) => talk(builder, saver, 1, 2, thread),
      (thread) => new MeshSaver(mesh).prune([thread]),
      (thread) => expectWhole(thread, 2),
    ));

  it('pruning survives a turn and another pruning at any moment', () =>
    atEachCall(
      (saver, thread) => saver.prune([thread]),
      async (thread) => {
        await talk(builder, new MeshSaver(mesh), 1, 2, thread);
        await new MeshSaver(mesh).prune([thread], { keep: 2 });
      },
      (thread) => expectWhole(thread, 2),
    ));

  it('pruning that dies at any moment is finished by the next', async () => {
    const left = new Set<number>();
    await atEachCall(
      (saver, thread) => Promise.allSettled([saver.prune([thread])]),
      () => Promise.reject(new Error('dead')),
      async (thread) => {
        await expectWhole(thread, 1);
        await new MeshSaver(mesh).prune([thread]);
        left.add((await keysIn(mesh)).length);
        await new MeshSaver(mesh).deleteThread(thread);
      },
    );
    expect(left.size).toBe(1);
  });

  it('a fork from a checkpoint that is being pruned is whole, or refused', async () => {
    const outcomes = new Set<string>();
    await atEachCall(
      async (checkpointer, thread) => {
        const [old, earlier] = (await history(builder, thread)).map(({ config }) => config) as [object, object];
        // Another fork is the newest, and needs nothing of the old checkpoint.
        const answer = reply({ messages: [{ content: said(0) }] });
        await builder()
          .compile({ checkpointer: new MeshSaver(mesh) })
          .updateState(earlier, answer, 'model');
        const edit = builder().compile({ checkpointer }).updateState(old, {}, 'model');
        outcomes.add(
          await edit.then(
            () => 'whole',
            ({ code }) => code,
          ),
        );
      },
      (thread) => new MeshSaver(mesh).prune([thread]),
      (thread) => expectWhole(thread, 1),
    );
    expect(outcomes).toEqual(new Set(['whole', 'NOT_FOUND']));
  });

  it('a thread of 40d65591 opens and is pruned, and that release reads on', async () => {
    using sources = sourcesOf('40d65591', 'src', 'package.json');
    const released = await import(pathToFileURL(join(sources.folder, 'src/langgraph.ts')).href);
    await talk(builder, new released.MeshSaver(mesh), 0, 3);
    const before = await history(builder, 't', new released.MeshSaver(mesh));
    expect(await history(builder)).toEqual(before);
    // That release may still be running, so nothing is pruned unasked.
    await talk(builder, new MeshSaver(mesh, { keep: 1 }), 3, 4);
    expect((await history(builder)).slice(3)).toEqual(before);
    await new MeshSaver(mesh).prune(['t'], { keep: 2 });
    expect(await history(builder)).toHaveLength(2);
    await talk(builder, new released.MeshSaver(mesh), 4, 5);
    await expectWhole('t', 5);
    await new released.MeshSaver(mesh).deleteThread('t');
    expect(await keysIn(mesh)).toEqual([]);
  });
});

it('forgets what a writer that died had pinned, after a day', async () => {
  await talk(chat, new MeshSaver(mesh), 0, 1);
  await new MeshSaver(mesh).prune(['t']);
  const before = await keysIn(mesh);
  const dying = watched(mesh, (_, [key]) => {
    if (String(key).includes('/c/')) throw new Error('dead');
  });
  await expect(talk(chat, new MeshSaver(dying), 1, 2)).rejects.toThrow('dead');
  await new MeshSaver(mesh).prune(['t']);
  expect(await keysIn(mesh)).not.toEqual(before);
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 25 * 3_600_000, shouldAdvanceTime: true });
  await new MeshSaver(mesh).prune(['t']);
  expect(await keysIn(mesh)).toEqual(before);
});

it('makes room in a full storage', { tags: ['large'] }, async () => {
  await using small = await createMesh({ mode: 'local', coordination: { quotaBytes: 1 << 20 } });
  const saver = new MeshSaver(small);
  const fill = async () => {
    for (let turn = 0; ; turn++) await replace(saver, turn);
  };
  await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await saver.prune(['t']);
  expect(await storedBytes(small)).toBeLessThan(200_000);
  await replace(saver, -1);
});

it('names likely mistakes', async () => {
  const saver = new MeshSaver(mesh);
  expect(() => new MeshSaver(mesh, { keep: 0 })).toThrow('keep must be');
  await expect(saver.prune('t' as never)).rejects.toThrow('must be a list');
  await expect(saver.prune(['t'], { keep: 1.5 })).rejects.toThrow('keep must be');
  await expect(saver.pruneAll({ strategy: 'delete' } as never)).rejects.toThrow("'strategy'");
});
