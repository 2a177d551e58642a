/** examples/editor in a real browser, with real processes and a real partition. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { bundleApplication } from '../../scripts/build.ts';
import { isBuilt } from '../programs.ts';
import { chromiumProgram, startBrowser } from './pages.ts';
import { serveExample } from './served-example.ts';

const patiently = { timeout: 120_000, interval: 100 };

/** What the editor shows, without the others' cursors, and the two agents' copies, all at one moment. */
const copiesIn = (page: Page): Promise<{ own: string; planner: string; worker: string }> =>
  page.evaluate(`({
    own: [...document.querySelectorAll('.cm-line')].map((line) => {
      const copy = line.cloneNode(true);
      for (const cursor of copy.querySelectorAll('.cm-ySelectionCaret')) cursor.remove();
      return copy.textContent;
    }).join('\\n'),
    planner: document.getElementById('planner').textContent,
    worker: document.getElementById('worker').textContent,
  })`);

async function converged(page: Page): Promise<string> {
  let text = '';
  await expect
    .poll(async () => {
      const { own, planner, worker } = await copiesIn(page);
      text = own;
      return new Set([own, planner, worker]).size === 1 && own !== '' ? 'same' : { own, planner, worker };
    }, patiently)
    .toBe('same');
  return text;
}

/** Leaves out a step that the kill has cut short. */
const stepsIn = (text: string): string[] => text.match(/(?<=^- \[.\] )[^.\n]+(?<!Done)\./gm) ?? [];
const doneIn = (text: string): string[] => text.match(/^- \[x\] .* Done\.$/gm) ?? [];

it.skipIf(chromiumProgram === undefined)(
  'merges what two users and two agents write, through a kill and a cut',
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-editor-'));
    onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
    const [url, browser] = await Promise.all([
      serveExample('editor', join(folder, 'state')),
      startBrowser(),
      // Without a build, the example cannot bundle its page.
      isBuilt || bundleApplication('examples/editor/page.ts', join(folder, 'page')),
    ]);
    onTestFinished(() => browser.close());
    // CodeMirror draws only the lines that are in view.
    const context = await browser.newContext({ viewport: { width: 1100, height: 2000 } });
    context.setDefaultTimeout(patiently.timeout);
    const [page, other] = [await context.newPage(), await context.newPage()];
    const nodes = new Set<string>();
    page.on('websocket', (socket) => socket.once('framereceived', () => nodes.add(socket.url())));
    const errors: unknown[] = [];
    context.on('weberror', (thrown) => errors.push(thrown.error()));
    page.on('console', (message) => /Yjs was already imported/.test(message.text()) && errors.push(message.text()));
    if (!isBuilt) await context.route('**/page.js', (route) => route.fulfill({ path: join(folder, 'page/page.js') }));
    const state = (text: string): Promise<void> => page.locator('#state', { hasText: text }).waitFor();
    const names = async (selector: string): Promise<string[]> =>
      (await page.locator(selector).allTextContents()).sort();
    const note = async (text: string): Promise<void> => {
      await page.locator('.cm-line', { hasText: 'Your notes:' }).click();
      await page.keyboard.press('End');
      await page.keyboard.type(text);
    };

    await Promise.all([page.goto(`${url}?name=Ada`), other.goto(`${url}?name=Bob`)]);
    await state('Connected');
    await note(' Ship');
    await other.locator('.cm-ySelectionInfo', { hasText: 'Ada' }).waitFor();
    await page.getByRole('button', { name: 'Kill' }).click();
    await page.keyboard.type(' on Friday.');
    await expect.poll(() => nodes.size, patiently).toBe(2);
    await page.locator('#saved', { hasText: /^Saved$/ }).waitFor();
    await other.locator('.cm-line', { hasText: 'Friday.' }).waitFor();
    expect(await converged(other)).toContain('Your notes: Ship on Friday.\n');

    await page.getByRole('button', { name: 'Cut the connection' }).click();
    await state('Offline');
    await page.keyboard.press('Backspace');
    await note(', <b>after</b> lunch 🥪');
    const notes = 'Your notes: Ship on Friday, <b>after</b> lunch 🥪\n';
    const { own } = await copiesIn(page);
    expect(own).toContain(notes);
    await expect.poll(() => names('#people li'), patiently).toEqual(['Ada']);

    // Each agent writes something that the page lacks, and the other agent receives it.
    const copy = async (name: 'planner' | 'worker'): Promise<string> => (await copiesIn(page))[name];
    await expect.poll(async () => stepsIn(await copy('worker')).length, patiently).toBeGreaterThan(stepsIn(own).length);
    await expect.poll(async () => doneIn(await copy('planner')).length, patiently).toBeGreaterThan(doneIn(own).length);

    await other.locator('.cm-line').first().click();
    await other.keyboard.press('End');
    await other.keyboard.type(' for May');
    expect(await page.locator('#saved').textContent()).toBe('Saving…');
    await page.locator('#planner-state', { hasText: 'Differs' }).waitFor();
    const apart = await copiesIn(page);
    expect(apart.own).toBe(own);
    expect(apart.planner).toContain('Your notes: Ship on Friday.\n');
    expect(apart.worker).toContain('Your notes: Ship on Friday.\n');

    await page.getByRole('button', { name: 'Heal the connection' }).click();
    await state('Connected');
    await converged(other);
    const merged = await converged(page);
    expect(merged).toContain('# Launch plan for May\n');
    expect(merged.match(/^Your notes:.*\n/gm)).toEqual([notes]);
    expect(stepsIn(merged).slice(-stepsIn(apart.planner).length)).toEqual(stepsIn(apart.planner));
    expect(doneIn(merged).slice(-doneIn(apart.worker).length)).toEqual(doneIn(apart.worker));
    await expect.poll(() => names('#people li'), patiently).toEqual(['Ada', 'Bob', 'Planner', 'Worker']);
    await expect.poll(() => names('.cm-ySelectionInfo'), patiently).toEqual(['Bob', 'Planner', 'Worker']);

    // A page that is opened during a cut heals it with its own button.
    await page.getByRole('button', { name: 'Cut the connection' }).click();
    await state('Offline');
    const late = await context.newPage();
    await late.goto(`${url}?name=Anne-Marie O’Neill`);
    await late.locator('#state', { hasText: 'Offline' }).waitFor();
    await late.getByRole('button', { name: 'Heal the connection' }).click();
    await late.locator('.cm-line', { hasText: 'Launch plan for May' }).waitFor();
    await late.locator('#people li', { hasText: 'Anne-Marie O’Neill' }).waitFor();
    await expect.poll(() => names('#people li'), patiently).toContain('Bob');

    await other.close();
    await expect.poll(() => names('#people li'), patiently).not.toContain('Bob');
    expect(errors).toEqual([]);
  },
);
