/** Keeps the benchmark's interfaces, mounts and processes apart from the machine's, so that they all end with it. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const folderVariable = 'QUORATE_FLEET_FOLDER';
const namespaces = ['--net', '--mount', '--pid', '--mount-proc', '--kill-child'];

/** Runs a tool that sets the scene, and exits with an explanation if this machine does not allow that. */
export function setUp(...[tool, ...words]: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(tool as string, words, { encoding: 'utf8' });
  if (status === 0) return stdout.trim();
  console.error(`'${tool} ${words.join(' ')}' failed: ${error?.message ?? stderr.trim()}`);
  console.error(
    'This benchmark needs network namespaces and loop devices. Run it as root on Linux, or in a privileged container, with util-linux, iproute2 and e2fsprogs.',
  );
  process.exit(2);
}

/** Runs this program again in new namespaces, and exits. There it resolves with an empty folder. */
export async function enterSandbox(): Promise<string> {
  const given = process.env[folderVariable];
  if (given !== undefined) {
    setUp('ip', 'link', 'set', 'lo', 'up');
    return given;
  }
  setUp('unshare', ...namespaces, 'true');
  const folder = mkdtempSync(join(tmpdir(), 'fleet-'));
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const env = { ...process.env, [folderVariable]: folder };
  const child = spawn('unshare', [...namespaces, ...program], { env, stdio: 'inherit' });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill('SIGKILL'));
  const [code] = await once(child, 'exit');
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  process.exit(code ?? 1);
}
