/** Gateways on loopback that end with the test, and a client that speaks plain frames. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { type GatewayOptions, serveClients } from '../../src/http.ts';
import { type AccessGrant, defineAgent, type Mesh } from '../../src/index.ts';
import type { Json } from '../integrations/http/api.ts';
import { node } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';

export async function serve(mesh: Mesh, options: GatewayOptions = {}) {
  const server = createServer((_, response) => response.end('page'));
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  const gateway = serveClients(mesh, { server, ...options });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cut = () => {
    for (const socket of sockets.splice(0)) socket.destroy();
  };
  onTestFinished(() => {
    cut();
    server.close();
    return gateway.close();
  });
  return { server, gateway, sockets, cut, url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

const all = [{ prefix: '' }];
const written = [{ prefix: '', can: ['read', 'write'] }] as const;
export const grant = (mesh: Mesh, more: Partial<AccessGrant> & { expiresInMs?: number } = {}) =>
  mesh.access.grant({
    subject: 'ada',
    agents: all,
    maps: written,
    streams: written,
    tasks: all,
    variables: [{ prefix: '', can: ['read', 'write', 'report'] }],
    ...more,
  });

export async function served(options: GatewayOptions = {}) {
  const mesh = await node({ mode: 'local' });
  await mesh.registry.register('echo', (message: unknown) => message);
  return { mesh, token: await grant(mesh), ...(await serve(mesh, options)) };
}

const account = defineAgent({
  name: 'account',
  idleMs: 60_000,
  state: { total: 0 },
  actions: { pay: ({ state }, amount: number) => (state.total += amount) },
  queries: {
    total: ({ state }) => state.total,
    async *digits(_, text: string) {
      yield* text;
    },
  },
  clients: ['total', 'pay', 'digits'],
  publish: ({ total }) => ({ total }),
});
export const defineAccount = (mesh: Mesh) => mesh.agents.host(account);
export type Account = typeof account;

/** Returns a function that takes the next item. */
export function reader<T>(items: AsyncIterable<T>) {
  const iterator = items[Symbol.asyncIterator]();
  return async () => (await iterator.next()).value as T;
}

export async function plain(url: string, token: string) {
  const ws = new WebSocket(`${url}/v1/ws`, { headers: { authorization: `Bearer ${token}` } });
  const frames: Json[] = [];
  const parts: string[] = [];
  ws.on('error', ws.terminate).on('message', (data) => {
    parts.push(`${data}`.replace(/^[+=]/, ''));
    if (!`${data}`.startsWith('+')) frames.push(JSON.parse(parts.splice(0).join('')));
  });
  onTestFinished(() => ws.terminate());
  await pollUntil(() => frames.length > 0 || ws.readyState === ws.CLOSED);
  const ask = (id: number, op: string, args: object) => ws.send(JSON.stringify({ type: 'request', id, op, args }));
  return { ws, frames, ask };
}
