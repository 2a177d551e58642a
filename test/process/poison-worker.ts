/** A process that runs the workflows `poison` and `mail`. Its arguments are the name of the mesh and its addresses. */
import { setTimeout as delay } from 'node:timers/promises';
import { createMesh } from 'quorate';

const [name = '', ...bootstrap] = process.argv.slice(2);
const mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, bootstrap });
mesh.workflows.define('poison', async (flow) => {
  await flow.step('charge', () => 1, { undo: () => undefined });
  await delay(20);
  process.kill(process.pid, 'SIGKILL');
  await flow.step('ship', () => 2);
});
mesh.workflows.define('mail', async (flow) => {
  await flow.step('write', () => delay(100));
  return flow.event('sent');
});
process.once('disconnect', () => process.exit());
