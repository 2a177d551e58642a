/** Terms speak of a state as the newest code sees it, also for agents that have slept through the deploy. */
import { expect, it } from 'vitest';
import type { StateShape } from '../../../src/agents/shared/states/stored-form.ts';
import { migrationOf } from '../../../src/control/serving/client-state.ts';
import { stateForTerms } from '../../../src/features/selections/node/scanners/shapes.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const first = defineAgent({
  name: 'chat',
  state: { tokens: 0 },
  actions: { add: ({ state }, tokens: number) => (state.tokens += tokens) },
});

async function withSleepers() {
  const sim = await simulateMesh({ nodes: 2 });
  await using chats = sim.nodes[0].agents.host(first);
  for (const key of 'abc') await chats.get(key).add(500);
  return sim;
}

it('a host finds unmigrated agents, and another node says that it has left them out', async () => {
  await using sim = await withSleepers();
  const [host, other] = sim.nodes;
  const second = defineAgent({
    name: 'chat',
    state: { cost: { tokens: 0 } },
    stateVersion: 2,
    migrate: ({ tokens }: { tokens: number }) => ({ cost: { tokens } }),
    actions: { add: ({ state }, tokens: number) => (state.cost.tokens += tokens) },
  });
  await host.agents.host(second).get('a').add(1);
  await sim.advance(5_000);
  const where = 'kind=chat state.cost.tokens>100';
  expect(await host.agents.select(where).count()).toMatchObject({ total: 3, isExact: true });
  expect(await other.agents.select(where).count()).toMatchObject({
    total: 1,
    isExact: false,
    unreadable: {
      count: 2,
      items: [{ id: 'chat/b', error: expect.stringContaining('not migrated') }, { id: 'chat/c' }],
    },
  });
  expect(await other.agents.select('kind=chat').count()).toMatchObject({ total: 3, isExact: true });
});

it('every node gives a sleeping agent the default of a newer field', async () => {
  await using sim = await withSleepers();
  sim.nodes[0].agents.host(
    defineAgent({ name: 'chat', state: { tokens: 0, plan: 'free' }, queries: { plan: ({ state }) => state.plan } }),
  );
  await sim.advance(5_000);
  for (const { agents } of sim.nodes)
    expect(await agents.select('kind=chat state.plan=free').count()).toMatchObject({ total: 3, isExact: true });
});

it('a state is left out if a client migrates it, or if its defaults are too large to describe', () => {
  const shape = { stateVersion: 2, isDefined: true };
  const own = { name: 'chat', initialState: { cents: 0 }, ...shape, ...migrationOf(shape) } as StateShape;
  expect(() => stateForTerms('chat', { own, described: shape }, { euros: 1 }, [])).toThrow('not migrated');
  const described = { stateVersion: 1, isDefined: true, lacksDefaults: true };
  const read = (field: string) => stateForTerms('chat', { described }, { euros: 1 }, [['state', field]]);
  expect(read('euros')).toEqual({ euros: 1 });
  expect(() => read('plan')).toThrow('may have a default');
});
