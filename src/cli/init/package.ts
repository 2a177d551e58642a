/** Packs the copy of Quorate that is running. No registry has it, and a link would bring a second React and AI SDK. */
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { spawn } from 'cross-spawn';
import { messageOf } from '../../base/errors.ts';

const isSource = import.meta.url.endsWith('.ts');
/** In the build, this code is in a chunk directly in dist. */
export const packageRoot = join(import.meta.dirname, isSource ? '../../..' : '..');

export async function packSelf(signal: AbortSignal): Promise<Uint8Array> {
  if (isSource) await npm(['run', 'build'], packageRoot, signal);
  // A copy without scripts is packed: npm 10 runs `prepare` despite --ignore-scripts, and only a clone has its file.
  // It has no node_modules, so it bundles nothing.
  const own = JSON.parse(readFileSync(join(packageRoot, 'package.json'), 'utf8'));
  const manifest = { ...own, scripts: undefined, bundleDependencies: undefined };
  const copy = mkdtempSync(join(tmpdir(), 'quorate-init-'));
  try {
    for (const path of [...manifest.files, 'README.md', 'LICENSE']) {
      const from = join(packageRoot, path);
      if (existsSync(from)) cpSync(from, join(copy, path), { recursive: true, dereference: true });
    }
    writeFileSync(join(copy, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
    await npm(['pack', '--pack-destination', copy], copy, signal);
    return readFileSync(join(copy, `${manifest.name}-${manifest.version}.tgz`));
  } finally {
    rmSync(copy, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function npm(args: readonly string[], cwd: string, signal: AbortSignal): Promise<void> {
  // An npm that has started this command passes its own project and flags on.
  const inherited = /^npm_config_(.*prefix|workspaces?|global|dry_run)$/i;
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !inherited.test(name)));
  const quiet = ['--loglevel=error', '--no-update-notifier'];
  try {
    const child = spawn('npm', [...args, ...quiet], { cwd, env, signal, stdio: ['ignore', 'ignore', 'pipe'] });
    const [[code], printed] = await Promise.all([once(child, 'close'), text(child.stderr!)]);
    if (code !== 0) throw new Error(printed.trim() || `exit code ${code}`);
  } catch (cause) {
    signal.throwIfAborted();
    const failed = `Nothing was written, because 'npm ${args[0]}' could not prepare Quorate for the project`;
    throw new Error(`${failed}: ${messageOf(cause)}. Check that npm works, and try again.`);
  }
}
