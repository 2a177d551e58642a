// One shop: a site that is linked to the office. It serves the page of its till, and grants that page's token.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { build } from 'esbuild';
import { createMesh, isQuorateError } from 'quorate';
import { serveClients } from 'quorate/http';
import { pricesIn, tillIn } from './agents.ts';

const [name, port = '8001'] = process.argv.slice(2);
const mesh = await createMesh({ mesh: 'example-shops', link: { name } }); // The key is in QUORATE_LINK.
mesh.documents.keep({ prefix: 'stock' }); // Only what a shop keeps crosses its link.
mesh.agents.host(tillIn(mesh, await mesh.documents.open('stock')));

const shop = mesh.links.site;
const cashier = { subject: 'cashier', agents: [`till/${shop}`], documents: ['stock'] };
const prices = () => Array.fromAsync(pricesIn(mesh).entries(), ({ key, value }) => [key, value]);

const here = (file: string) => join(import.meta.dirname, file);
const bundle = () => build({ entryPoints: [here('page.ts')], bundle: true, format: 'esm', write: false });
const routes: Record<string, () => Promise<[type: string, content: string | undefined]>> = {
  'GET /': async () => ['text/html', await readFile(here('index.html'), 'utf8')],
  'GET /page.js': async () => ['text/javascript', (await bundle()).outputFiles[0]?.text],
  'GET /shop.json': async () => ['application/json', JSON.stringify({ shop, prices: await prices() })],
  // Put your login in front of this. The shop signs its own tokens, so it needs no link to grant one.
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
