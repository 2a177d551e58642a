/** LangGraph's threads and the sessions of OpenAI Agents in a home. */
import { emptyCheckpoint } from '@langchain/langgraph-checkpoint';
import { expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';
import { MeshSession } from '../../../src/openai-agents.ts';
import { simulateMesh } from '../../../src/testing.ts';

const home = { home: 'byKey' } as const;
const item = { role: 'user', content: 'Hello' } as const;
const put = (saver: MeshSaver, thread_id: string) =>
  saver.put({ configurable: { thread_id } }, emptyCheckpoint(), { source: 'input', step: -1, parents: {} }, {});
const threadsOf = async (saver: MeshSaver) =>
  (await Array.fromAsync(saver.list({}), ({ config }) => config.configurable?.['thread_id'])).sort();
const keysIn = (mesh: Mesh, map: string) => Array.fromAsync(mesh.coordination.map(map).entries(), ({ key }) => key);

it('go on while their home is cut off, are reached from anywhere, and leave the root its own', async () => {
  await using sim = await simulateMesh({
    nodes: [{}, { mode: 'hybrid', zone: 'shop' }, { home: 'eu' }],
    validators: 1,
  });
  const [office, shop] = sim.nodes;
  await sim.advance(5_000);
  sim.partition([shop]);
  await sim.advance(20_000);
  await put(new MeshSaver(shop, home), 'shop/ada');
  await new MeshSession(shop, 'shop/ada', home).addItems([item]);
  const saver = new MeshSaver(office, home);
  await put(saver, 'eu/bo');
  await expect(put(saver, 'shop/cy')).rejects.toMatchObject({ data: { home: 'shop' } });
  sim.heal();
  await sim.advance(30_000);
  expect([await keysIn(office, 'langgraph.checkpoints'), await keysIn(office, 'openai-agents/sessions')]).toEqual([
    [],
    [],
  ]);

  await put(new MeshSaver(office), 'shop/old');
  expect([await threadsOf(saver), await threadsOf(new MeshSaver(office))]).toEqual([
    ['eu/bo', 'shop/ada'],
    ['shop/old'],
  ]);
  expect(await new MeshSession(office, 'shop/ada', home).getItems()).toEqual([item]);
  await saver.deleteThread('shop/ada');
  expect(await keysIn(shop, 'zone/shop/langgraph.checkpoints')).toEqual([]);

  await expect(put(saver, 'shopp/ada')).rejects.toThrow("no home 'shopp'");
  await expect(put(saver, '/ada')).rejects.toThrow('must begin with a home');
  expect(() => new MeshSession(office, 'ada', home)).toThrow("no home 'ada'");
});

it('need no home in one process, and refuse a rule that they lack', async () => {
  await using mesh = await createMesh();
  const saver = new MeshSaver(mesh, home);
  await put(saver, 'shop/ada');
  expect(await threadsOf(saver)).toEqual(['shop/ada']);
  expect(() => new MeshSaver(mesh, { home: 'spread' as never })).toThrow("must be 'byKey'");
});
