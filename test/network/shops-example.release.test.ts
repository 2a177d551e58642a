/** examples/shops with each till behind a NAT of its own, with a real cut, a real kill, and the till's page in a real browser. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { bundleApplication } from '../../scripts/build.ts';
import { chromiumProgram, startBrowser } from '../process/pages.ts';
import { cli, execArgv, isBuilt } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = chromiumProgram === undefined ? 'it needs Chromium' : await whyNoHosts();
const patiently = { timeout: 120_000, interval: 100 };
const [office, first, second] = [0, 1, 2];
const routers = [3, 4] as const;
const example = join(import.meta.dirname, '../../examples/shops');

it.skipIf(reason !== undefined)(
  `a till sells at its last prices through a cut and a kill, and the office and the stock count each sale once (skipped where ${reason ?? 'there are no such hosts'})`,
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-shops-'));
    onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
    const hosts = await Hosts.create(5);
    onTestFinished(() => hosts.stop());
    await Promise.all([hosts.hide(first, routers[0]), hosts.hide(second, routers[1])]);
    const counted: Record<string, string> = {};

    function run(host: number, program: string, given: readonly string[], link?: string) {
      const [command, ...rest] = hosts.command(host) as [string, ...string[]];
      const settings = { OFFICE: `${hosts.address(office)}:4710`, QUORATE_LINK: link };
      return spawn(command, [...rest, process.execPath, ...execArgv, program, ...given], {
        env: { ...process.env, ...settings, QUORATE_STATE_DIR: join(folder, `${host}`) },
        stdio: ['ignore', 'pipe', 'inherit'],
      });
    }
    const quorate = (...given: string[]) => text(run(office, cli, [...given, '--node', 'example-office']).stdout);

    async function start(host: number, file: string, link?: string, ...given: string[]): Promise<ChildProcess> {
      const child = run(host, join(example, file), given, link);
      const lines = createInterface(child.stdout).on('line', (line) => {
        const [site = '', count] = line.split(': ');
        if (count !== undefined) counted[site] = count;
      });
      const [opening] = await Promise.race([once(lines, 'line'), once(child, 'exit')]);
      expect(opening, `the first line of ${file}`).toMatch(/open/i);
      return child;
    }

    async function pageOn(host: number): Promise<Page> {
      const program = join(folder, `browser-${host}`);
      writeFileSync(program, `#!/bin/sh\nexec ${hosts.command(host).join(' ')} '${chromiumProgram}' "$@"\n`, {
        mode: 0o700,
      });
      const browser = await startBrowser(program);
      onTestFinished(() => browser.close());
      const page = await browser.newPage({ viewport: { width: 640, height: 400 } });
      page.setDefaultTimeout(patiently.timeout);
      if (!isBuilt) await page.route('**/page.js', (route) => route.fulfill({ path: join(folder, 'page/page.js') }));
      return page;
    }
    async function sell(page: Page, item: string): Promise<void> {
      await page.getByRole('button', { name: item }).click();
      await expect.poll(() => page.getByRole('status').textContent(), patiently).not.toBe('Selling…');
      expect(await page.getByRole('status').textContent()).toBe(`${item} is sold.`);
    }
    const shows = (page: Page, sold: number, reported: number) =>
      expect.poll(() => page.locator('dd').allTextContents(), patiently).toEqual([`${sold}`, `${reported}`]);
    const hasInStock = (page: Page, cake: number, coffee: number, tea: number) =>
      expect
        .poll(() => page.locator('#stock span').allTextContents(), patiently)
        .toEqual([`${cake} Cake in stock`, `${coffee} Coffee in stock`, `${tea} Tea in stock`]);

    const offers = (page: Page, ...items: string[]) =>
      expect.poll(() => page.locator('#items button').allTextContents(), patiently).toEqual(items);

    await start(office, 'office.ts');
    const grant = join(example, 'grant.json');
    const key = await quorate('enrolment', 'create', 'north', '--crew', 'north', '--max-sites', '2', '--grant', grant);
    const [till, page, other] = await Promise.all([
      start(first, 'till.ts', key, 'north.1'),
      pageOn(first),
      pageOn(second),
      start(second, 'till.ts', key, 'north.2'),
      // Without a build, the example cannot bundle its page.
      isBuilt || bundleApplication('examples/shops/page.ts', join(folder, 'page')),
    ]);
    await Promise.all([page, other].map((one) => one.goto('http://127.0.0.1:8001/')));
    await sell(page, 'Tea');
    await shows(page, 1, 1);
    await Promise.all([page, other].map((one) => hasInStock(one, 20, 20, 19)));

    expect((await hosts.listening(first)).sort()).toEqual(['0.0.0.0:4712', '127.0.0.1:8001']);
    await quorate('map', 'set', 'prices', 'Tea', '6');
    await offers(page, 'Cake €5', 'Coffee €4', 'Tea €6');

    await hosts.cut([first], [office, second]);
    await quorate('map', 'set', 'prices', 'Tea', '9');
    await sell(page, 'Coffee');
    await sell(page, 'Cake');
    await sell(other, 'Cake');
    await Promise.all([shows(page, 3, 1), shows(other, 1, 1)]);
    await other.getByRole('button', { name: 'Receive 10' }).first().click();
    await Promise.all([hasInStock(page, 19, 19, 19), hasInStock(other, 29, 20, 19)]);

    till.kill('SIGKILL');
    await once(till, 'exit');
    await page.getByRole('button', { name: 'Receive 10' }).nth(1).click();
    const unsaved = page.getByText('A delivery is not saved yet');
    await unsaved.waitFor();
    const asking = page.waitForEvent('dialog');
    await page.evaluate('void setTimeout(() => location.reload())');
    expect((await asking).type()).toBe('beforeunload');
    await (await asking).dismiss();
    await start(first, 'till.ts', key, 'north.1');
    await unsaved.waitFor({ state: 'detached' });
    await page.reload();
    await offers(page, 'Cake €5', 'Coffee €4', 'Tea €6');
    await sell(page, 'Tea');
    await shows(page, 4, 1);
    await hasInStock(page, 19, 29, 18);
    expect(counted).toEqual({ 'north.1': '1 sold for €3', 'north.2': '1 sold for €5' });

    await hosts.mend([first], [office, second]);
    await shows(page, 4, 4);
    await Promise.all([page, other].map((one) => hasInStock(one, 28, 29, 18)));
    await expect.poll(() => counted, patiently).toEqual({ 'north.1': '4 sold for €18', 'north.2': '1 sold for €5' });
    await offers(page, 'Cake €5', 'Coffee €4', 'Tea €9');
    await quorate('map', 'set', 'prices', 'Cake', '4,50');
    await offers(page, 'Cake has no valid price', 'Coffee €4', 'Tea €9');
    expect(await page.getByRole('button', { name: 'Cake' }).isDisabled()).toBe(true);
  },
);
