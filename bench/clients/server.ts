/** A node with a gateway, and beside it a plain `ws` server that echoes. Its parent controls it through an agent. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { WebSocketServer } from 'ws';
import { serveClients } from '../../src/http.ts';
import { createMesh } from '../../src/index.ts';

const mesh = await createMesh();
const server = createServer().listen(0, '127.0.0.1');
const echo = new WebSocketServer({ port: 0, host: '127.0.0.1' });
echo.on('connection', (ws) => ws.on('message', (data, binary) => ws.send(data, { binary })));
await Promise.all([once(server, 'listening'), once(echo, 'listening')]);
const gateway = serveClients(mesh, { server });

const control = {
  grant: (subjects: string[]) =>
    Promise.all(subjects.map((subject) => mesh.access.grant({ subject, agents: ['echo'] }))),
  revoke: (subject: string) => mesh.access.revoke({ subject }),
  measure() {
    globalThis.gc?.();
    return { rss: process.memoryUsage.rss(), connections: gateway.connections };
  },
};
export type Control = typeof control;
await mesh.registry.register('control', control);
await mesh.registry.register('echo', (message: unknown) => message);

const [url, echoUrl] = [server, echo].map((one) => `ws://127.0.0.1:${(one.address() as AddressInfo).port}`);
const token = await mesh.access.grant({
  subject: 'bench',
  agents: ['echo', { name: 'control', methods: Object.keys(control) }],
  limits: { requestsPerSecond: 1e6 },
});
process.send?.({ url, echoUrl, token });
process.on('disconnect', () => process.exit());
