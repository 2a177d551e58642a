/** Where the dashboard is served, and who may ask it what. `test/process/page.test.ts` has the page itself. */
import { once } from 'node:events';
import { createServer, request as httpRequest, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client.ts';
import { type DashboardOptions, dashboardHandler, serveClients, serveDashboard } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { dashboardMount } from '../../../src/integrations/dashboard/mount.ts';
import { serveMounts } from '../../../src/integrations/web/mounts.ts';

let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh();
});
afterAll(() => mesh.stop());

const token = 'a-secret-of-the-operators';
const members = { operation: 'members' };
const ofMembers = /^200 data: \{"answer":\[\{.*"self":true/;

function application(): Server {
  const server = createServer(({ url }, response) => response.end(`the application at ${url}`));
  onTestFinished(() => void server.close().closeAllConnections());
  return server.listen(0, '127.0.0.1');
}

async function served(options: DashboardOptions = {}) {
  const dashboard = await serveDashboard(mesh, options);
  onTestFinished(() => dashboard.close());
  return dashboard;
}

const bearerOf = (link: string) => ({ authorization: `Bearer ${link.replace(/.*#token=/, '')}` });

/** Unlike `fetch`, this can send any `Host` header. */
async function ask(link: string, body: unknown, headers: Record<string, string> = bearerOf(link)): Promise<string> {
  const request = httpRequest(new URL('ask', link), { method: 'POST', headers, agent: false });
  const [response] = await once(request.end(JSON.stringify(body)), 'response');
  return `${response.statusCode} ${await text(response)}`;
}

const watch = (link: string, headers: Record<string, string> = bearerOf(link)): Promise<Response> =>
  fetch(new URL('ask', link), { method: 'POST', headers, body: '{"operation":"top"}' });

const read = async (address: string | URL): Promise<string> => (await fetch(address)).text();

describe.each([
  ['on its own port', () => ({})],
  ["on the application's server", () => ({ server: application() })],
])('%s', (_, place) => {
  it('serves a page that can load and run nothing from elsewhere', async () => {
    const { url } = await served(place());
    const response = await fetch(url);
    expect(await response.text()).toContain('<script type="module" src="./main.js">');
    const policy = response.headers.get('content-security-policy');
    for (const rule of ["default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"])
      expect(policy).toContain(rule);
    for (const name of ['nothing', 'constructor']) expect((await fetch(new URL(name, url))).status).toBe(404);
  });

  it('answers only those who have the token', async () => {
    const { url } = await served(place());
    expect(await ask(url, members)).toMatch(ofMembers);
    const ofClient = await mesh.access.grant({ subject: 'ada', agents: ['*'] });
    for (const other of ['guess', '', 'undefined', ofClient])
      expect(await ask(url, members, { authorization: `Bearer ${other}` })).toMatch(/^401 Open the address/);
    expect(await ask(url, members, { origin: new URL(url).origin })).toMatch(/^401/);
    expect(await ask(url, { ...members, more: 1 })).toMatch(/^400/);
    expect(await ask(url, { ...members, input: { why: 'x'.repeat(70_000) } })).toMatch(/^413/);
    expect(await ask(url, { ...members, input: { why: 'nobody' } })).toMatch(/^200 data: .*"code":"NOT_FOUND"/);
  });

  it('changes something only where that is allowed', async () => {
    const [shows, changes] = [await served(place()), await served({ ...place(), changes: true })];
    const key = crypto.randomUUID();
    const add = { operation: 'tasks add', input: { queue: 'builds', input: 1, key } };
    expect(await ask(shows.url, add)).toMatch(/^403 This page is read-only.*quorate tasks add/);
    expect(await ask(shows.url, { operation: 'no such thing' })).toMatch(/^403/);
    expect(await mesh.coordination.tasks('builds').get(key)).toBeUndefined();
    expect(await ask(changes.url, add)).toBe(`200 data: {"answer":"${key}"}\n\ndata: {"end":true}\n\n`);
    expect(await ask(changes.url, { operation: 'no such thing' })).toContain('"code":"INVALID_ARGUMENT"');
  });
});

it('leaves other paths to the application and its clients, and its own once it is closed', async () => {
  const server = application();
  const dashboard = await served({ server, path: '/admin/mesh' });
  await using _ = serveClients(mesh, { server, token });
  const seen: unknown[] = [];
  server.on('request', ({ url }) => seen.push(url));
  const { origin } = new URL(dashboard.url);
  expect(await read(`${origin}/admin/mesh?from=menu`)).toContain('src="./mesh/main.js"');
  for (const path of ['/', '/admin/meshes']) expect(await read(origin + path)).toBe(`the application at ${path}`);
  expect(seen).toEqual(['/', '/admin/meshes']);

  await using _echo = await mesh.registry.register('echo', (message) => message);
  await using client = connect(origin, { token });
  expect(await client.call('echo', 'hello')).toBe('hello');
  await dashboard.close();
  expect(await read(dashboard.url)).toBe('the application at /admin/mesh/');
});

it('ends the streams of open pages when the mesh stops, so that the server can close', async () => {
  const [own, server] = [await createMesh(), application()];
  const response = await watch((await serveDashboard(own, { server })).url);
  await own.stop();
  expect(await response.text()).not.toContain('"end":true');
  await once(server.close(), 'close');
});

it('has a link for a server that listens later, and for one behind a proxy', async () => {
  const server = createServer();
  const later = await served({ server, token: `${token}+&` });
  expect(later.url).toBe(`/quorate/#token=${token}%2B%26`);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const direct = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect(later.url).toBe(`${direct}/quorate/#token=${token}%2B%26`);

  const origin = 'https://app.example';
  const { url } = await served({ server, token, origin, path: '/ops' });
  expect(url).toBe(`${origin}/ops/#token=${token}`);
  expect(await ask(`${direct}/ops/`, members, { ...bearerOf(url), origin, host: 'app.example' })).toMatch(ofMembers);
});

describe("the application's own check", () => {
  const cookie = 'session=operator';
  const authorize = async ({ headers }: Request) => headers.get('cookie') === cookie;

  it('counts only for requests of the page itself', async () => {
    const server = application();
    const dashboard = await served({ server, authorize, origin: 'https://app.example' });
    const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const link = `http://${host}/quorate/`;
    expect(await ask(link, members, bearerOf(dashboard.url))).toMatch(ofMembers);
    for (const origin of ['https://app.example', `http://${host}`]) {
      expect(await ask(link, members, { cookie, origin })).toMatch(ofMembers);
      expect(await ask(link, members, { cookie: 'session=ada', origin })).toMatch(/^401 Sign in/);
    }
    const others = [
      {},
      ...['null', 'https://other.example', 'http://app.example', 'http://127.0.0.1:1'].map((origin) => ({ origin })),
      { origin: 'http://rebound.example', host: 'rebound.example' },
    ];
    for (const headers of others) expect(await ask(link, members, { cookie, ...headers })).toMatch(/^401 .*'origin'/);
  });

  it('admits nobody unless it returns true, and tells only the log why it threw', async () => {
    const check = vi.fn().mockResolvedValueOnce({ error: 'no session' }).mockRejectedValueOnce(new Error('db is down'));
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { url } = await served({ server: application(), authorize: check });
    const { origin } = new URL(url);
    expect(await ask(url, members, { origin })).toMatch(/^401/);
    expect(await ask(url, members, { origin })).toMatch(/^500 (?!.*db is down)/);
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('db is down'));
  });

  it('is asked again after a minute, because the stream ends', async () => {
    const { url } = await served({ server: application(), authorize });
    const response = await watch(url, { cookie, origin: new URL(url).origin });
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 61_000);
    onTestFinished(() => clock.mockRestore());
    await using _ = await mesh.registry.register('news', () => null);
    expect(await response.text()).toMatch(/"answer".*"end":true\}\n\n$/s);
  });
});

