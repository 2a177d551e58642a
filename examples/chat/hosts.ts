// Keeps three processes running, as systemd or Kubernetes would. It takes no part in the mesh.
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

export interface Hosts extends AsyncDisposable {
  /** What a node needs to join them. */
  options(): { mesh: string; networkKey: string; bootstrap: string[] };
}

export async function startHosts(): Promise<Hosts> {
  // Without a key, any page that is open in your browser could join.
  const networkKey = randomBytes(32).toString('hex');
  const addresses = new Map<ChildProcess, string>();
  let isStopping = false;

  async function start(): Promise<void> {
    const host = fork(join(import.meta.dirname, 'host.ts'), { env: { ...process.env, CHAT_KEY: networkKey } });
    const [address] = await Promise.race([once(host, 'message'), once(host, 'exit')]);
    if (typeof address !== 'string') throw new Error(`Process ${host.pid} ended before it had joined the mesh.`);
    if (isStopping) return host.disconnect();
    addresses.set(host, address);
    host.once('exit', async () => {
      addresses.delete(host);
      await pause(3_000, undefined, { ref: false }); // Long enough to see that two processes will do.
      if (!isStopping) await start();
    });
  }

  await Promise.all([start(), start(), start()]);
  return {
    options: () => ({ mesh: 'example-chat', networkKey, bootstrap: [...addresses.values()] }),
    async [Symbol.asyncDispose]() {
      isStopping = true;
      const running = [...addresses.keys()].filter((host) => host.connected);
      for (const host of running) host.disconnect();
      await Promise.all(running.map((host) => once(host, 'exit')));
    },
  };
}
