/** examples/chat in a real browser, with real processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { answerTo } from '../../examples/chat/model.ts';
import { chromiumProgram, startBrowser } from './pages.ts';
import { serveExample } from './served-example.ts';

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Your question').fill(question);
  await page.locator('#send').click();
  await page.locator('.answer', { hasText: `You ask “${question}”` }).waitFor();
}

async function conversation(page: Page): Promise<string[]> {
  const shown = await page.waitForFunction(`document.querySelector('#send:enabled') &&
    [...document.querySelectorAll('.question, .answer, [role=alert]')].map((one) => one.textContent)`);
  return (await shown.jsonValue()) as string[];
}

it.skipIf(chromiumProgram === undefined)('keeps two users apart, and goes on when their node is killed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-chat-'));
  onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  const [url, browser] = await Promise.all([serveExample('chat', folder), startBrowser()]);
  onTestFinished(() => browser.close());
  const errors: Error[] = [];
  async function signIn(user: string): Promise<Page> {
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(url);
    await page.getByRole('button', { name: user }).click();
    await page.locator('#send:enabled').waitFor();
    return page;
  }
  const [ada, bob] = await Promise.all([signIn('ada'), signIn('bob')]);
  const [hers, his] = ['Who keeps the <b>light</b>? <img src=x> 🕯️', 'And the ships?'];
  const connected = ada.getByText('Connected to process');
  const before = (await connected.textContent()) as string;

  await Promise.all([ask(ada, hers), ask(bob, his)]);
  process.kill(Number(/\d+/.exec(before)), 'SIGKILL');
  await connected.filter({ hasNotText: before }).waitFor();
  await bob.reload();
  expect(await conversation(ada)).toEqual([hers, answerTo([hers])]);
  expect(await conversation(bob)).toEqual([his, answerTo([his])]);
  expect(await ada.locator('main :is(b, img)').count()).toBe(0);

  // Bob's page asks for Ada's chat, with his token.
  await bob.route('**/session', (route) => route.fulfill({ json: { user: 'ada' } }));
  await bob.reload();
  expect(await bob.getByRole('alert').textContent()).toMatch(/grant/);
  expect(await bob.locator('.turn').count()).toBe(0);
  expect((await fetch(`${url}token`)).status).toBe(401);
  expect(errors).toEqual([]);
});
