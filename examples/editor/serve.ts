// Starts the two agents, and serves the page's files, as any web server could. It takes no part in the mesh.
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { MeshOptions } from 'quorate';
import { layCable, listen } from './cable.ts';

export interface Demo {
  readonly isCut: boolean;
  readonly texts: Record<string, string>;
}

const here = (name: string) => join(import.meta.dirname, name);
// Without a key, any page that is open in your browser could join.
const common = { mesh: 'example-editor', networkKey: randomBytes(32).toString('hex') };
const cable = await layCable();
const texts: Demo['texts'] = {};
const viewers = new Set<ServerResponse>();

function tellViewers(): void {
  for (const viewer of viewers) viewer.write(`data: ${JSON.stringify({ isCut: cable.isCut, texts })}\n\n`);
}

async function start(name: string, options: MeshOptions = {}): Promise<void> {
  const env = { ...process.env, EDITOR_MESH: JSON.stringify({ ...common, name, ...options }) };
  const host = fork(here('host.ts'), [name], { env });
  host.on('message', (text: string) => {
    texts[name] = text;
    tellViewers();
  });
  const [first] = await Promise.race([once(host, 'message'), once(host, 'exit')]);
  if (typeof first !== 'string') throw new Error(`The ${name} ended before it had opened the document.`);
}

async function fileAt(path: string): Promise<[type: string, content: string] | undefined> {
  if (path === '/') return ['text/html', await readFile(here('index.html'), 'utf8')];
  if (path === '/style.css') return ['text/css', await readFile(here('style.css'), 'utf8')];
  if (path === '/mesh.json') return ['application/json', JSON.stringify({ ...common, bootstrap: [cable.from] })];
  if (path !== '/page.js') return undefined;
  // One bundle, so that Quorate and the editor share one Yjs.
  const { outputFiles } = await build({ entryPoints: [here('page.ts')], bundle: true, format: 'esm', write: false });
  return ['text/javascript', outputFiles.map(({ text }) => text).join('')];
}

const server = createServer(async ({ method, url = '/' }, response) => {
  if (url === '/demo') {
    viewers.add(response.writeHead(200, { 'content-type': 'text/event-stream' }));
    response.on('close', () => viewers.delete(response));
    return tellViewers();
  }
  if (method === 'POST' && (url === '/cut' || url === '/heal')) {
    cable.isCut = url === '/cut';
    response.end();
    return tellViewers();
  }
  try {
    const file = await fileAt(url.replace(/\?.*/, ''));
    if (file === undefined) response.writeHead(404).end();
    else response.writeHead(200, { 'content-type': `${file[0]}; charset=utf-8` }).end(file[1]);
  } catch (error) {
    console.error(`Cannot serve ${url}. In Quorate's repository, run 'npm run build' first. ${error}`);
    response.writeHead(500).end();
  }
});

await start('worker');
// The cable is the only way in for a page, since the planner announces no other address.
await start('planner', { listen: [cable.to], announce: [cable.from] });
console.log(`Open http://127.0.0.1:${await listen(server, Number(process.env['PORT'] ?? 8000))}/`);
