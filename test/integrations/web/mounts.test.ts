/** What a node serves over HTTP: how it is, on every port. */
import { createServer } from 'node:http';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import type { NodeHealth } from '../../../src/admin.ts';
import { unready } from '../../../src/base/reporting/finding.ts';
import { serveClients } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { forOutput, listenAddress, type Mount, serveMounts } from '../../../src/integrations/web/mounts.ts';
import type { WebServer } from '../../../src/integrations/web/server.ts';

let servers: readonly WebServer[] = [];
afterEach(async () => {
  for (const server of servers) await server.stop();
});

async function ask(address: string): Promise<string> {
  const response = await fetch(address);
  return `${response.status} ${await response.text()}`;
}
const serve = async (mesh: Pick<Mesh, 'health'>, ...mounts: Mount[]): Promise<string[]> => {
  servers = await serveMounts(mesh, mounts);
  return servers.map(({ address }) => address);
};

it('says that a node is alive and ready, until it stops', async () => {
  const mesh = await createMesh();
  const [address] = await serve(mesh, { at: { port: 0 }, routes: {} });
  expect(await ask(`${address}/livez`)).toBe('200 alive\n');
  expect(await ask(`${address}/readyz?verbose`)).toBe('200 ready\n');
  await mesh.stop();
  expect(await ask(`${address}/livez`)).toBe('503 not alive\n');
  expect(await ask(`${address}/readyz?verbose`)).toBe('503 not ready\n✗ stopping\n');
});

it('says why it is not ready, and what to do, only to the holder of its token', async () => {
  const finding = { ...unready('disk', 'the disk is full', 'Free some room.'), since: 0 };
  const health = (): NodeHealth => ({ alive: true, ready: false, findings: [finding] });
  const [address] = await serve({ health }, { at: { port: 0 }, routes: {}, token: 'sesame' });
  expect(await ask(`${address}/readyz?verbose`)).toBe('503 not ready\n✗ disk\n');
  expect(await ask(`${address}/readyz`)).toBe('503 not ready\n');
  const all = 'not ready\n✗ disk: the disk is full (since 1970-01-01T00:00:00.000Z)\n  → Free some room.\n';
  const headers = { authorization: 'Bearer sesame' };
  expect(await (await fetch(`${address}/readyz?verbose`, { headers })).text()).toBe(all);
});

it('shows a metric whose label has a key only to the holder of its token', async () => {
  const open = 'quorate_queue_backlog{quorate_queue="mail"} 1\nlibp2p_streams{protocol="/ipfs/id"} 2\n';
  const all = `quorate_breaker_agents{quorate_node="a",quorate_breaker="wallet/ada"} 1\n${open}`;
  const routes = { '/metrics': { answer: () => new Response(all) } };
  const health = (): NodeHealth => ({ alive: true, ready: true, findings: [] });
  const [address] = await serve({ health }, { at: { port: 0 }, routes, token: 'sesame' });
  expect(await ask(`${address}/metrics`)).toBe(`200 ${open}`);
  expect(await (await fetch(`${address}/metrics`, { headers: { authorization: 'Bearer sesame' } })).text()).toBe(all);
});

it("prints a dashboard's token only to a terminal, and never in production", () => {
  const link = 'http://127.0.0.1:9464/#token=sesame';
  expect(forOutput(link, true)).toBe(link);
  expect(forOutput(link, false)).toMatch(/^http:\/\/127.0.0.1:9464\/ \('quorate dashboard'/);
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(forOutput(link, true)).not.toContain('sesame');
});

it('has one server for each address', async () => {
  const health = (): NodeHealth => ({ alive: true, ready: true, findings: [] });
  const free = (await serveMounts({ health }, [{ at: { port: 0 }, routes: {} }]))[0] as WebServer;
  const { port } = free;
  await free.stop();
  const mount = (name: string): Mount['routes'] => ({ [`/${name}`]: { answer: () => new Response(name) } });
  const [together, apart] = await serve(
    { health },
    { at: { port }, routes: mount('metrics') },
    { at: { port }, routes: mount('page') },
    { at: { port: 0 }, routes: mount('other') },
  );
  expect(await ask(`${together}/metrics`)).toBe('200 metrics');
  expect(await ask(`${together}/page`)).toBe('200 page');
  expect(await ask(`${apart}/page`)).toMatch(/^404/);
  expect(await ask(`${apart}/livez`)).toBe('200 alive\n');
});

it.each([
  ['8080', { port: 8_080 }],
  ['0.0.0.0:8080', { host: '0.0.0.0', port: 8_080 }],
  ['[::]:0', { host: '::', port: 0 }],
  ['node-1:80', { host: 'node-1', port: 80 }],
  ['http://x', 'http://x'],
])('reads %s', (typed, meant) => {
  expect(listenAddress.parse(typed)).toEqual(meant);
});

it("keeps idle connections for as long as it is told, also on an application's server", async () => {
  await using mesh = await createMesh();
  servers = await serveMounts(mesh, [{ at: { port: 0 }, routes: {} }], 620_000);
  expect((await fetch(`${servers[0]?.address}/livez`)).headers.get('keep-alive')).toBe('timeout=620');
  const server = createServer();
  await serveClients(mesh, { server, keepAliveMs: 75_000 }).close();
  expect(server.keepAliveTimeout).toBe(75_000);
  expect(() => serveClients(mesh, { keepAliveMs: 75_000 })).toThrow("only on a 'server'");
});
