// The server, of which three run. Each hosts chats, grants tokens, and serves the page and its WebSocket.
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createMesh } from 'quorate';
import { chatAgent } from 'quorate/ai-sdk';
import { serveClients } from 'quorate/http';
import { fileAt, type Reply } from './files.ts';
import { userOf } from './login.ts';
import { model } from './model.ts';

const { pid } = process; // The page shows it, so that you know what to kill.

await using mesh = await createMesh({ mode: 'cluster', mesh: 'example-chat' });
chatAgent(mesh, 'chat', ({ subject }) => ({
  model,
  instructions: `You help ${subject}.`,
  ui: { messageMetadata: ({ part }) => (['text-start', 'finish'].includes(part.type) ? { pid } : undefined) },
}));

async function answer(request: IncomingMessage): Promise<Reply> {
  const user = userOf(request);
  if (request.url === '/session') return [200, 'application/json', JSON.stringify({ user, pid })];
  if (request.url !== '/token') return fileAt(request.url);
  if (user === undefined) return [401, 'text/plain', 'Sign in first.'];
  // This is all that the page may do. The name comes from the login, and never from the page.
  return [200, 'text/plain', await mesh.access.grant({ subject: user, agents: [`chat/${user}`] })];
}

await using server = createServer(async (request, response) => {
  const [status, type, body] = await answer(request).catch((error): Reply => {
    console.error(`Cannot serve ${request.url}: ${error}`);
    return [500, 'text/plain', "It failed. The server's log has the cause."];
  });
  response.writeHead(status, { 'content-type': `${type}; charset=utf-8`, 'cache-control': 'no-store' }).end(body);
});
await using _gateway = serveClients(mesh, { server });
await once(server.listen(0, '127.0.0.1'), 'listening');

// It runs for as long as hosts.ts, which has started it.
if (process.connected) {
  process.send?.((server.address() as AddressInfo).port);
  await once(process, 'disconnect');
}
