/**
 * Lists the source files that one warm durable call runs through, from a client to a validator's disk and back.
 * A file counts if each of several calls runs one of its functions.
 * `--functions` also lists those functions, each with its line and the number of times that one call runs it.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { Session } from 'node:inspector/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

/** The call that is being observed. It holds timers back for a limited time, in case it needs one of them. */
let observed: { readonly holdsUntil: number } | undefined;

// On a slow machine, periodic work would fall into every call. So a call runs only the timers that it has set itself.
for (const name of ['setTimeout', 'setInterval'] as const) {
  const set = globalThis[name];
  const setHeld = (fire: (...given: unknown[]) => void, ms?: number, ...given: unknown[]): NodeJS.Timeout => {
    const setter = observed;
    const timer: NodeJS.Timeout = set(() => {
      if (observed !== undefined && observed !== setter && performance.now() < observed.holdsUntil) timer.refresh();
      else fire(...given);
    }, ms);
    return timer;
  };
  Object.assign(globalThis, { [name]: setHeld });
}

const inspector = new Session();
inspector.connect();
await inspector.post('Profiler.enable');
await inspector.post('Profiler.startPreciseCoverage', { callCount: true });
// V8 counts only the functions that it compiles from now on.
const { createMesh, defineAgent } = await import('../src/index.ts');
const { serveClients } = await import('../src/http.ts');
const { connect } = await import('../src/client.ts');

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-path-'));
const mesh = await createMesh({ mode: 'cluster', discover: false, dataDir, coordination: { validators: ['self'] } });
mesh.agents.host(
  defineAgent({
    name: 'account',
    state: { credits: 0 },
    clients: ['topUp'],
    actions: {
      async topUp({ state, flow }, amount: number) {
        state.credits += await flow.step('charge', () => amount);
        return state.credits;
      },
    },
  }),
);
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
serveClients(mesh, { server });
const token = await mesh.access.grant({ subject: 'ada', agents: ['account/ada'] });
const client = await connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { token });

const source = new URL('../src/', import.meta.url).href;

interface Entered {
  readonly file: string;
  readonly name: string;
  readonly offset: number;
  readonly times: number;
}

/** Returns the functions of `src` that have run since it was last called. */
async function takeEntered(): Promise<Entered[]> {
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  return result
    .filter(({ url }) => url.startsWith(source))
    .flatMap(({ url, functions }) =>
      functions.flatMap(({ functionName: name, ranges: [whole] }) =>
        whole?.count ? [{ file: url.slice(source.length), name, offset: whole.startOffset, times: whole.count }] : [],
      ),
    );
}

const calls: Map<string, Entered[]>[] = [];
// The first call wakes the agent.
await client.call('account/ada', 1, { method: 'topUp' });
while (calls.length < 8) {
  observed = { holdsUntil: performance.now() + 5_000 };
  await client.call('account/ada', 1, { method: 'topUp' });
  await pause(20);
  calls.push(Map.groupBy(await takeEntered(), ({ file }) => file));
}
observed = undefined;
const files = calls.map((call) => new Set(call.keys())).reduce((common, next) => common.intersection(next));

for (const file of [...files].sort()) {
  const text = readFileSync(new URL(file, source), 'utf8');
  console.log(String(text.split('\n').length).padStart(4), file);
  if (!process.argv.includes('--functions')) continue;
  const entered = calls.flatMap((call) => call.get(file) ?? []);
  for (const [offset, runs] of Map.groupBy(entered, ({ offset }) => offset)) {
    if (runs.length < calls.length) continue;
    const line = text.slice(0, offset).split('\n').length;
    console.log(`       ${runs[0]?.name || '(anonymous)'}:${line} ×${Math.min(...runs.map(({ times }) => times))}`);
  }
}
console.log(`A warm call enters ${files.size} files.`);
await client.close();
await mesh.stop();
server.close();
rmSync(dataDir, { recursive: true });
