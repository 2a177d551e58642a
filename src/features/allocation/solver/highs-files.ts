/**
 * The files of the package `highs`. The build replaces this module with their contents, because a bundler would leave
 * the WebAssembly behind.
 */
import { createRequire } from 'node:module';

export interface HighsFiles {
  /** The source of a CommonJS module. */
  readonly loader: string;
  readonly wasm: Uint8Array;
}

export function highsFiles(): HighsFiles {
  const require = createRequire(import.meta.url);
  const { readFileSync } = process.getBuiltinModule('node:fs');
  return {
    loader: readFileSync(require.resolve('highs'), 'utf8'),
    wasm: readFileSync(require.resolve('highs/runtime')),
  };
}
