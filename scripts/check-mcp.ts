/**
 * `npm run check:mcp` tests `quorate mcp` against the client of SDK version 1 and the official conformance tests.
 * Both are too large to be development dependencies, so npm fetches them on the first run.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import type { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { serveControl } from '../src/admin.ts';
import { connectControl } from '../src/control/client.ts';
import { createMesh } from '../src/index.ts';
import { type HttpOptions, serveHttp } from '../src/integrations/mcp/http.ts';
import { CodingSession } from '../src/integrations/sessions/session.ts';
import type { WebServer } from '../src/integrations/web/server.ts';
import { fixtureServer } from '../test/integrations/mcp/fixture-server.ts';

const peers = ['@modelcontextprotocol/sdk@1.32.3', '@modelcontextprotocol/conformance@0.1.16'];
/**
 * Scenarios that are expected to fail. They need a server that keeps state for each client of the 2025 protocol, for
 * requests from a tool to its client and for responses that resume after a disconnect. Our tools send no such requests,
 * and a stateless server can restart without its clients noticing.
 */
const expected = [
  ...['tools-call-sampling', 'tools-call-elicitation', 'server-sse-polling'],
  ...['elicitation-sep1034-defaults', 'elicitation-sep1330-enums'],
];
/** Scenarios that run against our real tools. The other scenarios call fixture tools. */
const scenariosOfOurs = [
  ...['server-initialize', 'ping', 'tools-list', 'resources-list', 'prompts-list'],
  'dns-rebinding-protection',
];

const root = join(import.meta.dirname, '..');
const home = join(root, 'node_modules/.cache/mcp-peers');
const modules = join(home, 'node_modules/@modelcontextprotocol');
if (!existsSync(modules)) {
  mkdirSync(home, { recursive: true });
  writeFileSync(join(home, 'package.json'), '{}');
  execFileSync('npm', ['install', '--no-audit', '--no-fund', ...peers], { cwd: home, stdio: 'inherit' });
}

const directory = mkdtempSync(join(tmpdir(), 'quorate-mcp-'));
const secret = 'of this run';
const mesh = await createMesh({ mesh: 'lab' });
const control = await serveControl(mesh, { directory });
const open = (agent: string): CodingSession =>
  new CodingSession({ agent, owner: agent }, () => connectControl(control.path));
const serve = (more: Partial<HttpOptions> = {}): Promise<WebServer> =>
  serveHttp({ port: 0, secret, idleMs: 600_000, open, ...more });
const [ours, fixtures] = [await serve(), await serve({ serverFor: fixtureServer })];
try {
  await tryOldClient();
  for (const scenario of scenariosOfOurs) await conform(ours, ['--scenario', scenario]);
  const baseline = join(directory, 'expected.yml');
  writeFileSync(baseline, `server:\n${expected.map((name) => `  - ${name}\n`).join('')}`);
  await conform(fixtures, ['--suite', 'all', '--expected-failures', baseline]);
} finally {
  await Promise.all([ours.stop(), fixtures.stop()]);
  await control.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
}

/** Lists and calls the tools over both transports. */
async function tryOldClient(): Promise<void> {
  const from = async (file: string): Promise<unknown> => import(join(modules, 'sdk/dist/esm/client', file));
  const sdk = (await from('index.js')) as { Client: typeof Client };
  const stdio = (await from('stdio.js')) as { StdioClientTransport: typeof StdioClientTransport };
  const http = (await from('streamableHttp.js')) as {
    StreamableHTTPClientTransport: typeof StreamableHTTPClientTransport;
  };
  const env = { ...(process.env as Record<string, string>), QUORATE_RUNTIME_DIR: directory };
  const args = [join(root, 'src/cli/main.ts'), 'mcp'];
  const headers = { authorization: `Bearer ${secret}` };
  const transports = {
    stdio: new stdio.StdioClientTransport({ command: process.execPath, args, env, cwd: directory }),
    HTTP: new http.StreamableHTTPClientTransport(new URL(`http://127.0.0.1:${ours.port}/mcp/ada`), {
      requestInit: { headers },
    }),
  };
  for (const [name, transport] of Object.entries(transports)) {
    const client = new sdk.Client({ name: 'old', version: '1' });
    await client.connect(transport);
    const { tools } = await client.listTools();
    const claim = { name: 'claim_files', arguments: { paths: [`${name}.ts`], purpose: 'try it' } };
    const { content } = await client.callTool(claim);
    console.log(`@modelcontextprotocol/sdk 1.x over ${name}: ${tools.length} tools; ${JSON.stringify(content)}`);
    const claims = await mesh.coordination.claims({ overlapping: `${name}.ts` });
    if (claims.length !== 1) throw new Error(`The claim over ${name} was not made.`);
    await client.close();
  }
}

/** Runs the conformance tests. They cannot send our secret, so a proxy adds it. */
async function conform({ port }: WebServer, options: readonly string[]): Promise<void> {
  const proxy = createServer((incoming, outgoing) => {
    const { url: path, method, headers } = incoming;
    const asked = request({ port, path, method, headers: { ...headers, authorization: `Bearer ${secret}` } });
    asked.once('response', (answer) => {
      outgoing.writeHead(answer.statusCode ?? 500, answer.headers).flushHeaders();
      answer.pipe(outgoing);
    });
    asked.once('error', () => outgoing.destroy());
    outgoing.once('close', () => asked.destroy());
    incoming.pipe(asked);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const url = `http://localhost:${(proxy.address() as AddressInfo).port}/mcp/ada`;
  const program = join(modules, 'conformance/dist/index.js');
  const args = [program, 'server', '--url', url, '--output-dir', join(directory, 'results'), ...options];
  const [code] = await once(spawn(process.execPath, args, { stdio: 'inherit' }), 'close');
  proxy.close();
  proxy.closeAllConnections();
  if (code !== 0) throw new Error(`Unexpected result of: conformance ${options.join(' ')}`);
}
