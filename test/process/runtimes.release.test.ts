/** The README's program on Bun and Deno. They are fetched here, so that `npm ci` does without them. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { buildPackageIn } from '../../scripts/build.ts';
import { withoutSlowness } from '../slowness.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-runtimes-'));
const fetched = join(folder, 'runtimes');
const { platform, arch } = process;

/** The packages `bun` and `deno` take their programs from these, with an install script. */
const bun = `@oven/bun-${platform}-${arch === 'arm64' ? 'aarch64' : arch}`;
const deno = `@deno/${platform}-${arch}${platform === 'linux' ? '-glibc' : ''}`;
const versions = { [bun]: '1.5.0', [deno]: '2.9.6' };
const commands = {
  node: [process.execPath],
  bun: [join(fetched, 'node_modules', bun, 'bin/bun'), '--no-install'],
  deno: [join(fetched, 'node_modules', deno, 'deno'), 'run', '--allow-all', '--cached-only', '--no-lock'],
} as const;
type Runtime = keyof typeof commands;

/** No update checks, no crash reports, and no caches in the home directory. */
const quiet = {
  DO_NOT_TRACK: '1',
  BUN_RUNTIME_TRANSPILER_CACHE_PATH: '0',
  DENO_NO_UPDATE_CHECK: '1',
  DENO_DIR: join(folder, 'deno'),
  NO_COLOR: '1',
};

const readme = readFileSync(join(import.meta.dirname, '../../README.md'), 'utf8');
const [, agent = ''] = /```js agent\.mjs\n(.*?)```/s.exec(readme) ?? [];
const inMesh = (body: string): string => `import { createMesh } from 'quorate';
const mesh = await createMesh({ mode: 'cluster' });
${body}
await mesh.stop();`;
const programs = {
  'build.mjs': inMesh("console.log('build', await mesh.coordination.counter('builds').add(1));"),
  'local.mjs': agent.replace("{ mode: 'cluster' }", ''),
  'resident.mjs': inMesh(`await mesh.registry.register('echo', (text) => text);
    await mesh.coordination.lock('deploy');
    console.log('ready');
    for await (const _ of process.stdin);`),
  'visitor.mjs': inMesh(`for await (const _ of mesh.registry.watch({ id: 'echo' })) break;
    const text = crypto.randomUUID().repeat(10_000);
    const { holders } = await mesh.coordination.inspect('deploy');
    console.log((await mesh.call('echo', text)) === text, holders.length);`),
};

beforeAll(async () => {
  mkdirSync(fetched);
  writeFileSync(join(fetched, 'package.json'), JSON.stringify({ dependencies: versions }));
  const install = ['install', '--prefix', fetched, '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
  await Promise.all([promisify(execFile)('npm', install), buildPackageIn(folder)]);
  writeFileSync(join(folder, 'package.json'), '{ "name": "quorate", "type": "module", "exports": "./dist/index.js" }');
  for (const [name, program] of Object.entries(programs)) writeFileSync(join(folder, name), program);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Returns a function that starts programs which share a new state directory. */
function machine() {
  const state = mkdtempSync(join(folder, 'state-'));
  return (runtime: Runtime, file: keyof typeof programs) => {
    const [program, ...args] = commands[runtime];
    const env = { ...process.env, ...quiet, QUORATE_STATE_DIR: state };
    const child = spawn(program, [...args, file], { cwd: folder, env });
    onTestFinished(() => void child.kill('SIGKILL'));
    let [printed, logged] = ['', ''];
    child.stdout.on('data', (chunk) => (printed += chunk));
    child.stderr.on('data', (chunk) => (logged += chunk));
    // Resolves only if the program ends by itself.
    const ended = once(child, 'close').then(([code]) =>
      code === 0 ? printed + withoutSlowness(logged) : `exit ${code}: ${printed}${logged}`,
    );
    return { child, ended };
  };
}

describe.each(['bun', 'deno'] as const)('%s', (runtime) => {
  it("runs the README's program in one process", async () => {
    expect(programs['local.mjs']).toContain('createMesh()');
    expect(await machine()(runtime, 'local.mjs').ended).toBe('planning tides\nwriting on tides\naccepted\n');
  });

  it('runs two nodes at once, and Node.js goes on with what they stored', async () => {
    const start = machine();
    const both = await Promise.all([start(runtime, 'build.mjs').ended, start(runtime, 'build.mjs').ended]);
    expect(both.sort()).toEqual(['build 1\n', 'build 2\n']);
    expect(await start('node', 'build.mjs').ended).toBe('build 3\n');
  });

  it.each([
    [runtime, 'node'],
    ['node', runtime],
  ] as const)('a node on %s is joined and called by one on %s', async (first, second) => {
    const start = machine();
    const resident = start(first, 'resident.mjs');
    expect(String(await Promise.race([once(resident.child.stdout, 'data'), resident.ended]))).toBe('ready\n');
    expect(await start(second, 'visitor.mjs').ended).toBe('true 1\n');
    resident.child.stdin.end();
    expect(await resident.ended).toBe('ready\n');
  });
});
