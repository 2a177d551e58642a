/** Lists, and the versions of a state. */
import { expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it.each([1, 2])('a list holds what an array holds, through overlapping saves and sleep (seed %i)', async (seed) => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1, seed });
  let [random, model, saved] = [seed, [] as string[], [] as string[]];
  const below = (limit: number) => {
    random = (random * 48_271) % 2_147_483_647;
    return random % limit;
  };
  const factory = ({ lists, save }: AgentContext) => ({
    async work() {
      const list = lists.get<string>('notes');
      const saves = [];
      model = [...saved];
      for (let turn = 0; turn < 30; turn++) {
        const items = Array.from({ length: below(4) }, () => `${below(1e6)}`.padEnd(below(3_000)));
        expect(list.push(...items)).toBe(model.push(...items));
        if (below(4) === 0) model.length = Math.max(0, model.length - below(8));
        list.truncate(model.length);
        if (below(2) === 0) {
          saves.push(save(turn));
          saved = [...model];
        }
        const range = [below(40) - 20, below(80) - 20];
        if (below(3) === 0) expect(await list.slice(...range)).toEqual(model.slice(...range));
        await sim.advance(below(4));
      }
      await Promise.all(saves);
    },
    all: () => Array.fromAsync(lists.get('notes')),
  });
  const { agents } = sim.nodes[1];
  const ada = agents.define('notes', factory, { idleMs: 1_000 }).get('ada');
  for (let round = 0; round < 14; round++) await ada.work().then(() => agents.stop(ada.id));
  expect(await ada.all()).toEqual(saved);
  expect(saved.length).toBeGreaterThan(100);
});

it('a state is migrated once, and hosts with older code leave it to the newer', async () => {
  await using sim = await simulateMesh({ nodes: 3, validators: 1 });
  const [caller, older, newer] = sim.nodes;
  const define = ({ agents }: Mesh, stateVersion: number) =>
    agents.define('log', ({ state = '', save }: AgentContext<string>) => ({ add: () => save(state + stateVersion) }), {
      idleMs: 1_000,
      stateVersion,
      migrate: (state: string, from) => `(${state} of v${from})`,
    });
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
    expect(await caller.agents.inspect(id)).toMatchObject({ state: '(1 of v1)22', stateVersion: 2 });
});
