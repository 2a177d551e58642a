// Makes this process a node of the mesh. The settings are explained in .env.
import { existsSync } from 'node:fs';
import { createMesh, type Mesh } from 'quorate';
import { serveControl } from 'quorate/admin';

if (existsSync('.env')) process.loadEnvFile();

const words = (text = ''): string[] => text.split(/[\s,]+/).filter(Boolean);

export async function joinMesh(): Promise<Mesh> {
  const { MESH, LISTEN, ANNOUNCE, BOOTSTRAP, DATA_DIR, TAKE_OVER, QUORATE_NETWORK_KEY } = process.env;
  if (LISTEN && !QUORATE_NETWORK_KEY) {
    throw new Error('LISTEN needs QUORATE_NETWORK_KEY, or anybody could join. Run: npx quorate keygen --network');
  }
  const bootstrap = words(BOOTSTRAP);
  const mesh = await createMesh({
    mode: 'cluster',
    mesh: MESH || 'my-app',
    bootstrap,
    announce: words(ANNOUNCE),
    ...(LISTEN && { listen: words(LISTEN) }),
    ...(DATA_DIR && { dataDir: DATA_DIR }),
    ...(TAKE_OVER && !/^(0|false|no)$/i.test(TAKE_OVER) && { archive: { takeOver: true } }),
    ...(QUORATE_NETWORK_KEY && { networkKey: QUORATE_NETWORK_KEY }),
  });
  await serveControl(mesh, { bootstrap }); // For `quorate status`, `doctor`, `backup` and the other commands.
  return mesh;
}

/** Returns a signal that aborts on Ctrl-C or SIGTERM, and when the node stops by itself. */
export function shutdownSignal(mesh: Mesh): AbortSignal {
  const shutdown = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => shutdown.abort());
  mesh.on('stopped', () => {
    if (!shutdown.signal.aborted) process.exitCode = 1; // So that your process manager restarts it.
    shutdown.abort();
  });
  return shutdown.signal;
}
