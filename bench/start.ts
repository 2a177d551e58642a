/**
 * Measures start-up cost: the processor time of minimal programs, and of all members while a node joins a mesh of 100.
 *
 *   npm run bench -- start [--json] -- --runs 15 --members 100 --joins 20
 *
 * It measures the published code, in separate processes. The reference is an empty Node.js program.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildPackageIn } from '../scripts/build.ts';
import { benchArguments, quantile, report } from './harness.ts';

const { json, runs, members, joins } = benchArguments({ runs: 15, members: 100, joins: 20 });

const folder = mkdtempSync(join(tmpdir(), 'quorate-start-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
const write = (name: string, text: string): string => {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
};
await buildPackageIn(folder);

/** On exit, each program reports its resource usage and its number of loaded files on a separate pipe. */
const meter = write(
  'meter.cjs',
  `process.on('exit', () => {
  const { user, system } = process.cpuUsage();
  require('node:fs').writeSync(3, JSON.stringify({ cpuMs: (user + system) / 1000 }));
});`,
);
const counter = write(
  'counter.cjs',
  `let modules = -1; // Does not count the program itself.
require('node:module').registerHooks({ load: (url, context, next) => (modules += url.startsWith('file:'), next(url, context)) });
process.on('exit', () => require('node:fs').writeSync(3, JSON.stringify({ modules })));`,
);
const program = (name: string, options: string): string =>
  write(
    name,
    `import { createMesh } from './dist/index.js';
const mesh = await createMesh(${options});
await mesh.stop();
process.exit();`,
  );

const environment = { QUORATE_RUNTIME_DIR: join(folder, 'run'), QUORATE_STATE_DIR: join(folder, 'state') };
mkdirSync(environment.QUORATE_RUNTIME_DIR, { mode: 0o700 });

function measure<Figures>(args: readonly string[]): Figures {
  const { status, output } = spawnSync(process.execPath, args, {
    env: { ...process.env, ...environment, NODE_OPTIONS: '' },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  if (status !== 0) throw new Error(`node ${args.join(' ')} ended with ${status}: ${output[2]}`);
  return JSON.parse(output[3] ?? '');
}

const programs = {
  bareCpuMs: ['--eval', ''],
  helpCpuMs: [join(folder, 'dist', 'cli', 'main.js'), '--help'],
  localCpuMs: [program('local.js', '')],
  clusterCpuMs: [program('cluster.js', "{ mode: 'cluster' }")],
} as const;
const names = Object.keys(programs) as (keyof typeof programs)[];
const samples = Object.fromEntries(names.map((name) => [name, [] as number[]]));
// Alternate the programs, so that background load affects all equally. The first round fills the compile cache of
// the command line, and founds the mesh.
for (let run = -1; run < runs; run++) {
  for (const name of names) {
    const { cpuMs } = measure<{ cpuMs: number }>(['--require', meter, ...programs[name]]);
    if (run >= 0) samples[name]?.push(cpuMs);
  }
}
const modules = (name: keyof typeof programs): number =>
  measure<{ modules: number }>(['--require', counter, ...programs[name]]).modules;
const joining = [join(import.meta.dirname, 'start', 'join.ts'), join(folder, 'dist', 'index.js'), members, joins];

report(
  `Starting, ${runs} runs each`,
  {
    ...Object.fromEntries(names.map((name) => [name, quantile(samples[name] ?? [], 0.5)])),
    importLocalModules: modules('localCpuMs'),
    importClusterModules: modules('clusterCpuMs'),
    [`joinMeshOf${members}CpuMs`]: measure<{ cpuMs: number }>(joining.map(String)).cpuMs,
  },
  json,
);
