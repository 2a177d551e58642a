// Starts the three processes, and serves the page's files, as any web server could. No message passes through here.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { transform } from 'esbuild';
import { startHosts } from './hosts.ts';

const hosts = await startHosts();
const library = new URL('dist/browser/', import.meta.resolve('quorate/package.json'));
const read = (name: string, folder: string | URL = import.meta.url) => readFile(new URL(name, folder), 'utf8');

async function fileAt(path: string): Promise<[type: string, content: string] | undefined> {
  if (path === '/') return ['text/html', await read('index.html')];
  if (path === '/style.css') return ['text/css', await read('style.css')];
  if (path === '/mesh.json') return ['application/json', JSON.stringify(hosts.options())];
  if (path === '/page.js') return ['text/javascript', (await transform(await read('page.ts'), { loader: 'ts' })).code];
  const name = /^\/quorate\/([\w-]+\.js)$/.exec(path)?.[1];
  return name === undefined ? undefined : ['text/javascript', await read(name, library)];
}

const server = createServer(async ({ url = '/' }, response) => {
  try {
    const file = await fileAt(url.replace(/\?.*/, ''));
    if (file === undefined) response.writeHead(404).end();
    else response.writeHead(200, { 'content-type': `${file[0]}; charset=utf-8` }).end(file[1]);
  } catch (error) {
    console.error(`Cannot serve ${url}. In Quorate's repository, run 'npm run build' first. ${error}`);
    response.writeHead(500).end();
  }
});
await once(server.listen(Number(process.env['PORT'] ?? 8000), '127.0.0.1'), 'listening');
console.log(`Open http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
