/** Runs, questions, queues and schedules on the page of a node, in a real browser. */
import { readFileSync } from 'node:fs';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { verifyRound } from '../../src/certificates.ts';
import { type Dashboard, serveDashboard } from '../../src/http.ts';
import { createMesh, type Mesh, NonRetryableError } from '../../src/index.ts';
import { defineAccounts } from '../control/operations/accounts.ts';
import { openJury } from '../control/operations/jury.ts';
import { chromiumProgram, startBrowser } from './pages.ts';

describe.skipIf(chromiumProgram === undefined)('work on the page of a node', () => {
  let browser: Browser;
  let mesh: Mesh;
  let server: Dashboard;
  let page: Page;
  const errors: string[] = [];

  beforeAll(async () => {
    browser = await startBrowser();
  });
  afterAll(() => browser.close());
  beforeEach(async () => {
    mesh = await createMesh({ name: 'desk' });
    server = await serveDashboard(mesh, { changes: true });
    page = await browser.newPage({ viewport: { width: 375, height: 800 }, reducedMotion: 'reduce' });
    page.on('pageerror', (error) => errors.push(String(error.stack)));
    page.on('console', (message) => errors.push(message.text()));
    await page.goto(server.url);
  });
  afterEach(async () => {
    await page.close();
    await server.close();
    await mesh.stop();
    expect(errors.splice(0)).toEqual([]);
  });

  const open = (hash: string) => page.goto(server.url.replace(/#.*/, `#${hash}`));
  const button = (name: string) => page.getByRole('button', { name, exact: true }).last();
  const sheet = () => page.getByRole('dialog');
  const step = (name: string) => sheet().locator('.timeline li', { has: page.getByText(name, { exact: true }) });

  it('finds agents that sleep, tells similar keys apart, and shows what they have as text', async () => {
    const markup = '<img src=x onerror=alert(1)>';
    const accounts = defineAccounts(mesh);
    const [ada, twin] = [accounts.get(`${markup}\u202e`), accounts.get(`${markup}\\u{202e}`)];
    await Promise.all([ada.note(markup.repeat(10_000)), twin.note('the twin')]);
    await expect(ada.charge('card declined')).rejects.toThrow();
    for (const { id } of [ada, twin]) await mesh.agents.stop(id);
    await page.getByText('1 node, 2 agents.').waitFor();
    await page.getByText('0 awake, 2 asleep').click();
    await page.getByLabel('Key begins with').fill(`${markup}\\`);
    await sheet().getByRole('link', { name: '5c' }).click();
    await sheet().getByText('the twin').waitFor();
    await page.keyboard.press('Escape');
    await page.getByLabel('Search everything').fill('<img');
    await page.getByRole('link', { name: `account/${markup}\\u{202e}`, exact: true }).click();
    await sheet().getByText('This is the beginning of').waitFor();
    expect(await sheet().innerText()).toMatch(/asleep.*"note": "<img.*2 items.*card declined.*remind.*news/s);
    expect(await page.locator('img').count()).toBe(0);
    expect(await sheet().evaluate((one) => one.scrollWidth - one.clientWidth)).toBe(0);
    await sheet().getByRole('link', { name: '· charge' }).click();
    await button('Run again').waitFor();
    expect(await mesh.agents.kinds()).toMatchObject([{ awake: 0 }]);
  });

  it('shows who has voted and bid, as text, and no sealed amount', async () => {
    const markup = '<img src=x onerror=alert(1)>';
    const { coordination, registry } = mesh;
    const agents = ['ada', 'bob', markup];
    for (const agent of agents) await registry.register(agent, () => null);
    const deciding = coordination.propose({ id: 'plan', participants: agents, proposal: markup, deadlineMs: 60_000 });
    await page.getByText('open: 0 for, 0 against, 3 missing').waitFor();
    await coordination.vote('plan', { as: 'ada', accept: true });
    await coordination.vote('plan', { as: 'bob', accept: false, reason: markup });
    const terms = { resource: 'a GPU', bidders: agents, mechanism: 'sealedBidSecondPrice', bidMs: 60_000 } as const;
    await (await coordination.auction(terms)).bid(98_765, { as: 'ada' });
    await page.getByRole('link', { name: 'a GPU' }).click();
    await sheet().getByText('has a sealed bid').waitFor();
    expect(await page.content()).not.toMatch(/\b98,?765\b/);
    await open('vote=plan');
    await sheet().getByText('open: 1 for, 1 against, 1 missing').waitFor();
    expect(await sheet().innerText()).toMatch(/ada accepts.*bob rejects\s+<img.*<img.* has not voted/s);
    expect(await page.locator('img').count()).toBe(0);
    expect(await sheet().evaluate((one) => one.scrollWidth - one.clientWidth)).toBe(0);
    await coordination.vote('plan', { as: markup, accept: true });
    await deciding;
    await sheet().getByText('accepted: 2 for, 1 against, 0 missing').waitFor();
  });

  it('leads from a run to its round, takes an answer, and shows the table as text', async () => {
    const markup = '<img src=x onerror=alert(1)>';
    const jury = [{ agent: 'judge/sure', weight: 2.5 }, 'judge/busy', 'judge/shy', { subject: `${markup}\u202e` }];
    const { run } = await openJury(mesh, jury, markup);
    await open(`run=${run.id}`);
    // The run's tree comes later, and also links to the runs that answer this round.
    await sheet().getByRole('link', { name: 'best draft' }).and(page.locator('[href*="round="]')).click();
    await button('3 sealed').click();
    expect(await sheet().innerText()).not.toMatch(/blue|\b429\b/);
    await button('1 missing').click();
    await button('Answer').click();
    await page.getByPlaceholder('Your answer').fill('7');
    await button('Answer').click();
    await sheet().getByText('does not fit').waitFor();
    await page.getByPlaceholder('Your answer').fill(markup);
    await button('Answer').click();
    await sheet()
      .getByText(await run.result())
      .waitFor();
    const answers = await sheet().getByRole('table', { name: 'Answers' }).innerText();
    expect(answers).toMatch(/2.5\s+answered\s+blue.*failed.*429 for <img.*abstained.*person\s+1\s+answered\s+<img/s);
    expect(await page.locator('img').count()).toBe(0);
    expect(await sheet().evaluate((one) => one.scrollWidth - one.clientWidth)).toBe(0);
    const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
    expect(
      verifyRound(readFileSync(await download.path(), 'utf8'), { mesh: `${mesh.status().meshId}` }).answers,
    ).toHaveLength(4);
  });

  it('finds one of a thousand participants, and shows the beginning of a megabyte question', async () => {
    const people = Array.from({ length: 1_000 }, (_, index) => ({ subject: `voter-${index}` }));
    await openJury(mesh, people, 'word '.repeat(200_000));
    await page.getByRole('link', { name: 'best draft' }).click();
    await button('980 more').waitFor();
    await page.getByLabel('Find a participant').fill('voter-999');
    await button('Abstain').click();
    await button('Yes').click();
    await sheet().getByRole('row', { name: 'voter-999 person 1 sealed' }).waitFor();
    await sheet().getByText('Question and schema').click();
    await sheet().getByText('This is the beginning of 1,000,000 characters').waitFor();
  });

  it('does not give a click to a question that has come under the pointer', async () => {
    const agent = mesh.workflows.define('agent', async (flow) => {
      await flow.approve('tool', 'read a file');
      return flow.approve('tool', 'drop a table');
    });
    const run = await agent.start();
    await page.getByText('read a file').waitFor();
    await button('Approve').hover();
    await run.approve('tool', true);
    await page.getByText('drop a table').waitFor();
    // The mouse must stay where it is. `click()` scrolls the page when it has had to wait for the button.
    await page.getByRole('button', { name: 'Approve', disabled: false }).waitFor();
    await page.mouse.down();
    await page.mouse.up();
    await page.getByText('Read it, and click again.').waitFor();
    expect((await run.status()).waitsFor).toMatchObject([{ question: 'drop a table' }]);
    await button('Approve').click();
    expect(await run.result()).toMatchObject({ approved: true });
  });

  it('does not keep typed text for the next question, even if that has the same words', async () => {
    const todo = mesh.coordination.tasks('todo');
    await todo.add({ key: 'a', input: 1 });
    const task = await todo.take();
    const second = task?.askHuman('Which table?').then(() => task.askHuman('Which table?'));
    await button('Answer').click();
    await page.mouse.move(0, 0);
    await page.getByLabel('answer').fill('users');
    await todo.answer('a', 'logs');
    await page.getByLabel('answer').waitFor({ state: 'detached' });
    await button('Answer').click();
    expect(await page.getByLabel('answer').inputValue()).toBe('');
    await page.keyboard.press('Tab');
    await page.keyboard.type('drafts\n');
    expect(await second).toBe('drafts');
  });

  it('unfolds values and causes as text, follows a child, and runs again from a step', async () => {
    const markup = '<img src=x onerror=alert(1)>';
    let isFixed = false;
    mesh.workflows.define('scan', () => 'clean');
    const pay = mesh.workflows.define('pay', async (flow, _: string) => {
      await flow.step(markup, () => `${markup}\u202e${'x'.repeat(1 << 20)}`, { input: { cents: 5 } });
      await flow.child('scan', undefined, { id: 'kid' });
      await flow.step('charge', () => {
        if (!isFixed) throw new NonRetryableError('fetch failed', { cause: new RangeError('certificate has expired') });
      });
    });
    const run = await pay.start('order 7', { id: 'r' });
    await expect(run.result()).rejects.toThrow();
    await open('run=r');
    await sheet().getByText('Input and result').click();
    await sheet().getByText('order 7').waitFor();
    await step(markup).locator('summary').click();
    await sheet().getByText('"cents": 5').waitFor();
    await sheet().getByText(`${markup}\\u{202e}xxx`).waitFor();
    await sheet().getByText('quorate workflows steps --step 1 r').waitFor();
    expect((await sheet().innerText()).length).toBeLessThan(50_000);
    expect(await sheet().evaluate((dialog) => dialog.scrollWidth)).toBe(375);
    await step('scan').locator('summary').click();
    await step('scan').getByRole('link', { name: 'kid' }).click();
    await sheet().getByText('child of').getByRole('link', { name: 'r', exact: true }).click();
    await step('charge').locator('summary').click();
    await step('charge').getByText('caused by RangeError: certificate has expired').waitFor();
    isFixed = true;
    await button('Run again from here').click();
    await button('Yes').click();
    await sheet().getByText('run again as').getByRole('link').click();
    await sheet().locator('.lead', { hasText: 'done' }).waitFor();
  });

  it('follows a change of its address that comes before the first paint', async () => {
    await mesh.workflows.define('early', () => 1).start(undefined, { id: 'r' });
    await page.addInitScript(`addEventListener('DOMContentLoaded', () => {
      history.replaceState(null, '', '#run=r');
      dispatchEvent(new Event('hashchange'));
    })`);
    await page.reload();
    expect(await sheet().getByText('run of early').textContent()).toContain('early');
  });

  it('says which child a run waits for and why, and pauses and cancels', async () => {
    await mesh.workflows
      .define('parent', (flow) => flow.child('nobodys', 1, { id: 'kid' }))
      .start(undefined, { id: 'r' });
    await open('run=r');
    await sheet()
      .getByText(/It waits for its child 'kid'\..*nobodys/)
      .waitFor();
    await button('Pause').click();
    await button('Resume').click();
    await button('Pause').waitFor();
    await sheet().getByRole('button', { name: 'Cancel' }).click();
    await button('Yes').click();
    await expect(mesh.workflows.get('r').result()).rejects.toThrow('cancelled');
  });

  it('shows a page of ten thousand steps at a time', async () => {
    const items = Array.from({ length: 10_000 }, (_, at) => at + 1);
    const many = mesh.workflows.define('many', async (flow) => {
      await flow.map(items, (item) => flow.step(`item ${item}`, () => item), { concurrency: 100 });
    });
    await (await many.start(undefined, { id: 'r' })).result();
    await open('run=r');
    await step('item 10000').waitFor();
    expect(await sheet().locator('.timeline li').count()).toBe(100);
    await button('Earlier').click();
    await sheet().getByText('9,801 to 9,900').waitFor();
    await page.getByLabel('Go to step').fill('42');
    await page.keyboard.press('Enter');
    await step('item 42').locator('summary').click();
    await step('item 42').locator('pre', { hasText: '42' }).waitFor();
  });

  it('shows a paused queue with its groups, and resumes it', async () => {
    const calls = mesh.coordination.tasks('llm', { perGroup: { concurrency: 2 } });
    await calls.add(['acme', 'acme', 'zed'].map((group) => ({ group, input: 1 })));
    await calls.pause();
    await page.getByRole('link', { name: 'Open the queue' }).click();
    await sheet().getByText('0 running, 2 ready; held back by the pause').waitFor();
    await sheet().getByRole('button', { name: 'Resume' }).click();
    expect(await calls.take()).toMatchObject({ group: 'acme' });
  });

  it('starts, pauses and deletes a schedule', async () => {
    mesh.workflows.define('digest', () => 'sent');
    await mesh.schedules.set('yearly', { cron: '0 8 1 6 *', timeZone: 'Europe/Berlin', workflow: 'digest' });
    await page.getByRole('link', { name: 'yearly' }).click();
    await button('Start now').click();
    await sheet().getByText('done, triggered').waitFor();
    await button('Pause').click();
    await button('Resume').waitFor();
    expect(await mesh.schedules.get('yearly')).toMatchObject({ state: 'paused' });
    await button('Delete').click();
    await button('Yes').click();
    await sheet().getByText('yearly is gone').waitFor();
  });
});
