/** The page that a node serves, in a real browser. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Dashboard, serveDashboard } from '../../src/http.ts';
import { createMesh, defineAgent, type Mesh } from '../../src/index.ts';
import { chromiumProgram, startBrowser } from './pages.ts';

describe.skipIf(chromiumProgram === undefined)('the page of a node', () => {
  let browser: Browser;
  let mesh: Mesh;
  let server: Dashboard;
  let page: Page;
  const errors: string[] = [];

  beforeAll(async () => {
    browser = await startBrowser();
    mesh = await createMesh({ name: 'desk' });
    server = await serveDashboard(mesh, { changes: true });
  });
  afterAll(async () => {
    await browser.close();
    await server.close();
    await mesh.stop();
    expect(errors).toEqual([]);
  });
  beforeEach(async () => {
    page = await browser.newPage({ viewport: { width: 375, height: 800 }, reducedMotion: 'reduce' });
    page.on('pageerror', (error) => errors.push(String(error.stack)));
    page.on('console', (message) => errors.push(message.text()));
    await page.goto(server.url);
  });

  it('says that all is well, and keeps the token out of the address', async () => {
    await page.getByRole('heading', { name: 'All is well.' }).waitFor();
    expect(page.url()).toBe(server.url.split('#')[0]);
    await page.reload();
    await page.getByRole('heading', { name: 'All is well.' }).waitFor();
  });

  it('shows what waits for a person, who answers there', async () => {
    const release = mesh.workflows.define('release', (flow, tag: string) => flow.approve('publish', { tag }));
    const run = await release.start('v2', { id: 'release-2' });
    await page.getByRole('heading', { name: 'release-2 asks: publish?' }).waitFor();
    await page.getByRole('button', { name: 'Approve' }).click();
    expect(await run.result()).toMatchObject({ approved: true });
    await page.getByRole('heading', { name: 'All is well.' }).waitFor();
  });

  it('shows text of others as text', async () => {
    const markup = '<img src=x onerror=alert(1)>';
    const about = { capabilities: ['<b>bold</b>'], description: '<script>alert(1)</script>' };
    await using _ = await mesh.registry.register(markup, () => null, about);
    await using _other = await mesh.registry.register('txt.exe\u202e', () => null, about);
    await page.getByText('<b>bold</b>').click();
    await page.getByText('txt.exe\\u{202e}').waitFor();
    await page.getByText(markup).click();
    await page.getByText(about.description).waitFor();
  });

  it('shows a large fleet with its troubles first, and filters it', async () => {
    const fleet = Array.from({ length: 2_000 }, (_, index) => ({
      name: `shop-${index}`,
      state: index % 100 === 0 ? ('offline' as const) : ('online' as const),
      lastSeenAt: Date.now(),
      version: index === 1_234 ? '<img src=x>\u202e' : '0.3.0',
      key: undefined,
      backlog: { outgoing: index === 900 ? 12 : 0, incoming: 0 },
      grant: {},
      invitationExpiresAt: undefined,
      problem: index === 1_999 ? 'A copy was refused.' : undefined,
    }));
    using _ = vi.spyOn(mesh.links, 'list').mockResolvedValue(fleet);
    const links = page.getByRole('region', { name: 'Links' });
    await links.getByText('1,980 online, 20 offline').waitFor();
    const names = await links.locator('li b').allTextContents();
    expect(names).toEqual([1_999, 900, 0, 100, 200, 300, 400, 500].map((index) => `shop-${index}`));
    await links.getByLabel('Filter the links').fill('1234 online');
    await links.getByText('<img src=x>\\u{202e}').waitFor();
  });

  it('sums up each of many crews in a line, and unfolds one into who reaches whom', async () => {
    const blank = { lastSeenAt: Date.now(), version: '0.6.0', key: undefined, invitationExpiresAt: undefined };
    const fleet = Array.from({ length: 300 }).flatMap((_, index) => {
      const names = Array.from({ length: index === 200 ? 64 : 3 }, (_, at) => `shop-${index}.${at}`);
      return names.map((name) => ({
        ...blank,
        name,
        crew: `shop-${index}`,
        state: name === 'shop-200.9' ? ('offline' as const) : ('online' as const),
        via: name === 'shop-200.1' ? 'shop-200.0' : undefined,
        backlog: { outgoing: 0, incoming: 0 },
        grant: {},
        problem: undefined,
        crewReport: {
          at: Date.now(),
          reaches: names.filter((other) => other !== name && other !== 'shop-200.9'),
          waiting: name === 'shop-200.1' ? [{ to: 'shop-200.9', messages: 12 }] : [],
          carried: name === 'shop-200.0' ? [{ to: 'shop-200.9', messages: 12 }] : [],
        },
        carried: name === 'shop-200.9' ? [{ from: 'shop-200.1', messages: 12, bytes: 900, since: 0 }] : undefined,
      }));
    });
    using _ = vi.spyOn(mesh.links, 'list').mockResolvedValue(fleet);
    const crews = page.getByRole('region', { name: 'Crews' });
    await crews.getByText('300 crews').waitFor();
    expect(await crews.locator('summary b').allTextContents()).toEqual(
      [200, 0, 1, 2, 3, 4, 5, 6].map((at) => `shop-${at}`),
    );
    await crews.getByLabel('Filter the crews').fill('shop-200.63');
    await crews.getByText('No site that is online reaches shop-200.9. The hub carries 12 for shop-200.9.').waitFor();
    const cells = await crews.getByRole('row').nth(2).getByRole('cell').allTextContents();
    expect(cells.slice(0, 5)).toEqual(['shop-200.1', 'through shop-200.0', 'all the rest', '12 for shop-200.9', '–']);
    expect((await crews.getByRole('table').boundingBox())?.width).toBeLessThan(375);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375);
  });

  it('finds sleeping agents by a capability and by criteria', async () => {
    const judge = defineAgent({
      name: 'judge',
      idleMs: 600_000,
      capabilities: ['law'],
      state: { language: 'ts' },
      actions: { learn: ({ state }, language: string) => void Object.assign(state, { language }) },
      metadata: ({ language }) => ({ language }),
    });
    await using judges = mesh.agents.host(judge);
    for (const key of ['py', 'ts']) {
      await judges.get(key).learn(key);
      await mesh.agents.stop(`judge/${key}`);
    }
    const field = page.getByRole('searchbox');
    await field.fill('law');
    await page.getByText('2 found').waitFor();
    await field.fill('capabilities=law custom.language=py');
    await page.getByText('1 found').waitFor();
    await page.getByText('law, asleep, language="py"').waitFor();
    await field.fill('language=py');
    await page.getByText('a field of your own is custom.language').waitFor();
    await mesh.agents.deleteAll('judge');
  });

  it('shows the trials of each choice by context, with their share of the traffic', async () => {
    const [markup, context] = ['<img src=x onerror=alert(1)>', '<b>fr</b>\u202e'];
    const learn = { goal: 'lowest', unit: '<i>ms' } as const;
    const measures = { cost: { unit: 'cents', max: 2 } };
    using model = mesh.variables.choice('model', { choices: ['small', markup], default: 'small', learn, measures });
    for (const score of [190, 200, 210]) model.report({ score, cost: 1 }, { value: markup, context });
    model.report(900, { value: 'small', context: 'en' });
    model.report(300, { value: markup, context: 'en' });
    await page.getByRole('link', { name: 'model' }).click();
    const row = page.getByRole('table', { name: 'Trials' }).getByRole('row').filter({ hasText: markup });
    await row.getByRole('cell', { name: '4', exact: true }).waitFor();
    expect(await row.textContent()).toMatch(/<i>ms.+ to .+ <i>ms$/);
    const measured = page.getByRole('table', { name: 'Measures' }).getByRole('row').filter({ hasText: markup });
    expect(await measured.textContent()).toMatch(/^cost.+31 cents.+ to .+ centsmax 2 cents$/);
    await page.getByText(/^It is not known yet whether .*<img src=x.* differ\.$/).waitFor();

    await page.getByRole('combobox', { name: 'Context' }).selectOption('<b>fr</b>\\u{202e}');
    await row.getByRole('cell', { name: '3', exact: true }).waitFor();
    const traffic = await page.getByRole('img', { name: 'Share of traffic over time' }).textContent();
    expect(traffic).toContain(`${markup}: 100 %`);
    expect(traffic).not.toMatch(/small: [1-9]/);
    expect(await page.evaluate("document.querySelector('dialog').scrollWidth")).toBe(375);
    await page.close();
  });

  it('sets and releases the brakes of a variable', async () => {
    const settings = { brain: { choices: ['small', 'large'], default: 'large' }, heat: { min: 0, max: 2, default: 1 } };
    using writer = mesh.variables.joint('writer', { settings });
    await page.getByRole('link', { name: 'writer' }).click();
    const brakes = page.getByRole('region', { name: 'Brakes' });
    async function confirm(name: string, text: string, state: 'visible' | 'detached' = 'visible'): Promise<void> {
      await brakes.getByRole('button', { name }).first().click();
      await brakes.getByRole('button', { name: 'Yes' }).click();
      await brakes.getByText(text).waitFor({ state });
    }
    await brakes.getByLabel('Choice').selectOption('large');
    await confirm('Disable', 'brain=large is disabled');
    await brakes.getByLabel('Choice').selectOption({ index: 2 });
    await brakes.getByLabel('Its name').fill('next');
    await confirm('Cap', 'brain=next is capped at 5 %');
    await confirm('Floor', 'brain=next gets at least 5 %');
    await brakes.getByLabel('Setting').selectOption('heat');
    await brakes.getByLabel('Number').fill('0.5');
    await confirm('Pin', 'heat=0.5 is pinned');
    expect(writer.value).toEqual({ brain: 'small', heat: 0.5 });
    await confirm('Release', 'brain=large is disabled', 'detached');
    expect(writer.value.brain).toBe('large');
    await page.close();
  });

  it('shows the settings that a joint variable has tried', async () => {
    const rate = { min: 1e-9, max: 1, default: 2e-8, scale: 'log' } as const;
    using tuner = mesh.variables.joint('tuner', { settings: { cache: { default: true }, rate } });
    tuner.report(1, { value: tuner.value });
    await page.getByRole('link', { name: 'tuner' }).click();
    await page.getByRole('cell', { name: /rate=2e-8/ }).waitFor();
    expect(await page.getByRole('img', { name: 'Share of traffic over time' }).textContent()).toContain(
      '100 % of 1 trial',
    );
    await page.close();
  });

  it('finds things by keyboard, fits a phone, and shows why a variable has its value', async () => {
    const options = { min: 0, max: 2, default: 0.7 };
    await mesh.variables.float('temperature', options).set(0.9);
    await page.getByRole('link', { name: 'temperature' }).waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375);
    await page.keyboard.press('/');
    await page.keyboard.type('temper');
    await page.getByText('1 found').waitFor();
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').getByText('0.9').first().waitFor();
    // The change came before the sheet was opened.
    const plot = page.getByRole('dialog').getByRole('figure');
    await plot.getByRole('img', { name: 'temperature over time' }).waitFor();
    expect(await plot.getByRole('listitem').allTextContents()).toEqual(['0.9', '0.8', '0.7']);
    await page.keyboard.press('Escape');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await page.keyboard.press('/');
    await page.keyboard.press('ArrowDown');
    expect(await page.evaluate('document.activeElement.textContent')).toBe('temperature');
    await page.keyboard.press('Escape');
    expect(await page.evaluate('document.activeElement.type')).toBe('search');
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').waitFor();
  });
});
