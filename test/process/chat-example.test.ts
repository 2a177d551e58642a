/** examples/chat in a real browser, with real processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { model } from '../../examples/chat/model.ts';
import { buildForBrowsers } from '../../scripts/build.ts';
import { chromiumProgram, startBrowser } from './pages.ts';
import { serveExample } from './served-example.ts';

it.skipIf(chromiumProgram === undefined)('goes on with a chat when the answering process is killed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-chat-'));
  onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  const [first, second] = ['Who keeps the <b>light</b>? <img src=x> 🕯️', 'And then?'];
  const [url, browser, , ...answers] = await Promise.all([
    serveExample('chat', join(folder, 'state')),
    startBrowser(),
    buildForBrowsers(join(folder, 'library')),
    Array.fromAsync(model([], first)).then((words) => words.join('')),
    Array.fromAsync(model([{ question: first }], second)).then((words) => words.join('')),
  ]);
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  // The library of these sources, where the example would serve the last build.
  await page.route('**/quorate/*', (route) =>
    route.fulfill({ path: join(folder, 'library', basename(route.request().url())) }),
  );
  const ask = async (question: string): Promise<void> => {
    await page.getByLabel('Your question').fill(question);
    await page.getByText('Send').click();
    // It may be whole already: while the validator moves to the restarted process, the words pile up.
    await page.locator('.answer', { hasText: `You ask “${question}”` }).waitFor();
  };
  const conversation = async (): Promise<string[]> => {
    await page.locator('#send:enabled').waitFor();
    return page.locator('.question, .answer').allTextContents();
  };
  const answering = page.locator('.answering .kill');

  await page.goto(url);
  await page.locator('#send:enabled').waitFor();
  const command = (await answering.textContent()) as string;
  await ask(first);
  process.kill(Number(command.replace('kill -9 ', '')), 'SIGKILL');
  await page.getByText('began this answer again').waitFor();
  await answering.filter({ hasNotText: command }).waitFor();
  expect(await conversation()).toEqual([first, answers[0]]);

  // With the page's own button, and a reload.
  const next = (await answering.textContent()) as string;
  await ask(second);
  await answering.dispatchEvent('click');
  await page.getByText(next).waitFor({ state: 'detached' });
  await page.reload();
  const whole = [first, answers[0], second, answers[1]];
  expect(await conversation()).toEqual(whole);
  expect(await page.locator('#turns :is(b, img)').count()).toBe(0);
  expect(errors).toEqual([]);
});
