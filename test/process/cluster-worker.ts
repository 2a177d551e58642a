/** A program that `node:cluster` runs in several workers, each with a node on the default address. */
import cluster, { type Worker } from 'node:cluster';
import { createMesh } from 'quorate';

interface Started {
  readonly address: string;
  readonly alive: number;
}

if (cluster.isPrimary) {
  const start = (env: Record<string, string>): Promise<Started> =>
    new Promise((resolve) => cluster.fork(env).once('message', resolve));
  const first = await start({});
  const second = await start({ JOIN: first.address });
  process.send?.([first, second]);
  for (const worker of Object.values(cluster.workers ?? {}) as Worker[]) worker.kill();
} else {
  const { JOIN } = process.env;
  const bootstrap = JOIN === undefined ? [] : [JOIN];
  const mesh = await createMesh({ mode: 'cluster', bootstrap, membership: { joinTimeoutMs: 3_600_000 } });
  const { addresses, members } = mesh.status();
  process.send?.({ address: addresses[0], alive: members.alive });
}
