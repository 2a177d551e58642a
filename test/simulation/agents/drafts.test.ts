/** A draft copies only the fields that its action reads, and programs cannot tell. */
import { afterEach, expect, it } from 'vitest';
import { type DefineAgentOptions, defineAgent, type Frozen, type Mesh, type QueryContext } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

let sim: SimulatedMesh<readonly [Mesh]>;
afterEach(() => sim.stop());

type Note = { text: string };
type Book = { views: number; due: Date; notes: Note[] };

async function hosted<
  Actions,
  Queries,
  State extends object = Book,
  Action extends string = never,
  Query extends string = never,
>(options: Partial<DefineAgentOptions<State, unknown, Actions, Queries, undefined, Action, Query>>) {
  type All = { all(context: QueryContext<State>): Frozen<State> };
  type Options = DefineAgentOptions<State, unknown, Actions, Queries & All, undefined, Action, Query>;
  sim = await simulateMesh({ nodes: 1 });
  const state = { views: 0, due: new Date(90_000), notes: [{ text: 'a' }, { text: 'b' }] };
  const kind = defineAgent({
    name: 'book',
    state,
    queries: { all: ({ state }: QueryContext<State>) => state },
    ...options,
  } as Options);
  return sim.nodes[0].agents.host(kind).get('one');
}

it('gives an action plain data that it may change, however it reads a field', async () => {
  const ways: Record<string, (state: Book) => Note[]> = {
    field: (state) => state.notes,
    spread: (state) => ({ ...state }).notes,
    values: (state) => Object.values(state).at(-1) as Note[],
    descriptor: (state) => Object.getOwnPropertyDescriptor(state, 'notes')!.value,
  };
  const book = await hosted({
    actions: {
      mark({ state }, way: string) {
        const notes = ways[way]!(state);
        notes[0]!.text += '!';
        return notes === state.notes && structuredClone(notes)[0]!.text;
      },
    },
  });
  for (const [index, way] of Object.keys(ways).entries()) expect(await book.mark(way)).toBe(`a!${'!'.repeat(index)}`);
});

it('keeps the parts that a call has not changed, and those of a call that throws', async () => {
  const seen: Frozen<Note[]>[] = [];
  const book = await hosted({
    actions: {
      view: ({ state }) => ++state.views,
      edit({ state }, text: string) {
        state.notes[1]!.text = text;
        if (text === 'bad') throw new Error('Refused.');
      },
    },
    queries: { look: ({ state }) => seen.push(state.notes) },
  });
  await book.look();
  await book.view();
  await expect(book.edit('bad')).rejects.toThrow('Refused.');
  await book.look();
  await book.edit('good');
  await book.look();
  expect(seen.map((notes) => notes[1]!.text)).toEqual(['b', 'b', 'good']);
  expect(seen[1]).toBe(seen[0]);
  expect(seen[2]![0]).toBe(seen[0]![0]);
});

it('lets metadata round a date that the action has not read, without changing the state', async () => {
  const book = await hosted({
    metadata: ({ due, views }) => ({ minute: views > 0 ? due.setUTCSeconds(0) : 0 }),
    actions: { view: ({ state }) => ++state.views },
  });
  await book.view();
  expect(await book.all()).toMatchObject({ views: 1, due: new Date(90_000) });
});

it.each([0, 10_000])('stores no change that a reader makes to bytes, and misses none after it (%i)', async (length) => {
  const spoil = ({ keys }: { keys: readonly Uint8Array[] }) => keys[0]!.fill(0).length;
  const book = await hosted({
    idleMs: 1_000,
    state: { views: 0, text: 'x'.repeat(length), keys: [Uint8Array.of(1, 2)] },
    local: ({ state }) => spoil(state),
    metadata: (state) => ({ length: state.views === 2 ? spoil(state) : 0 }),
    actions: {
      async view({ state, flow }) {
        state.views += 1;
        await flow.step('spoil', () => spoil(state));
      },
      clear: ({ state }) => spoil(state),
      key: ({ state }) => [...state.keys[0]!],
    },
    queries: { spoil: ({ state }) => spoil(state) },
  });
  for (const _ of [1, 2, 3]) await book.view();
  await book.spoil();
  expect(await book.key()).toEqual([1, 2]);
  await book.clear();
  await sim.advance(5_000);
  expect(await book.key()).toEqual([0, 0]);
});
