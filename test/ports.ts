import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { ignoring } from '../src/base/catching.ts';

const tried = new Set<number>();

/** The port lies below those that the system hands out, so the connections of other tests do not take it. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(20_000, 32_000);
    if (tried.has(port)) continue;
    tried.add(port);
    const server = createServer().listen(port, '127.0.0.1');
    if (!(await once(server, 'listening').catch(ignoring('EADDRINUSE')))) continue;
    await once(server.close(), 'close');
    return port;
  }
}
