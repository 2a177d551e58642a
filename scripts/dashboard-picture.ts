/** `node scripts/dashboard-picture.ts` takes the README's picture: the dashboard of a mesh with the demo's agents. */
import { join } from 'node:path';
import { ensureNodeKey } from '../src/admin.ts';
import { temporaryFolder } from '../src/cli/demo/program.ts';
import { type Assistant, assistantWith } from '../src/cli/demo/story/assistant.ts';
import { serveServices, servicesAt } from '../src/cli/demo/story/services.ts';
import { serveDashboard } from '../src/http.ts';
import { createMesh, type Mesh } from '../src/index.ts';
import { startBrowser } from '../test/process/pages.ts';

await using stack = new AsyncDisposableStack();
const folder = stack.use(temporaryFolder()).path;
const services = stack.use(await serveServices(0));
const names = ['host-1', 'host-2', 'host-3'];
const validators = await Promise.all(names.map((name) => ensureNodeKey(join(folder, name))));
const hosts: Mesh[] = [];
for (const name of names) {
  const mesh = await createMesh({
    mode: 'cluster',
    mesh: 'travel',
    name,
    dataDir: join(folder, name),
    bootstrap: hosts.flatMap((host) => host.status().addresses),
    coordination: { validators, quotaBytes: 10 * 2 ** 30 },
    discover: false,
    archive: false,
  });
  mesh.agents.host(assistantWith(servicesAt(services.url, name)));
  hosts.push(mesh);
}
stack.defer(async () => void (await Promise.all(hosts.map((host) => host.stop()))));

const [mesh] = hosts as [Mesh];
const assistantOf = (user: string) => mesh.agents.get<Assistant>('assistant', user);
const users = Array.from({ length: 199 }, (_, i) => `user-${i + 1}`);
await Promise.all(users.map((user) => assistantOf(user).setHome('Porto', { idempotencyKey: 'home' })));
// Those calls would push the agents out of the picture.
await Promise.all(users.map((user) => assistantOf(user).setHome.attach('home').delete()));
await Promise.all(users.slice(11).map((user) => mesh.agents.stop(`assistant/${user}`)));
await assistantOf('ada').book.start('Lisbon', { idempotencyKey: 'trip' });

const dashboard = stack.use(await serveDashboard(mesh, { changes: true }));
const browser = stack.use(await startBrowser());
const page = await browser.newPage({
  viewport: { width: 1280, height: 850 },
  colorScheme: 'dark',
  reducedMotion: 'reduce',
});
await page.goto(dashboard.url);
await page.getByText('188 asleep').waitFor();
await page.getByRole('button', { name: 'Approve' }).first().click({ trial: true });
await page.mouse.move(0, 0);
await page.screenshot({ path: join(import.meta.dirname, '../docs/images/dashboard.png') });
