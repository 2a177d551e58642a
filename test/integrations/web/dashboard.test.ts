/** Who may ask what of the page's server. `test/process/page.test.ts` has the page itself. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { dashboard } from '../../../src/integrations/web/dashboard.ts';
import { type SiteServer, serveSites } from '../../../src/integrations/web/sites.ts';

let mesh: Mesh;
let servers: readonly SiteServer[];
beforeAll(async () => {
  mesh = await createMesh();
  servers = await serveSites(mesh, [
    await dashboard({ port: 0 }, mesh, { started: {}, mayChange: false }),
    await dashboard({ port: 0 }, mesh, { started: {}, mayChange: true }),
  ]);
});
afterAll(async () => {
  for (const server of servers) await server.stop();
  await mesh.stop();
});

const tokenOf = ({ page = '' }: SiteServer): string => page.replace(/.*#token=/, '');

async function ask(server: SiteServer, body: unknown, token = tokenOf(server)): Promise<string> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await fetch(`${server.address}/ask`, { method: 'POST', headers, body: JSON.stringify(body) });
  return `${response.status} ${await response.text()}`;
}

it('serves a page that can load and run nothing from elsewhere', async () => {
  const [{ address }] = servers as [SiteServer];
  const response = await fetch(address);
  expect(await response.text()).toContain('<script type="module" src="/main.js">');
  const policy = response.headers.get('content-security-policy');
  for (const rule of ["default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"])
    expect(policy).toContain(rule);
  expect((await fetch(`${address}/nothing`)).status).toBe(404);
});

it('answers those who have the token', async () => {
  const [server] = servers as [SiteServer];
  expect(await ask(server, { operation: 'members' })).toMatch(/^200 data: \{"answer":\[\{.*"self":true/);
  expect(await ask(server, { operation: 'members' }, 'guess')).toMatch(/^401/);
  expect(await ask(server, { operation: 'members', more: 1 })).toMatch(/^400/);
  expect(await ask(server, { operation: 'members', input: { why: 'nobody' } })).toMatch(
    /^200 data: .*"code":"NOT_FOUND"/,
  );
});

it('changes something only where that is allowed', async () => {
  const [shows, changes] = servers as [SiteServer, SiteServer];
  const add = { operation: 'tasks add', input: { queue: 'builds', input: 1, key: 'one' } };
  expect(await ask(shows, add)).toMatch(/^403 This page is read-only.*quorate tasks add/);
  expect(await ask(shows, { operation: 'no such thing' })).toMatch(/^403/);
  expect(await mesh.coordination.tasks('builds').get('one')).toBeUndefined();
  expect(await ask(changes, add)).toBe('200 data: {"answer":"one"}\n\ndata: {"end":true}\n\n');
  expect(await ask(changes, { operation: 'no such thing' })).toContain('"code":"INVALID_ARGUMENT"');
});
