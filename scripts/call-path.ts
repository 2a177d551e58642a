/**
 * Lists the source files that one warm durable call runs through, from a client to a validator's disk and back.
 * A file counts if each of several calls runs one of its functions, which leaves out the work of timers.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { Session } from 'node:inspector/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

const inspector = new Session();
inspector.connect();
await inspector.post('Profiler.enable');
await inspector.post('Profiler.startPreciseCoverage', { callCount: true });
// V8 counts only the functions that it compiles from now on.
const { createMesh, durable } = await import('../src/index.ts');
const { serveClients } = await import('../src/http.ts');
const { connect } = await import('../src/client.ts');

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-path-'));
const mesh = await createMesh({ mode: 'cluster', discover: false, dataDir, coordination: { validators: ['self'] } });
mesh.agents.define(
  'account',
  ({ state }) => ({
    topUp: durable(async (flow, amount: number) => (state.credits += await flow.step('charge', () => amount))),
  }),
  { idleMs: 60_000, initialState: { credits: 0 } },
);
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
serveClients(mesh, { server });
const token = await mesh.access.grant({ subject: 'ada', agents: ['account/ada'] });
const client = await connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { token });

const source = new URL('../src/', import.meta.url).href;
let common: Set<string> | undefined;
for (let call = 0; call < 12; call++) {
  await client.call('account/ada', 1, { method: 'topUp' });
  await pause(20);
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  const ran = result.filter(
    ({ url, functions }) => url.startsWith(source) && functions.some(({ ranges }) => ranges[0]?.count),
  );
  const files = new Set(ran.map(({ url }) => url));
  common = common?.intersection(files) ?? files;
}
for (const url of [...(common ?? [])].sort()) {
  console.log(String(readFileSync(new URL(url), 'utf8').split('\n').length).padStart(4), url.slice(source.length));
}
console.log(`${common?.size} files`);
await client.close();
await mesh.stop();
server.close();
rmSync(dataDir, { recursive: true });
