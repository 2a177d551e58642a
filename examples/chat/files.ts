// Stands in for your bundler and its static files.
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

export type Reply = [status: number, type: string, body: string];

const pathOf = (name: string): string => fileURLToPath(import.meta.resolve(name));
let script: Promise<string> | undefined;

export async function fileAt(url = '/'): Promise<Reply> {
  const [path] = url.split('?');
  if (path === '/') return [200, 'text/html', await readFile(pathOf('./index.html'), 'utf8')];
  if (path === '/style.css') return [200, 'text/css', await readFile(pathOf('./style.css'), 'utf8')];
  if (path !== '/page.js') return [404, 'text/plain', 'There is no such page.'];
  script ??= build({
    entryPoints: [pathOf('./page.tsx')],
    alias: { 'quorate/react': pathOf('quorate/react') }, // The copy that this process runs.
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    write: false,
  }).then(({ outputFiles }) => outputFiles.map(({ text }) => text).join(''));
  return [200, 'text/javascript', await script];
}
