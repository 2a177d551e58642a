/** A process that runs the workflow `long`: each step has an effect at the agent `sink`. Its arguments are the name of the mesh and its addresses. */
import { createMesh } from 'quorate';

export interface Effect {
  readonly key: string;
  readonly token: number;
  readonly pid: number;
}

const [name = '', ...bootstrap] = process.argv.slice(2);
const mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, bootstrap });
for await (const _found of mesh.registry.watch({ capabilities: 'sink' })) break;
mesh.workflows.define('long', async (flow, steps: number) => {
  for (let step = 0; step < steps; step++) {
    await flow.step('write', ({ key, token }) => {
      return mesh.call('sink', { key, token, pid: process.pid } satisfies Effect);
    });
  }
});
process.once('disconnect', () => process.exit());
process.send?.(mesh.id);
