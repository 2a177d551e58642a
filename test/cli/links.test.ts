/** The commands that run a fleet, on a hub and a site that `quorate up` has started. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { directory } from '../mesh/mesh-nodes.ts';
import { run, runUntil } from './ran.ts';
import { runtimeFolder } from './runtime-folder.ts';

async function up(...flags: readonly string[]) {
  const interrupt = new AbortController();
  const ready = Promise.withResolvers<string>();
  const onPrint = (out: string): void => {
    if (out.includes('Ctrl-C stops')) ready.resolve(out);
  };
  const running = runUntil(interrupt.signal, onPrint, 'up', '--data-dir', await directory(), ...flags);
  void running.then(({ err }) => ready.reject(new Error(err)));
  const stop = async (): Promise<void> => {
    interrupt.abort();
    await running;
  };
  onTestFinished(stop);
  return { banner: await ready.promise, stop };
}

const quorate = (line: string, node = 'office') => run(...line.split(' '), '--node', node);
const out = async (line: string, node?: string): Promise<string> => {
  const ran = await quorate(line, node);
  return ran.out + ran.err;
};

it('invite a site, show it on both sides, change its grant and replace it', async () => {
  const runtime = runtimeFolder('quorate-links-');
  onTestFinished(() => runtime.remove());
  onTestFinished(() => void vi.unstubAllEnvs());
  const office = await up('--name', 'office', '--validators', 'self', '--accept-links', '127.0.0.1:0');
  expect(office.banner).toMatch(/links at +\/ip4\/127\.0\.0\.1\/tcp\/[1-9]/);
  expect(await out('links')).toContain('There are no links');

  // Notepad saves a file in this form.
  const file = join(await directory(), 'shop.json');
  await writeFile(file, '\ufeff{\r\n  "agents": ["ledger/all"]\r\n}\r\n');
  const { out: line } = await run('invite', 'shop-7', '--grant', file, '--expires-in', '3d');
  expect(line).toMatch(/^\S+\n$/);
  expect(await out('links')).toMatch(/^shop-7 +invited .* ends in 3 days$/m);

  const code = join(await directory(), 'shop.mjs');
  const till = "defineAgent({ name: 'till', home: 'byKey', actions: { sell: () => 1 } })";
  const library = new URL('../../src/index.ts', import.meta.url);
  await writeFile(
    code,
    `import { defineAgent } from '${library}';\nexport default (mesh) => void mesh.agents.host(${till});`,
  );
  const shop = await up('--link', line, '--load', code);
  expect(shop.banner).not.toContain(line.trim());
  await expect.poll(() => out('links')).toMatch(/^shop-7 +online +now +0 +0 +\d+\.\d+/m);
  expect(await out('status')).toMatch(/links +1 online/);
  expect(await out('doctor')).toMatch(/✓ fleet +1 online/);
  await expect.poll(() => out('status', 'shop-7')).toContain('the site shop-7 is connected to its hub');
  const checked = await out('doctor', 'shop-7');
  expect(checked).toMatch(/✓ link +connected to the hub/);
  expect(checked).not.toMatch(/^[!✗] (port|mesh|agreement|work|homes|deploy)/m);
  for (const command of ['storage', 'channels']) expect(await quorate(command, 'shop-7')).toMatchObject({ err: '' });

  await out('links grant shop-7 --grant {"maps":["prices/{site}"]}');
  expect(await out('doctor')).toMatch(/^! grants .*ordinary text.*shop-7/m);
  expect(await out('links grant shop-7 --grant {"maps":["prices"]}')).toContain('in force');
  expect(await out('links shop-7')).toContain(`${await out('links key', 'shop-7')}grant  {"maps":["prices"]}`);
  expect(await out('links shop-8')).toContain("no link 'shop-8'");
  expect(await out('links rotate')).toContain((await out('links key')).trim());

  expect(await out('access ban shop-7')).toContain("whose subject is 'link:shop-7'");
  expect(await out('access ban link:shop7')).toContain("there is no link 'shop7'");
  expect(await out('access banned')).toContain('Nobody is banned');
  expect(await out('access ban shop-7 --user')).toMatch(/^banned\n.*list --owed --subject shop-7/);

  const backup = join(await directory(), 'shop.backup');
  expect((await run('backup', backup, '--node', 'shop-7')).out).toContain('It has the state of shop-7.');
  const restored = await directory();
  expect((await run('recover', '--backup', backup, '--data-dir', restored)).out).toContain('invite shop-7 --replace');

  await shop.stop();
  await expect.poll(() => out('links --state offline')).toMatch(/^shop-7 +offline .* ago/m);
  expect(await out('doctor')).toMatch(/✓ fleet +1 offline/);
  expect(await out('invite shop-7')).toContain('--replace');
  vi.stubEnv('QUORATE_LINK', await out('invite shop-7 --replace'));
  await up();
  await expect.poll(() => out('links', 'shop-7')).toMatch(/^hub +online/m);

  const otherLine = await out('invite shop-9 --grant {}');
  expect((await run('up', '--link', otherLine, '--data-dir', restored)).err).toContain("an invitation for 'shop-7'");
  expect(await out('access ban link:shop-9')).toBe('banned\n');

  const key = await out(`enrolment create shops --grant ${file} --max-sites 1`);
  await up('--link', key, '--site', 'shop-10');
  await expect.poll(() => out('links')).toMatch(/^shop-10 +online/m);

  const ofHub = join(await directory(), 'hub.backup');
  await run('backup', ofHub, '--node', 'office');
  await office.stop();
  await expect.poll(() => out('doctor', 'shop-7')).toMatch(/^! link .*connection refused/m);

  vi.stubEnv('QUORATE_LINK', '');
  const again = await directory();
  await run('recover', '--backup', ofHub, '--data-dir', again);
  await up('--name', 'office', '--data-dir', again, '--accept-links', '127.0.0.1:0');
  await expect.poll(() => out('doctor')).toMatch(/^! restore .*bans/m);
  expect(await out('enrolment confirm-restore')).toContain('Confirmed');
  await expect.poll(() => out('doctor')).not.toMatch(/^! restore/m);
});

it.each([
  ['invite shop-7 --grant missing.json', "'missing.json' cannot be read"],
  ['invite shop-7 --grant {"agents":[],}', 'line 1, column 14'],
  ['invite shop-7 --expires-in 30', 'with its unit'],
  ['up --announce-links hub.example:4710', 'add --accept-links'],
  ['up --link-proxy http://127.0.0.1:1', 'is for a site'],
  ['up --link x --link-proxy socks5://127.0.0.1:1', '--link-proxy'],
  ['up --link-ping 5s', 'need a link'],
  ['up --accept-links 0 --link-ping-timeout 1h', '--link-ping-timeout'],
  ['up --http-keep-alive 2m', 'add --http'],
  ['up --http 0 --http-heartbeat never', 'from 1s to 1d'],
  ['links grant shop-7', '--named-grant'],
  ['enrolment approve', 'in one way'],
  ['up --partner --hybrid', 'different modes'],
  ['up --offer {}', '--link'],
  ['up --link nonsense', '--link'],
])('explains the mistake in: %s', async (line, hint) => {
  expect(await run(...line.split(' '))).toMatchObject({ code: exitCodes.usage, err: expect.stringContaining(hint) });
});

it('the devices of a crew find each other at the addresses in their flags', async () => {
  const runtime = runtimeFolder('quorate-links-');
  onTestFinished(() => runtime.remove());
  await up('--name', 'office', '--validators', 'self', '--accept-links', '127.0.0.1:0');
  await out('crews set shop --grant {}');
  const quiet = ['--no-multicast', '--accept-neighbours', '127.0.0.1:0'];
  const invite = (site: string) => out(`invite ${site} --grant {} --crew shop`);
  const { banner } = await up('--link', await invite('a'), '--neighbours', ...quiet);
  const [, port] = /links at +\/ip4\/127\.0\.0\.1\/tcp\/(\d+)/.exec(banner) ?? [];
  const line = await invite('b');
  expect((await run('up', '--link', line, ...quiet)).err).toContain('need --neighbours');
  await up('--link', line, '--neighbours', `127.0.0.1:${port}`, ...quiet);
  await expect.poll(() => out('status', 'a')).toMatch(/crew +shop: reaches b$/m);
  expect(await out('doctor', 'a')).toContain(`listens only for its crew, on /ip4/127.0.0.1/tcp/${port};`);
  expect(await out('crews', 'a')).toContain('Use a node of its hub');
});
