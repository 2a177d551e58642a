/** Lists, and the versions of a state. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

interface Edit {
  readonly items: string[];
  readonly length: number;
  readonly range: number[] | undefined;
  readonly fails: boolean;
}

const notes = defineAgent({
  name: 'notes',
  eager: true,
  actions: {
    async edit({ lists }, { items, length, range, fails }: Edit) {
      const list = lists.get<string>('notes');
      const pushed = list.push(...items);
      list.truncate(length);
      if (fails) throw new Error('It fails.');
      return [pushed, range && (await list.slice(...range))];
    },
  },
  queries: { all: ({ lists }) => Array.fromAsync(lists.get('notes')) },
});

it.each([1, 2])('a list holds what an array holds, through overlapping commits and sleep (seed %i)', async (seed) => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1, seed });
  let [random, saved] = [seed, [] as string[]];
  const below = (limit: number) => {
    random = (random * 48_271) % 2_147_483_647;
    return random % limit;
  };
  const { agents } = sim.nodes[1];
  const ada = agents.host(notes, { idleMs: 1_000 }).get('ada');
  for (let round = 0; round < 14; round++) {
    const [answers, expected]: [Promise<unknown>[], unknown[]] = [[], []];
    for (let turn = 0; turn < 30; turn++) {
      const items = Array.from({ length: below(4) }, () => `${below(1e6)}`.padEnd(below(3_000)));
      const model = [...saved];
      const pushed = model.push(...items);
      if (below(4) === 0) model.length = Math.max(0, model.length - below(8));
      const fails = below(6) === 0;
      if (!fails) saved = model;
      const range = below(3) === 0 ? [below(40) - 20, below(80) - 20] : undefined;
      answers.push(ada.edit({ items, length: model.length, range, fails }).catch(({ cause }) => cause.message));
      expected.push(fails ? 'It fails.' : [pushed, range && model.slice(...range)]);
      await sim.advance(below(4));
    }
    expect(await Promise.all(answers)).toEqual(expected);
    await agents.stop(ada.id);
  }
  expect(await ada.all()).toEqual(saved);
  expect(saved.length).toBeGreaterThan(100);
});

it('a state is migrated once, and hosts with older code leave it to the newer', async () => {
  await using sim = await simulateMesh({ nodes: 3, validators: 1 });
  const [caller, older, newer] = sim.nodes;
  const define = ({ agents }: Mesh, stateVersion: number) =>
    agents.host(
      defineAgent({
        name: 'log',
        idleMs: 1_000,
        state: { text: '' },
        actions: { add: ({ state }) => (state.text += stateVersion) },
        stateVersion,
        migrate: ({ text }: { text: string }, from) => ({ text: `(${text} of v${from})` }),
      }),
    );
  const ids = [...'abcdef'].map((key) => `log/${key}`);
  const addToAll = async () => {
    await sim.advance(4_000);
    await Promise.all(ids.map((id) => caller.call(id, null, { method: 'add', timeoutMs: 5_000 })));
  };
  const first = define(older, 1);
  await addToAll();
  await first[Symbol.asyncDispose]();
  define(newer, 2);
  await addToAll();
  define(older, 1);
  await addToAll();
  await newer.stop();
  await expect(addToAll()).rejects.toThrow('Its state has version 2');
  for (const id of ids)
    expect(await caller.agents.inspect(id)).toMatchObject({ state: { text: '(1 of v1)22' }, stateVersion: 2 });
});
