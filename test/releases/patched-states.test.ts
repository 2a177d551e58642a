/** A node of the last release joins a mesh that has patched states already. */
import { expect, it } from 'vitest';
import { type AgentContext, defineAgent, type Mesh } from '../../src/index.ts';
import { watchSaves } from '../agents/shared/states/watch-saves.ts';
import { addressOf, directory, meet, node } from '../mesh/mesh-nodes.ts';
import { defineSleeping } from './earlier-agents.ts';
import { isReleased, released } from './released-mesh.ts';

const agents = ['sleeping', 'strong'].flatMap((kind) => [10_000, 100_000].map((length) => ({ kind, length })));

const sleeping = defineAgent({
  name: 'sleeping',
  state: { views: 0, text: '' },
  actions: {
    view({ state }, length: number) {
      state.text = 'x'.repeat(length);
      return ++state.views;
    },
  },
});

function host(mesh: Mesh): Mesh {
  const book = ({ state = { views: 0, text: '' }, save }: AgentContext<{ views: number; text: string }>) => ({
    async view(length: number) {
      state = { views: state.views + 1, text: 'x'.repeat(length) };
      await save(state);
      return state.views;
    },
  });
  mesh.agents.define('strong', book, { consistency: 'strong' });
  if (isReleased(mesh)) defineSleeping(mesh, 'sleeping', book, { idleMs: 60_000 });
  else mesh.agents.host(sleeping, { idleMs: 60_000 });
  return mesh;
}

async function expectViews(mesh: Mesh, views: number): Promise<void> {
  for (const { kind, length } of agents)
    expect(await mesh.agents.get<{ view(length: number): number }>(kind, String(length)).view(length)).toBe(views);
}

/**
 * Views all agents until the last save of each is a patch, and returns the number of views. A supervised agent saves
 * whole after its host has reconciled its spec, which may happen between any two views.
 */
async function patchAll(mesh: Mesh, saves: ReturnType<typeof watchSaves>): Promise<number> {
  for (let views = 1; ; views++) {
    const before = saves.count('patch');
    await expectViews(mesh, views);
    if (saves.count('patch') - before === agents.length) return views;
  }
}

it('it reads and runs them, and so does a node of today after it', async () => {
  using saves = watchSaves();
  const validator = await node({ dataDir: await directory(), coordination: { validators: ['self'] } });
  const options = { bootstrap: [addressOf(validator)] };
  const present = host(await node(options));
  const views = await patchAll(present, saves);

  const old = host(await released(options));
  await meet(old, present);
  expect((await old.agents.inspect('sleeping/10000'))?.state).toMatchObject({ views });
  await present.stop();
  for (const more of [1, 2]) await expectViews(old, views + more);
  await meet(old, host(await node(options)));
  await old.stop();
  await expectViews(validator, views + 3);
});
