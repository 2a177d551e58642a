/** One HTTP server for several sessions: each has its own claims, and nobody gets in without the secret. */

import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { connectControl } from '../../../src/control/client.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { serveHttp } from '../../../src/integrations/mcp/http.ts';
import { CodingSession } from '../../../src/integrations/sessions/session.ts';
import type { WebServer } from '../../../src/integrations/web/server.ts';

let directory: string;
let mesh: Mesh;
let control: ControlServer;
let server: WebServer;

async function serve(idleMs: number): Promise<WebServer> {
  const open = (agent: string): CodingSession =>
    new CodingSession({ agent, owner: agent }, () => connectControl(control.path));
  return serveHttp({ port: 0, secret: 'open sesame', idleMs, open });
}

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-mcp-'));
  mesh = await createMesh({ mesh: 'lab' });
  control = await serveControl(mesh, { directory });
  server = await serve(600_000);
});
afterEach(async () => {
  await server.stop();
  await control.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function claim(agent: string, paths: readonly string[]): Promise<string> {
  const client = new Client({ name: 'test', version: '1' });
  const requestInit = { headers: { authorization: 'Bearer open sesame' } };
  await client.connect(
    new StreamableHTTPClientTransport(new URL(`http://127.0.0.1:${server.port}/mcp/${agent}`), { requestInit }),
  );
  const answer = await client.callTool({ name: 'claim_files', arguments: { paths, purpose: `job of ${agent}` } });
  await client.close();
  return (answer.content as unknown as [{ text: string }])[0].text;
}

it('has claims for each session, which outlive its connections', async () => {
  expect(await claim('ada', ['src/**'])).toMatch(/^You hold/);
  expect(await claim('bo', ['src/a.ts'])).toMatch(/holds .*job of ada/);
  expect(await claim('ada', ['src/a.ts'])).toMatch(/^You hold src\/\*\*, src\/a\.ts\./);
  expect(await mesh.coordination.claims()).toHaveLength(2);
});

it('gives back what a session holds that asks nothing any more', async () => {
  await server.stop();
  server = await serve(50);
  expect(await claim('ada', ['src/**'])).toMatch(/^You hold/);
  await expect.poll(() => mesh.coordination.claims()).toEqual([]);
});

it('says when its port is taken', async () => {
  const open = (): CodingSession =>
    new CodingSession({ agent: 'ada', owner: 'ada' }, () => connectControl(control.path));
  const second = serveHttp({ port: server.port, secret: 'open sesame', idleMs: 600_000, open });
  await expect(second).rejects.toThrow(/is in use by another process\. .*choose another port/);
});

it('goes on after requests that no server can answer', async () => {
  for (const line of ['TRACE / HTTP/1.1', 'GET http://[ HTTP/1.1']) {
    const socket = connect(server.port, '127.0.0.1');
    socket.end(`${line}\r\nHost: localhost\r\n\r\n`);
    socket.resume();
    await once(socket, 'close');
  }
  expect(await claim('ada', ['src/**'])).toMatch(/^You hold/);
});

it('refuses requests without the secret, and those that a web page has sent', async () => {
  const status = (headers: Record<string, string>, path = '/mcp/eve'): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const { port } = server;
      const asking = request({ host: '127.0.0.1', port, path, method: 'POST', headers }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      asking.once('error', reject).end('{}');
    });
  const authorization = 'Bearer open sesame';
  expect(await status({})).toBe(401);
  expect(await status({ authorization: 'Bearer guess' })).toBe(401);
  expect(await status({ authorization, host: 'evil.example' })).toBe(403);
  expect(await status({ authorization, origin: 'https://evil.example' })).toBe(403);
  expect(await status({ authorization }, '/')).toBe(404);
});
