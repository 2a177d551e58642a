/** A node that serves agents over A2A. Its arguments are the name of the mesh and its addresses. */
import { createMesh } from 'quorate';
import { a2aHandler } from 'quorate/a2a';
import { serveWeb } from '../../src/integrations/web/server.ts';

const [name = '', ...bootstrap] = process.argv.slice(2);
const mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, bootstrap });
const answer = a2aHandler(mesh, { agents: ['teller', 'booker', 'fragile'], token: 'secret', attempts: 2 });
const { address } = await serveWeb({ port: 0, routes: { '/agents/': { answer } } });
process.once('disconnect', () => process.exit());
process.on('message', async () => {
  await mesh.registry.register('fragile', () => process.kill(process.pid, 'SIGKILL'));
});
process.send?.(address);
