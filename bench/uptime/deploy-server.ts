/** One process of the application that `deploy.ts` restarts. It starts and stops as the chat template does. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { serveClients } from '../../src/http.ts';
import { createMesh, defineAgent, type MeshOptions } from '../../src/index.ts';

const modelCallMs = 30_000;

const assistant = defineAgent({
  name: 'assistant',
  state: { answers: 0 },
  actions: {
    async answer({ state, flow }) {
      await flow.step('model', ({ signal }) => {
        process.send?.('model call');
        return delay(modelCallMs, undefined, { signal });
      });
      return ++state.answers;
    },
  },
  queries: { answers: ({ state }) => state.answers },
  clients: ['answer', 'answers'],
});
export type Assistant = typeof assistant;

process.on('disconnect', () => process.exit());
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as MeshOptions);
mesh.agents.host(assistant);
const server = createServer();
const gateway = serveClients(mesh, { server });
await once(server.listen(Number(process.argv[3]), '127.0.0.1'), 'listening');
while (!mesh.health().ready) await delay(100);
const limits = { requestsPerSecond: 10_000, connections: 100, openRequests: 10_000 };
process.send?.({ token: await mesh.access.grant({ subject: 'bench', agents: [{ prefix: 'assistant/' }], limits }) });

await once(process, 'SIGTERM');
server.close();
await gateway.close();
await mesh.stop();
process.exit();
