/** Prepares the program of the indexers, whose start is mostly the loading of modules. */
import { mkdtempSync, rmSync } from 'node:fs';
import { flushCompileCache, getCompileCacheDir } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';

export interface IndexerProgram {
  readonly file: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Calls `start` with the program, which exists until that call has ended. */
export async function withIndexerProgram<T>(start: (program: IndexerProgram) => Promise<T>): Promise<T> {
  if (extname(import.meta.filename) !== '.ts') {
    flushCompileCache();
    const cache = getCompileCacheDir();
    // Node.js has appended a folder for its version, and does so again in each child.
    return start({
      file: join(import.meta.dirname, 'indexer.js'),
      env: { NODE_COMPILE_CACHE: cache && dirname(cache) },
    });
  }
  // In a clone, each process would load over a thousand files. Bundling them once costs less.
  // The path is a variable, so that the bundler does not include the build script in the package.
  const builder = join(import.meta.dirname, '../../../scripts/build.ts');
  const { buildIndexer } = (await import(builder)) as { buildIndexer(file: string): Promise<void> };
  const folder = mkdtempSync(join(tmpdir(), 'quorate-indexer-'));
  try {
    const file = join(folder, 'indexer.mjs');
    await buildIndexer(file);
    return await start({ file, env: { NODE_COMPILE_CACHE: undefined } });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