it('is also a fetch handler', async () => {
  const answer = dashboardHandler(mesh, { token });
  const post = (headers = {}) =>
    answer(new Request('https://app.example/quorate/ask', { method: 'POST', headers, body: JSON.stringify(members) }));
  expect(await (await post({ authorization: `Bearer ${token}` })).text()).toContain('"self":true');
  expect((await post()).status).toBe(401);
  expect(await (await answer(new Request('https://app.example/quorate'))).text()).toContain('./quorate/main.js');
  expect(await (await answer(new Request('https://app.example/ops/'))).text()).toContain("set its option 'path'");
});

it('refuses options that cannot work', async () => {
  expect(() => dashboardHandler(mesh, { token: undefined })).toThrow(/would let nobody in/);
  await expect(serveDashboard(mesh, { token: '' })).rejects.toThrow(/serveDashboard .* token must be a secret/);
  await expect(serveDashboard(mesh, { path: '/ops' })).rejects.toThrow(/either a 'server'/);
  await expect(serveDashboard(mesh, { server: createServer(), port: 0 })).rejects.toThrow(/either a 'server'/);
  await expect(serveDashboard(mesh, { server: createServer(), path: '/' })).rejects.toThrow(/path must be/);
  const port = Number(new URL((await served()).url).port);
  await expect(serveDashboard(mesh, { port })).rejects.toMatchObject({ code: 'PORT_IN_USE' });
});

it('is a site of `quorate up`, beside the health checks', async () => {
  const [server] = await serveMounts(mesh, [dashboardMount({ port: 0 }, mesh, { changes: false })]);
  onTestFinished(() => server?.stop());
  const link = server?.page ?? '';
  expect(await ask(link, members)).toMatch(ofMembers);
  expect(await ask(link, members, {})).toMatch(/^401/);
  expect(await read(new URL('livez', link))).toBe('alive\n');
});
