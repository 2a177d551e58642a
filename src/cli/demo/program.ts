/** Prepares the program of the demo's processes, whose start is mostly the loading of modules. */
import { mkdtempSync, rmSync } from 'node:fs';
import { flushCompileCache, getCompileCacheDir } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';

export interface Program {
  readonly file: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Makes a folder that is also removed if this process exits early, as after a second Ctrl-C. */
export function temporaryFolder(): Disposable & { readonly path: string } {
  const path = mkdtempSync(join(tmpdir(), 'quorate-demo-'));
  const remove = (): void => {
    process.off('exit', remove);
    rmSync(path, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', remove);
  return { path, [Symbol.dispose]: remove };
}

/** Returns the package's program. In a clone, it builds the program in `folder`. */
export async function prepareProgram(folder: string): Promise<Program> {
  if (extname(import.meta.filename) !== '.ts') {
    flushCompileCache();
    const cache = getCompileCacheDir();
    // Node.js has appended a folder for its version, and does so again in each child.
    return { file: join(import.meta.dirname, 'demo-host.js'), env: { NODE_COMPILE_CACHE: cache && dirname(cache) } };
  }
  // In a clone, each process would load over a thousand files. Bundling them once costs less.
  // The path is a variable, so that the bundler does not include the build script in the package.
  const builder = join(import.meta.dirname, '../../../scripts/build.ts');
  const { buildForDemo } = (await import(builder)) as { buildForDemo(file: string): Promise<void> };
  const file = join(folder, 'demo-host.mjs');
  await buildForDemo(file);
  return { file, env: { NODE_COMPILE_CACHE: undefined } };
}
