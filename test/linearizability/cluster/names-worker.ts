/** A node of `npm run soak -- names`. It answers each message of its parent with its usage. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { serveClients } from '../../../src/http.ts';
import { createMesh, type MeshOptions } from '../../../src/index.ts';
import { keepMs, repeat, usage } from './load.ts';
import { usesOfAgents, usesOfClients, usesOfCoordination, usesOfWork } from './names.ts';

export interface NamesSetup {
  readonly options: MeshOptions;
  /** Between two rounds of each use. */
  readonly pauseMs: number;
}

process.on('disconnect', () => process.exit());
const { options, pauseMs }: NamesSetup = JSON.parse(process.argv[2] ?? '');
const mesh = await createMesh(options);
await mesh.coordination.counter('started').add(1, { timeoutMs: 120_000 });
const server = createServer();
serveClients(mesh, { server, keepKeysMs: keepMs });
await once(server.listen(0, '127.0.0.1'), 'listening');
const { port } = server.address() as AddressInfo;

const uses = Object.entries({
  ...usesOfAgents(mesh),
  ...usesOfWork(mesh),
  ...usesOfCoordination(mesh),
  ...usesOfClients(mesh, `ws://127.0.0.1:${port}`),
});
process.on('message', () => process.send?.(usage()));
process.send?.('ready');
for (const [part, use] of uses) {
  void repeat(part, pauseMs, (round) => use(`new-${part}-${options.name}-${round}`));
  await delay(pauseMs / uses.length);
}
