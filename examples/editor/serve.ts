// Starts the two agents, serves the page's files, and grants its tokens.
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { build } from 'esbuild';
import { createMesh, isQuorateError } from 'quorate';
import { layCable, listen } from './cable.ts';
import { tokenFor } from './login.ts';

export interface Demo {
  readonly isCut: boolean;
  readonly texts: Record<string, string>;
}

const here = (name: string) => join(import.meta.dirname, name);
// The key makes a process a member. No page gets it.
const common = { mesh: 'example-editor', networkKey: randomBytes(32).toString('hex') };
const mesh = await createMesh({ mode: 'cluster', ...common, name: 'web' });
const cables = { planner: await layCable(), worker: await layCable() };
let planner: ChildProcess | undefined;
const texts: Demo['texts'] = {};
const viewers = new Set<ServerResponse>();

function tellViewers(): void {
  for (const viewer of viewers) viewer.write(`data: ${JSON.stringify({ isCut: cables.planner.isCut, texts })}\n\n`);
}

async function start(name: keyof typeof cables): Promise<ChildProcess> {
  const env = { ...process.env, EDITOR_MESH: JSON.stringify({ ...common, name }) };
  const host = fork(here('host.ts'), [name, `${cables[name].to}`], { env });
  host.on('message', (text: string) => {
    texts[name] = text;
    tellViewers();
  });
  const [first] = await Promise.race([once(host, 'message'), once(host, 'exit')]);
  if (typeof first !== 'string') throw new Error(`The ${name} ended before it had opened the document.`);
  return host;
}

function killPlanner(): void {
  if (planner === undefined) return;
  planner.kill('SIGKILL');
  planner = undefined;
  setTimeout(async () => {
    planner = await start('planner');
  }, 5_000);
}

async function fileAt(path: string): Promise<[type: string, content: string] | undefined> {
  if (path === '/') return ['text/html', await readFile(here('index.html'), 'utf8')];
  if (path === '/style.css') return ['text/css', await readFile(here('style.css'), 'utf8')];
  if (path === '/nodes.json') return ['application/json', JSON.stringify([cables.planner.from, cables.worker.from])];
  if (path !== '/page.js') return undefined;
  // One bundle, so that Quorate and the editor share one Yjs.
  const { outputFiles } = await build({
    entryPoints: [here('page.ts')],
    bundle: true,
    format: 'esm',
    write: false,
    logLevel: 'error',
  });
  return ['text/javascript', outputFiles.map(({ text }) => text).join('')];
}

const server = createServer(async (request, response) => {
  const { method, url = '/' } = request;
  // For the demonstration only, and open to all: /demo, /cut, /heal and /kill.
  if (url === '/demo') {
    viewers.add(response.writeHead(200, { 'content-type': 'text/event-stream' }));
    response.on('close', () => viewers.delete(response));
    return tellViewers();
  }
  if (method === 'POST' && ['/cut', '/heal', '/kill'].includes(url)) {
    if (url === '/kill') killPlanner();
    else for (const cable of Object.values(cables)) cable.isCut = url === '/cut';
    response.end();
    return tellViewers();
  }
  try {
    if (method === 'POST' && url.split('?')[0] === '/token') {
      const token = await tokenFor(request, mesh.access);
      return void response.writeHead(token === undefined ? 401 : 200).end(token);
    }
    const file = await fileAt(url.replace(/\?.*/, ''));
    if (file === undefined) response.writeHead(404).end();
    else response.writeHead(200, { 'content-type': `${file[0]}; charset=utf-8` }).end(file[1]);
  } catch (error) {
    if (isQuorateError(error) && error.data['isBanned'])
      return void response.writeHead(403).end('Your account is banned.');
    console.error(`Cannot serve ${url}. In Quorate's repository, run 'npm run build' first. ${error}`);
    response.writeHead(500).end();
  }
});

[planner] = await Promise.all([start('planner'), start('worker')]);
console.log(`Open http://127.0.0.1:${await listen(server, Number(process.env['PORT'] ?? 8000))}/`);
