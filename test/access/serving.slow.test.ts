import { afterAll, expect, it } from 'vitest';
import { servedMesh } from './serving.ts';

const { mesh, serve } = await servedMesh();
afterAll(() => mesh.stop());

it('a run that ends each of its workers fails in the end', async () => {
  const run = await mesh.workflows.start('poison');
  for (let losses = 0; losses < 16; losses++) {
    const worker = await serve({ type: 'workflow', name: 'poison' });
    const { id } = await worker.next('run');
    await worker.send({ type: 'turn', id, calls: [{ type: 'step', call: 0, name: 'crash', options: {} }] });
    expect((await worker.next('step')).attempt).toBe(1);
    await worker.leave();
  }
  await (await serve({ type: 'workflow', name: 'poison' })).next('ready');
  await expect(run.result()).rejects.toThrow('16 processes');
});
