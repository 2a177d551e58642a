// A gateway that soon drops a silent client.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { serveClients } from 'quorate/http';

export default async function register(mesh) {
  const server = createServer().listen(0, '127.0.0.1');
  serveClients(mesh, { server, token: process.env.QUORATE_HTTP_TOKEN, admin: true, heartbeatMs: 3_000 });
  await once(server, 'listening');
  await mesh.registry.register('hasty-url', () => `ws://127.0.0.1:${server.address().port}`);
}
