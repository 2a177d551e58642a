// A till: a site of its own, in the shop's crew. It serves its page, and grants that page's token.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { build } from 'esbuild';
import { type AccessGrant, createMesh, isQuorateError } from 'quorate';
import { serveClients } from 'quorate/http';
import { tillIn } from './agents.ts';

// A STAND-IN FOR YOUR LOGIN: whoever opens the page is the cashier. Put yours in front of /token, and delete this check.
if (process.env['NODE_ENV'] === 'production' && process.env['STAND_IN_LOGIN'] !== 'true')
  throw new Error('This till signs in anybody. Add your login to till.ts, or set STAND_IN_LOGIN=true for a demo.');

const [name, port = '8001'] = process.argv.slice(2);
// The key is in QUORATE_LINK. At this level, the log tells of each neighbour and uplink that comes or goes.
const mesh = await createMesh({ mesh: 'example-shops', link: { name, neighbours: true }, logLevel: 'info' });
mesh.documents.keep({ prefix: 'stock' }); // Only what a site keeps crosses to the office and the neighbours.
mesh.agents.host(tillIn(mesh, await mesh.documents.open('stock')));

const site = mesh.links.site;
const cashier: AccessGrant = {
  subject: 'cashier',
  agents: [`till/${site}`],
  maps: ['prices'],
  documents: [{ name: 'stock', can: ['read', 'write'] }],
};

const here = (file: string) => join(import.meta.dirname, file);
const bundle = () => build({ entryPoints: [here('page.ts')], bundle: true, format: 'esm', write: false });
const routes: Record<string, () => Promise<[type: string, content: string | undefined]>> = {
  'GET /': async () => ['text/html', await readFile(here('index.html'), 'utf8')],
  'GET /page.js': async () => ['text/javascript', (await bundle()).outputFiles[0]?.text],
  'GET /till.json': async () => ['application/json', JSON.stringify({ site })],
  // The till signs its own tokens, so it needs no link to grant one.
  'POST /token': async () => ['text/plain', await mesh.access.grant(cashier)],
};

const server = createServer(async ({ method, url }, response) => {
  try {
    const [type, content] = (await routes[`${method} ${url}`]?.()) ?? [];
    if (type === undefined) response.writeHead(404).end();
    else response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(content);
  } catch (error) {
    if (isQuorateError(error) && error.data['isBanned'])
      return void response.writeHead(403).end('Your account is banned.');
    console.error(`Cannot serve ${url}. ${error}`);
    response.writeHead(500).end();
  }
});
serveClients(mesh, { server });
await once(server.listen(Number(port), '127.0.0.1'), 'listening');
console.log(`Open http://127.0.0.1:${port}/`);
