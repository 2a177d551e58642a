// Stands in for your process manager and load balancer: three servers behind one port. It takes no part in the mesh.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';

export async function startHosts(port = 0): Promise<AsyncDisposable & { readonly url: string }> {
  const ports = new Map<ChildProcess, number>();
  let isStopping = false;

  async function start(): Promise<void> {
    const host = fork(join(import.meta.dirname, 'host.ts'));
    const [own] = await Promise.race([once(host, 'message'), once(host, 'exit').then(() => [])]);
    if (own === undefined) throw new Error(`Process ${host.pid} ended before it had joined the mesh.`);
    if (isStopping) return host.disconnect();
    ports.set(host, own);
    host.once('exit', async () => {
      ports.delete(host);
      await pause(3_000, undefined, { ref: false }); // Long enough to see that two processes will do.
      if (!isStopping) await start();
    });
  }

  await Promise.all([start(), start(), start()]);
  // Any server would do. With always the oldest, a page can ask which one has its WebSocket.
  const balancer = createServer({ noDelay: true }, (socket) => {
    const [oldest] = ports.values();
    if (oldest === undefined) socket.destroy();
    else pipeline(socket, connect({ port: oldest, host: '127.0.0.1', noDelay: true }), socket, () => socket.destroy());
  });
  await once(balancer.listen(port, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(balancer.address() as AddressInfo).port}/`,
    async [Symbol.asyncDispose]() {
      isStopping = true;
      balancer.close();
      const running = [...ports.keys()].filter((host) => host.connected);
      for (const host of running) host.disconnect();
      await Promise.all(running.map((host) => once(host, 'exit')));
    },
  };
}
