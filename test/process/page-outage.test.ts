/** The person on call works in the dashboard, in a real browser. With `SHOTS=FOLDER`, each stage leaves screenshots. */
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { serveDashboard } from '../../src/http.ts';
import { createMesh, type Mesh, NonRetryableError } from '../../src/index.ts';
import { chromiumProgram, startBrowser } from './pages.ts';
import { openShop, orderKeys } from './shop.ts';

const phone = { width: 375, height: 800 };
const desktop = { width: 1280, height: 800 };

describe.skipIf(chromiumProgram === undefined)('an outage on the page of a node', () => {
  let browser: Browser;
  let mesh: Mesh;
  let shop: ReturnType<typeof openShop>;
  let page: Page;
  const errors: string[] = [];

  beforeAll(async () => {
    browser = await startBrowser();
  });
  afterAll(() => browser.close());
  beforeEach(async () => {
    mesh = await createMesh({ mesh: 'shop', name: 'web-1', release: 'v42', logLevel: 'silent' });
    shop = openShop(mesh);
    page = await browser.newPage({ viewport: phone, reducedMotion: 'reduce' });
    page.on('pageerror', (error) => errors.push(String(error.stack)));
  });
  afterEach(async () => {
    await page.close();
    await mesh.stop();
    expect(errors.splice(0)).toEqual([]);
  });

  const button = (name: string) => page.getByRole('button', { name, exact: true }).last();
  const headline = (name: string) => page.getByRole('heading', { level: 1, name }).waitFor();
  const dialog = () => page.getByRole('dialog').last();

  async function open(changes: boolean): Promise<URL> {
    const { url } = await serveDashboard(mesh, { changes, operator: () => 'ada' });
    await page.goto(url);
    return new URL(url);
  }

  async function checkLayout(stage: string): Promise<void> {
    const overflows = await page
      .locator('html, dialog')
      .evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth));
    expect(Math.max(...overflows), stage).toBe(0);
    const folder = process.env['SHOTS'];
    if (folder === undefined) return;
    for (const [name, size] of Object.entries({ desktop, phone })) {
      await page.setViewportSize(size);
      for (const colorScheme of ['dark', 'light'] as const) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: join(folder, `${stage}-${name}-${colorScheme}.png`) });
      }
    }
  }

  async function confirm(label: string, reason: string, outcome: string): Promise<void> {
    // Until then, the last dialog may be the one that has opened this.
    await page.getByLabel('Reason').waitFor();
    expect(await dialog().getByRole('button', { name: label }).isDisabled()).toBe(true);
    await page.getByLabel('Reason').fill(reason);
    await button(label).click();
    await dialog().getByText(outcome).waitFor();
  }

  it('sees the outage, pauses, retries and unpauses, and every order is paid once', async () => {
    const { provider, payments, orders, pay, bill } = shop;
    await pay(orderKeys(0, 10));
    await orders.get('order-3').refund.start();
    provider.errorFor = (key) => `The provider answered 503 for ${key}`;
    await bill(orderKeys(10, 180));
    // This customer sees the error, and pays again later.
    await pay(['order-195']);
    await open(true);
    await headline('181 calls of payment failed.');
    expect(await page.locator('#now').innerText()).toMatch(
      /181×\s+The provider answered 503 for #\s+payment.charge, release v42, 180 owed.*asks: refund/s,
    );
    expect(await page.locator('.card').first().innerText()).toMatch(
      /^payment.*Calls.*Failures.*peak \d+\/min\s+Mean wait.*Backlog/s,
    );
    await checkLayout('outage');

    await button('Pause payment').click();
    await confirm('Pause payment', 'the provider is down', 'Done.');
    await button('Close').click();
    await page.getByText('Paused by ada: the provider is down').waitFor();
    await Promise.all(orderKeys(190, 5).map((key) => payments.get(key).charge.start()));

    provider.errorFor = () => undefined;
    await button('Retry').click();
    await button('Retry 180 runs').waitFor();
    expect(await mesh.workflows.select('rerun=true').count()).toMatchObject({ total: 0 });
    await checkLayout('dry-run');
    await confirm('Retry 180 runs', 'the provider is back', 'Done: 180 started again.');
    await checkLayout('retried');
    await button('Close').click();
    expect(provider.charged).toHaveLength(10);
    await page.getByText('Backlog 185').waitFor();
    await page.getByText('asks: refund?').waitFor();
    await checkLayout('paused');

    await button('Unpause payment').click();
    await confirm('Unpause payment', 'all is retried', 'Done.');
    await button('Close').click();
    await payments.get('order-195').charge();
    for await (const { id } of mesh.workflows.select('kind=payment open=true')) await mesh.workflows.get(id).result();
    expect(provider.charged.toSorted()).toEqual(orderKeys(0, 196).sort());
    await page.getByRole('link', { name: 'Show all' }).click();
    await dialog().getByText('all is retried').waitFor();
    expect(await dialog().innerText()).toMatch(/unpause by ada.*rerun by ada.*is back.*pause by ada.*is down/s);
    await checkLayout('log');
  });

  it('selects runs and agents, refuses a slip, and takes an error message as text', async () => {
    const { provider, pay } = shop;
    const message = '<img src=x> no" state=done, \\ *\u202e';
    provider.errorFor = (key) => (key === 'odd' ? message : 'timed out');
    await pay([...orderKeys(0, 52), 'odd']);
    await open(true);
    const field = page.getByRole('searchbox');
    await page.getByRole('button', { name: 'timed out' }).click();
    await page.getByText('52 found').waitFor();
    await checkLayout('search');
    await button('Next').click();
    await expect.poll(() => page.locator('#results li').count()).toBe(2);
    await field.fill('kind=payment key=odd');
    await page.getByRole('link', { name: 'payment/odd', exact: true }).waitFor();
    await pay(['YQ==']);
    await field.fill('YQ==');
    await page.getByRole('link', { name: 'payment/YQ==', exact: true }).waitFor();
    await expect.poll(() => page.getByRole('alert').count()).toBe(0);
    await field.fill('relaese=v42');
    await page.getByRole('alert').getByText("Did you mean 'release'").waitFor();
    expect(await page.locator('#results li').count()).toBe(0);
    await checkLayout('slip');

    await field.fill('');
    await page.getByRole('link', { name: 'Open the kind' }).click();
    await dialog().getByRole('link', { name: 'odd' }).waitFor();
    await checkLayout('kind');
    provider.errorFor = () => undefined;
    await dialog().getByRole('listitem').filter({ hasText: '*\\u{202e}' }).getByText('Repeat for callers').click();
    await dialog().getByText('1× it is not owed: any caller that waited got the error').waitFor();
    await confirm('Repeat 1 run', message, 'Done: 1 started again.');
    await expect.poll(() => provider.charged).toEqual(['odd']);
    expect(await page.locator('img').count()).toBe(0);
  });

  it('updates the results of a search after a run is run again', async () => {
    shop.provider.errorFor = () => 'timed out';
    await shop.bill(['order-1']);
    await open(true);
    await page.getByRole('searchbox').fill('kind=payment state=failed');
    await page.locator('#results li a').click();
    shop.provider.errorFor = () => undefined;
    await button('Run again').click();
    await button('Yes').click();
    await page.locator('#results').getByText('failed and run again').waitFor();
  });

  it('shows the chain of a run with its failure, and stops it', async () => {
    shop.provider.errorFor = () => 'The card has expired';
    const run = await shop.orders.get('order-7').place.start();
    await open(true);
    await page.getByRole('link', { name: 'latest' }).click();
    const chain = page.getByRole('region', { name: 'Chain' });
    await chain.getByText('A chain of 4 runs').waitFor();
    expect(await chain.innerText()).toMatch(/order-7 · place.*· charge failed.*has expired.*· ship.*north · collect/s);
    await checkLayout('chain');
    await button('Stop the chain').click();
    await confirm('Stop it, and cancel 3 runs', 'it is not paid', 'Done:');
    await expect(run.result()).rejects.toThrow('cancelled');
    expect(await mesh.workflows.tree(run.id)).toMatchObject({ isStopped: true });
  });

  it('changes nothing without the option, and shows the command', async () => {
    shop.provider.errorFor = () => 'timed out';
    await shop.bill(['order-1']);
    const { origin, hash } = await open(false);
    await button('Retry').click();
    await dialog().getByText('quorate workflows rerun --dry-run').waitFor();
    await checkLayout('read-only');
    const headers = { authorization: hash.replace('#token=', 'Bearer '), 'content-type': 'application/json' };
    const ofRuns = ['cancel', 'rerun', 'pause', 'resume', 'delete'].map((verb) => `workflows ${verb}-each`);
    const ofAgents = ['call-each', 'delete-each', 'pause', 'unpause'].map((verb) => `agents ${verb}`);
    for (const operation of [...ofRuns, ...ofAgents]) {
      const body = JSON.stringify({ operation, input: { where: 'kind=payment' } });
      expect((await fetch(`${origin}/ask`, { method: 'POST', headers, body })).status, operation).toBe(403);
    }
    expect(await Array.fromAsync(mesh.operationsLog.list())).toEqual([]);
  });

  const markup = '<img src=x onerror=alert(1)>';
  const card = (text: string) => page.locator('.concerns > li', { hasText: text });
  const heightOfConcerns = () =>
    page
      .locator('#now .concerns')
      .boundingBox()
      .then((box) => box?.height ?? Number.NaN);

  it('has one card for twenty approvals, whose button answers only those that it showed', async () => {
    const refund = mesh.workflows.define('refund', async (flow, question: string) => {
      const first = await flow.approve('pay', question);
      return question === 'twice' ? flow.approve('pay', 'again') : first;
    });
    const questions = [markup, 'twice', ...Array.from({ length: 18 }, (_, at) => `${at + 5} euros for order ${at}`)];
    const runs = await Array.fromAsync(questions, (question, at) =>
      refund.start(question, { id: `r "${at}", \u202e` }),
    );
    const unread = await refund.start('x'.repeat(2_000));
    await open(true);
    await headline('21 things need your decision.');
    await card('refund has 21 open approvals: pay').getByText('Answer 1 of them singly').waitFor();
    expect(await heightOfConcerns()).toBeLessThan(550);
    await checkLayout('approvals');

    await button('Approve 20').click();
    await dialog().getByText('A dry run has found 20 runs.').waitFor();
    const listed = await dialog().getByRole('listitem').allInnerTexts();
    expect(listed.map((item) => item.replace(/.*asks: pay\? /, '')).sort()).toEqual(questions.toSorted());
    await checkLayout('approving');
    // Neither a new run nor the next question of a listed one was on the card.
    const late = await refund.start('late');
    await runs[1]?.approve('pay', true);
    await page.getByText('late').or(card('22 open approvals')).first().waitFor({ state: 'attached' });
    await confirm('Approve 20 runs', 'checked by support', 'Done: 19 approved.');
    for (const run of runs.toSpliced(1, 1)) await run.result();
    const stillOpen = await mesh.workflows.list({ open: true, workflow: 'refund' });
    expect(stillOpen.map(({ id }) => id)).toEqual([late.id, unread.id, runs[1]?.id]);
    expect(await page.locator('img').count()).toBe(0);
  });

  it('leads with halted work, and retries the failed tasks that it has counted', async () => {
    const mail = mesh.coordination.tasks<string>('mail');
    async function fail(keys: readonly string[], error: string): Promise<void> {
      for (const key of keys) await mail.add({ key, input: key });
      for (const _ of keys) await (await mail.take())?.fail(new NonRetryableError(error));
    }
    await fail(orderKeys(0, 35), 'The server refuses us');
    await fail(['odd', 'odder'], markup);
    // Real work must stand still for minutes before health names it.
    const cause = {
      sort: 'step',
      name: 'ship',
      count: 40,
      ageMs: 190_000,
      example: 'ship-1',
      steps: [markup],
    } as const;
    const finding = { check: 'halted', level: 'warn', found: 'halted', halted: [cause] } as const;
    vi.spyOn(mesh, 'health').mockReturnValue({ alive: true, ready: true, findings: [finding] });
    await open(true);
    await headline('40 runs of ship are halted.');
    await card('37 tasks of mail failed').getByText('2× NonRetryableError: <img src=x').waitFor();
    await checkLayout('halted');

    await button('Retry 35').click();
    await dialog().getByText('A dry run has found 35 tasks.').waitFor();
    await fail(['late'], 'The server refuses us');
    await confirm('Retry 35 tasks', 'the server is back', 'Done: 35 retried.');
    await checkLayout('retried');
    expect(await mesh.coordination.queues()).toMatchObject([{ tasks: { ready: 35, failed: 3 } }]);
    await page.keyboard.press('Escape');

    await card('3 tasks of mail failed').getByRole('link', { name: 'Open the queue' }).click();
    await dialog()
      .getByRole('listitem')
      .filter({ hasText: 'odder' })
      .getByRole('button', { name: 'Try again' })
      .click();
    await expect.poll(async () => (await mail.get('odder'))?.state).toBe('ready');
    expect(await page.locator('img').count()).toBe(0);
  });

  it('pauses a workflow, and says who did and why', async () => {
    const ship = mesh.workflows.define('ship', () => 'sent');
    await (await ship.start()).result();
    const url = await open(true);
    await page.goto(url.href.replace(/#.*/, '#workflow=ship'));
    await button('Pause ship').click();
    await confirm('Pause ship', markup, 'Done.');
    const run = await ship.start();
    await page.goto(url.href);
    await page.reload();
    await headline('Workflow ship is paused.');
    await card(`Paused by ada: ${markup}`).getByRole('button', { name: 'Unpause ship' }).click();
    await confirm('Unpause ship', 'mended', 'Done.');
    expect(await run.result()).toBe('sent');
  });
});
