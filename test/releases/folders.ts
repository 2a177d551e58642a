/** Temporary folders, and their copies in `stored/`: one file each, with what the node that wrote them was told. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';

export function temporaryFolder(): { readonly folder: string } & Disposable {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-release-'));
  return { folder, [Symbol.dispose]: () => rmSync(folder, { recursive: true, force: true }) };
}

export const copyOf = (name: string): string => join(import.meta.dirname, 'stored', `${name}.br`);

/** The file `seat` holds an absolute path. */
const moved = (file: string, content: Buffer, from: string, to: string): Buffer =>
  basename(file) === 'seat' ? Buffer.from(content.toString().replace(from, to)) : content;

export function keepCopy(name: string, folder: string, written: unknown): void {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    // These only name the process that ran, and its host.
    .filter((file) => basename(file) !== 'node.owner' && basename(dirname(file)) !== 'running')
    .map((file) => [relative(folder, file), moved(file, readFileSync(file), folder, '$FOLDER')]);
  writeFileSync(copyOf(name), brotliCompressSync(serialize({ files, written, now: Date.now() })), { flag: 'wx' });
}

/** Returns what the node was told, and the time when the copy was made. */
export function unpackCopy(name: string, folder: string): { readonly written: never; readonly now: number } {
  const { files, ...rest } = deserialize(brotliDecompressSync(readFileSync(copyOf(name))));
  for (const [file, content] of files) {
    mkdirSync(dirname(join(folder, file)), { recursive: true, mode: 0o700 });
    writeFileSync(join(folder, file), moved(file, content, '$FOLDER', folder), { mode: 0o600 });
  }
  return rest;
}
