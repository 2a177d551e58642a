import { expect, it } from 'vitest';
import type { Flow } from '../../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../../src/work/workflows/mesh-workflows.ts';
import { Scene } from '../scene.ts';

it.each([
  ['history', 10],
  ['history', 400],
  ['steps', 10],
  ['steps', 400],
] as const)('%s is of one run, if one with %i steps takes its id between two pages', async (what, count) => {
  const scene = new Scene();
  const work = async (flow: Flow, [name, steps]: [string, number]) => {
    await flow.map(Array.from({ length: steps }), () => flow.step(name, () => 1), { concurrency: 100 });
  };
  await scene.deploy({ work });
  const first = await scene.client.start('work', ['old', 300], { id: 'nightly' });
  await scene.resultOf(first);
  const store = scene.shared.node();
  const query = store.client.query.bind(store.client);
  let pages = 0;
  store.client.query = async (sent, options) => {
    if (++pages === 2) {
      await first.delete();
      await scene.pass(10);
      await scene.resultOf(await scene.client.start('work', ['new', count], { id: 'nightly' }));
    }
    return query(sent, options);
  };
  const names = (await new MeshWorkflows(store).get('nightly')[what]()).map(({ name }) => name);
  expect(names.filter((name) => name === 'old' || name === 'new')).toEqual(Array(count).fill('new'));
});
