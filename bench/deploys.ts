/** `quorate check` against a live node with many open calls. `npm run bench -- deploys [--calls 10000] [--json]` */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { serveControl } from '../src/admin.ts';
import { createMesh } from '../src/index.ts';
import { account } from './deploys/account.ts';
import { benchArguments, report } from './harness.ts';

const { json, calls } = benchArguments({ calls: 10_000 });
const atOnce = 256;
const home = mkdtempSync(join(tmpdir(), 'quorate-deploys-'));
process.env['QUORATE_RUNTIME_DIR'] = join(home, 'run');
const coordination = { validators: ['self'] } as const;
const mesh = await createMesh({ mode: 'cluster', dataDir: join(home, 'node'), discover: false, coordination });
const control = await serveControl(mesh);
const accounts = mesh.agents.host(account);
const runs: string[] = [];

async function forEach<T>(items: Iterator<T> & Iterable<T>, act: (item: T) => Promise<unknown>): Promise<void> {
  const work = async (): Promise<void> => {
    for (const item of items) await act(item);
  };
  await Promise.all(Array.from({ length: atOnce }, work));
}

/** Opens calls until there are this many, and waits until all their agents sleep. */
async function fill(count: number): Promise<void> {
  const keys = Array.from({ length: count - runs.length }, (_, index) => `${runs.length + index}`);
  await forEach(keys.values(), async (key) => runs.push((await accounts.get(key).refund.start(20)).id));
  while (mesh.registry.query({ kind: 'account' }).length > 0) await sleep(100);
}

async function check(env: object = {}): Promise<{ stdout: string; stderr: string }> {
  const line = [
    join(import.meta.dirname, '../src/cli/main.ts'),
    'check',
    join(import.meta.dirname, 'deploys/account.ts'),
  ];
  const ran = await promisify(execFile)(process.execPath, ['--expose-gc', ...line], {
    env: { ...process.env, ...env },
  });
  if (!ran.stdout.includes(`${runs.length.toLocaleString('en-US')} open runs`)) throw new Error(ran.stdout);
  return ran;
}

const heapMB = async (): Promise<number> =>
  Number((await check({ QUORATE_BENCH_HEAP: '1' })).stdout.trim().split('\n').at(-1)) / 2 ** 20;

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}

await fill(Math.ceil(calls / 4));
const heapAtQuarterMB = await heapMB();
await fill(calls);
let progressLines = 0;
const checkS = await seconds(async () => {
  progressLines = (await check()).stderr.split('so far').length - 1;
});
const historyS = await seconds(() => forEach(runs.values(), (id) => mesh.workflows.get(id).history()));
const figures = { calls, checkS, historyS, progressLines, heapAtQuarterMB, heapMB: await heapMB() };
await control.stop();
await mesh.stop();
rmSync(home, { recursive: true });
report('deploys', figures, json);
