/** Clients of both versions of the protocol, over both transports: each can use the tools, and take back a call. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { connectControl } from '../../../src/control/client.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { serveHttp } from '../../../src/integrations/mcp/http.ts';
import { CodingSession } from '../../../src/integrations/sessions/session.ts';
import type { WebServer } from '../../../src/integrations/web/server.ts';
import { cli } from '../../programs.ts';

let directory: string;
let mesh: Mesh;
let control: ControlServer;
let server: WebServer;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-mcp-'));
  mesh = await createMesh({ mesh: 'lab' });
  control = await serveControl(mesh, { directory });
  const open = (agent: string): CodingSession =>
    new CodingSession({ agent, owner: agent }, () => connectControl(control.path));
  server = await serveHttp({ port: 0, secret: 'open sesame', idleMs: 600_000, open });
});
afterAll(async () => {
  await server.stop();
  await control.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
});

const transports = {
  stdio() {
    const args = [cli, 'mcp'];
    const env = { ...process.env, QUORATE_RUNTIME_DIR: directory } as Record<string, string>;
    return new StdioClientTransport({ command: process.execPath, args, env, cwd: directory });
  },
  HTTP() {
    const url = new URL(`http://127.0.0.1:${server.port}/mcp/ada`);
    return new StreamableHTTPClientTransport(url, {
      requestInit: { headers: { authorization: 'Bearer open sesame' } },
    });
  },
};

const said = (text: RegExp) => ({ content: [{ text: expect.stringMatching(text) }] });

describe.each(['2025-11-25', '2026-07-28'])('a client of %s', (version) => {
  it.each(['stdio', 'HTTP'] as const)('uses the tools over %s', async (transport) => {
    const mode = version === '2025-11-25' ? 'legacy' : { pin: version };
    const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode } });
    await client.connect(transports[transport]());
    expect(client.getNegotiatedProtocolVersion()).toBe(version);
    expect((await client.listTools()).tools).toHaveLength(8);

    await using others = await mesh.coordination.claim(['taken'], { purpose: 'edit' });
    const claim = (path: string) => ({ name: 'claim_files', arguments: { paths: [path], purpose: 'edit' } });
    expect(await client.callTool(claim('free'))).toMatchObject(said(/^You hold free/));
    expect(await client.callTool(claim('taken'))).toMatchObject(said(/ holds taken/));

    const stop = new AbortController();
    const { name, arguments: terms } = claim('taken');
    const waiting = client.callTool({ name, arguments: { ...terms, waitSeconds: 50 } }, { signal: stop.signal });
    const claims = async () => (await mesh.coordination.claims({ overlapping: 'taken' })).length;
    await expect.poll(claims).toBe(2);
    stop.abort();
    await expect(waiting).rejects.toThrow();
    await expect.poll(claims).toBe(1);
    expect(others.held).toBe(true);
    await client.callTool({ name: 'release_files', arguments: {} });
    await client.close();
  });
});
