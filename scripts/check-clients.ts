/**
 * `npm run check:clients [-- WORD...]` tries `quorate repo` with the real Codex and Gemini CLI against a mock model.
 * With words, it runs the scenarios whose names contain one of them.
 *
 * Only the installation uses the network, and it runs no code of the clients. Each scenario has its own namespaces: a
 * network with only loopback, and a process table that ends with the scenario, daemons included.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { scenarios } from './clients/scenarios.ts';

const packages = ['@openai/codex@0.177.3', '@google/gemini-cli@0.72.0'];
const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'quorate-clients');
const scenarioTimeoutMs = 240_000;
const systemPath = ['/usr/local/bin', '/usr/bin', '/usr/sbin', '/bin', '/sbin'];
/** The shell stays as process 1, because it reaps orphans and Node.js does not. */
const isolation = [
  ...['--user', '--map-root-user', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'],
  ...['sh', '-c', 'ip link set lo up && "$@"; exit $?', 'sh'],
];

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

/** Installs the clients unless they are in the cache, and returns the folder of their commands. */
function install(): string {
  const done = join(cache, 'installed');
  const mark = join(done, encodeURIComponent(packages.join()));
  if (!existsSync(mark)) {
    rmSync(done, { recursive: true, force: true });
    mkdirSync(done, { recursive: true });
    const options = ['--prefix', cache, '--save-exact', '--ignore-scripts', '--no-audit', '--no-fund'];
    execFileSync('npm', ['install', ...options, ...packages], { cwd: cache, stdio: 'inherit' });
    writeFileSync(mark, '');
  }
  return join(cache, 'node_modules/.bin');
}

const secondsSince = (start: number): string => `${((performance.now() - start) / 1000).toFixed(0)} s`;

/** Runs a scenario, and reports whether it passed. The folder of a failed one is kept. */
function passes(name: string, clients: string): boolean {
  const start = performance.now();
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-')));
  const env = {
    PATH: [clients, dirname(process.execPath), ...systemPath].join(delimiter),
    HOME: join(folder, 'home'),
    TMPDIR: join(folder, 'tmp'),
    XDG_RUNTIME_DIR: join(folder, 'run'),
    NODE_COMPILE_CACHE: join(cache, 'compiled'),
    NO_COLOR: '1',
  };
  for (const path of [env.HOME, env.TMPDIR, env.XDG_RUNTIME_DIR]) mkdirSync(path, { mode: 0o700 });
  const program = [process.execPath, join(import.meta.dirname, 'clients/inside.ts'), name];
  const { status, error, stderr } = spawnSync('unshare', [...isolation, ...program], {
    cwd: folder,
    env,
    encoding: 'utf8',
    timeout: scenarioTimeoutMs,
    killSignal: 'SIGKILL',
  });
  console.log(`${status === 0 ? 'ok  ' : 'FAIL'}  ${name} (${secondsSince(start)})`);
  if (status === 0) rmSync(folder, { recursive: true });
  else console.log(`${error?.message ?? ''}${stderr}\nThe transcript is ${join(folder, 'transcript.log')}\n`);
  return status === 0;
}

const words = process.argv.slice(2);
const names = Object.keys(scenarios);
const unknown = words.find((word) => !names.some((name) => name.includes(word)));
if (unknown !== undefined) refuse(`No scenario has '${unknown}' in its name. These exist:\n  ${names.join('\n  ')}`);

const trial = spawnSync('unshare', [...isolation, 'true'], {
  env: { PATH: systemPath.join(delimiter) },
  encoding: 'utf8',
});
if (trial.status !== 0) {
  refuse(
    `The clients run only in a network that has nothing but loopback, and none could be made: ${trial.error?.message ?? trial.stderr.trim()}\nThis needs Linux with unshare and ip, and root or unprivileged user namespaces.`,
  );
}

const clients = install();
const start = performance.now();
console.log(packages.join(', '));
const chosen = names.filter((name) => words.length === 0 || words.some((word) => name.includes(word)));
const failed = chosen.filter((name) => !passes(name, clients));
console.log(`${chosen.length - failed.length} passed, ${failed.length} failed (${secondsSince(start)})`);
process.exitCode = failed.length === 0 ? 0 : 1;
