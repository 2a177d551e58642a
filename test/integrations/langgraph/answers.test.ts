import { Annotation, Command, entrypoint, interrupt, START, StateGraph, task } from '@langchain/langgraph';
import { afterAll, describe, expect, it } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';
import { watched } from './graphs.ts';

const mesh = await createMesh({ mode: 'local' });
afterAll(() => mesh.stop());
let count = 0;

const State = Annotation.Root({
  said: Annotation<string[]>({ reducer: (all, more) => [...new Set([...all, ...more])], default: () => [] }),
  updates: Annotation<number>({ reducer: (sum, more) => sum + more, default: () => 0 }),
});
const questions = ['draft', 'pay', 'ship'];
/** The question before which the node fails, once. */
let failsAt: string | undefined;
const ask =
  (...some: string[]) =>
  () => ({
    said: some.map((question) => {
      if (question !== failsAt) return `${question}: ${interrupt(question)}`;
      failsAt = undefined;
      throw new Error('down');
    }),
  });
const inNodes = () =>
  new StateGraph(State).addSequence(questions.map((one) => [one, ask(one)])).addEdge(START, 'draft');
const inOneNode = () => new StateGraph(State).addNode('all', ask(...questions)).addEdge(START, 'all');
const around = (inner: () => { compile(): unknown }) => () =>
  new StateGraph(State).addNode('inner', inner().compile() as never).addEdge(START, 'inner');
const shapes = {
  'three nodes': inNodes,
  'one node': inOneNode,
  'three nodes of a subgraph': around(inNodes),
  'one node of a subgraph of a subgraph': around(around(inOneNode)),
  'three tasks of a function': () => ({
    compile: ({ checkpointer }: { checkpointer: MeshSaver }) =>
      entrypoint({ name: 'all', checkpointer }, async () => {
        const said = [];
        for (const one of questions) said.push(...(await task(one, ask(one))()).said);
        return { said };
      }),
  }),
} as unknown as Record<string, typeof inOneNode>;

async function asked(builder: typeof inOneNode, durability: 'sync' | 'async' | 'exit' = 'sync') {
  const configurable = { thread_id: `t${count++}` };
  /** Each call has a checkpointer of its own, as in another process. */
  const call = async (input: unknown, run_id?: string, checkpointer = new MeshSaver(mesh)) => {
    const config = { configurable, durability, ...(run_id && { metadata: { run_id } }) };
    const result = await builder()
      .compile({ checkpointer })
      .invoke(input as null, config);
    const [open] = (result as { __interrupt__?: { id: string; value: string }[] }).__interrupt__ ?? [];
    return { ...result, open: open?.value, id: open?.id as string };
  };
  return { call, id: (await call({ said: [] })).id, thread: configurable.thread_id };
}
const yes = () => new Command({ resume: 'yes' });

describe.each(Object.entries(shapes))('with three questions in %s', (_, builder) => {
  it.each(['sync', 'async', 'exit'] as const)('a repeated call answers only one (%s)', async (durability) => {
    const { call, thread } = await asked(builder, durability);
    for (const _ of [1, 2]) expect((await call(yes(), 'a')).open).toBe('pay');
    expect((await call(null)).open).toBe('pay');
    expect((await call(new Command({ resume: 'no' }), 'b')).open).toBe('ship');
    await new MeshSaver(mesh).prune([thread]);
    expect((await call(yes(), 'a')).open).toBe('ship');
    expect((await call(yes(), 'c')).said).toEqual(['draft: yes', 'pay: no', 'ship: yes']);
  });

  it('an answer by id needs no run_id', async () => {
    const { call, id } = await asked(builder);
    const answer = (to: string) => call(new Command({ resume: { [to]: 'yes' } }));
    const next = await answer(id);
    expect((await answer(id)).open).toBe('pay');
    expect((await answer(next.id)).open).toBe('ship');
  });

  it.each(['draft', 'pay'])("an answer counts once if the node fails before '%s'", async (question) => {
    for (const form of ['bare', 'by id', 'then none']) {
      const { call, id } = await asked(builder);
      const answer = () => (form === 'by id' ? new Command({ resume: { [id]: 'yes' } }) : yes());
      failsAt = question;
      await expect(call(answer(), 'a')).rejects.toThrow('down');
      expect((await (form === 'then none' ? call(null) : call(answer(), 'a'))).open, form).toBe('pay');
    }
  });

  it('an answer counts once, at whichever write the process dies', async () => {
    for (let [allowed, isCut] = [0, true]; isCut; allowed++) {
      const { call } = await asked(builder);
      let left = allowed;
      const dying = watched(mesh, (method) => {
        if (['set', 'compareAndSet', 'delete'].includes(method) && left-- <= 0) throw new Error('dead');
      });
      await Promise.allSettled([call(yes(), 'a', new MeshSaver(dying))]);
      isCut = left < 0;
      expect((await call(yes(), 'a')).open, `after ${allowed} writes`).toBe('pay');
    }
  });
});

it('gives a repeated answer by id to the one of two nodes that failed', async () => {
  const sideBySide = () =>
    new StateGraph(State)
      .addNode('draft', ask('draft'))
      .addNode('pay', ask('pay'))
      .addEdge(START, 'draft')
      .addEdge(START, 'pay');
  const { call, thread } = await asked(sideBySide as never);
  const { tasks } = await sideBySide()
    .compile({ checkpointer: new MeshSaver(mesh) })
    .getState({ configurable: { thread_id: thread } });
  const resume = Object.fromEntries(tasks.map(({ interrupts }) => [interrupts[0]?.id, 'yes']));
  failsAt = 'pay';
  await expect(call(new Command({ resume }), 'a')).rejects.toThrow('down');
  expect((await call(new Command({ resume }), 'a')).said).toEqual(['draft: yes', 'pay: yes']);
});

it('applies the update of a repeated command once', async () => {
  for (const isNamed of [false, true]) {
    const { call, id } = await asked(inNodes as never);
    const command = () => new Command({ resume: isNamed ? { [id]: 'yes' } : 'yes', update: { updates: 1 } });
    for (const _ of [1, 2]) expect(await call(command(), 'a')).toMatchObject({ open: 'pay', updates: 1 });
    await call(yes(), 'b');
    expect(await call(yes(), 'c')).toMatchObject({ open: undefined, updates: 1 });
  }
});

it('takes different answers under one run_id, and ends a loop that gives the same', async () => {
  const { call } = await asked(inOneNode);
  await call(yes(), 'turn');
  expect((await call(new Command({ resume: 'no' }), 'turn')).open).toBe('ship');
  const saver = new MeshSaver(mesh);
  const loop = async () => {
    while ((await call(yes(), 'turn', saver)).open !== undefined);
  };
  await expect(loop()).rejects.toThrow('a metadata.run_id of its own');
});
