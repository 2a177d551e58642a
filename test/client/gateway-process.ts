/** A gateway in a process of its own, which tells its parent where it listens. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createMesh } from 'quorate';
import { serveClients } from 'quorate/http';

const mesh = await createMesh();
await mesh.registry.register('echo', (message: unknown) => message);
const limits = { requestsPerSecond: 100_000 };
const token = await mesh.access.grant({
  subject: 'ada',
  agents: ['echo'],
  maps: [{ name: 'm', can: ['read', 'write'] }],
  streams: [{ name: 's', can: ['read', 'write'] }],
  limits,
});
const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1', () =>
  process.send?.({ token, url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}` }),
);
serveClients(mesh, { server });
process.on('disconnect', () => process.exit());
