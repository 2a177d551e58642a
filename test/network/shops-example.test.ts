/** examples/shops on three hosts, with a real cut, a real kill, and the till's page in a real browser. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { bundleApplication } from '../../scripts/build.ts';
import { chromiumProgram, startBrowser } from '../process/pages.ts';
import { execArgv } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = chromiumProgram === undefined ? 'it needs Chromium' : await whyNoHosts();
const patiently = { timeout: 120_000, interval: 100 };
const [office, north, south] = [0, 1, 2];

it.skipIf(reason !== undefined)(
  `a shop sells through a cut and a kill, and the office counts each sale once (skipped where ${reason ?? 'there are no such hosts'})`,
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-shops-'));
    onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
    const hosts = await Hosts.create(3);
    onTestFinished(() => hosts.stop());
    const mesh = { OFFICE: `${hosts.address(office)}:4700`, QUORATE_NETWORK_KEY: randomBytes(32).toString('hex') };
    const counted: Record<string, string> = {};

    async function start(host: number, file: string, ...given: string[]): Promise<ChildProcess> {
      const [command, ...rest] = hosts.command(host) as [string, ...string[]];
      const program = join(import.meta.dirname, '../../examples/shops', file);
      const child = spawn(command, [...rest, process.execPath, ...execArgv, program, ...given], {
        env: { ...process.env, ...mesh, QUORATE_STATE_DIR: join(folder, `${host}`) },
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const lines = createInterface(child.stdout).on('line', (line) => {
        const [shop = '', count] = line.split(': ');
        if (count !== undefined) counted[shop] = count;
      });
      const [first] = await Promise.race([once(lines, 'line'), once(child, 'exit')]);
      expect(first, `the first line of ${file}`).toMatch(/open/i);
      return child;
    }

    // Without a build, the example cannot bundle its page.
    const isBuilt = execArgv.length === 0;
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

    const [shop, page, other] = await Promise.all([
      start(north, 'shop.ts', 'north'),
      pageOn(north),
      pageOn(south),
      start(south, 'shop.ts', 'south'),
      start(office, 'office.ts'),
      isBuilt || bundleApplication('examples/shops/page.ts', join(folder, 'page')),
    ]);
    await Promise.all([page, other].map((one) => one.goto('http://127.0.0.1:8001/')));
    await sell(page, 'Tea');
    await shows(page, 1, 1);

    await hosts.cut([north], [office, south]);
    await sell(page, 'Coffee');
    await sell(page, 'Cake');
    await sell(other, 'Cake');
    await Promise.all([shows(page, 3, 1), shows(other, 1, 1)]);

    shop.kill('SIGKILL');
    await once(shop, 'exit');
    await start(north, 'shop.ts', 'north');
    await page.reload();
    await sell(page, 'Tea');
    await shows(page, 4, 1);
    expect(counted).toEqual({ north: '1 sold for €3', south: '1 sold for €5' });

    await hosts.mend([north], [office, south]);
    await shows(page, 4, 4);
    await expect.poll(() => counted, patiently).toEqual({ north: '4 sold for €15', south: '1 sold for €5' });
  },
);
