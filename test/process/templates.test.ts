/** The projects of `quorate init`, with their own tarball of Quorate. Their other packages are this repository's. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { checkLogin } from '../../templates/chat/login.ts';
import { story } from '../../templates/chat/scripted-model.ts';
import { cli } from '../programs.ts';
import { chromiumProgram, startBrowser } from './pages.ts';

const home = mkdtempSync(join(tmpdir(), 'quorate-init-'));
const chat = join(home, "My chat's #1");
const installedCli = join(chat, 'node_modules/quorate/dist/cli/main.js');
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MODEL_'))),
  PORT: '0',
  QUORATE_STATE_DIR: join(home, 'state'),
  QUORATE_RUNTIME_DIR: join(home, 'run'),
};

const run = async (cwd: string, program: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(program, args, { cwd, env })).stdout;
const quorate = (...args: string[]): Promise<string> => run(home, process.execPath, installedCli, ...args);

async function init(program: string, folder: string, ...flags: string[]): Promise<void> {
  mkdirSync(join(folder, 'node_modules/quorate'), { recursive: true });
  const { next } = JSON.parse(await run(folder, process.execPath, program, 'init', '.', '--json', ...flags));
  expect(next).toEqual(['npm install', 'npm start']);
  await run(folder, 'tar', '-xzf', 'vendor/quorate.tgz', '-C', 'node_modules/quorate', '--strip-components=1');
}

/** Runs the command of `npm start` until the test ends. */
async function start(cwd: string) {
  const [, ...args] = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8')).scripts.start.split(' ');
  const child = spawn(process.execPath, args, { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  async function end(signal: NodeJS.Signals): Promise<number | null> {
    child.kill(signal);
    return (await closed)[0];
  }
  onTestFinished(async () => void (await end('SIGKILL')));
  let out = '';
  child.stdout.on('data', (text) => {
    out += text;
  });
  await expect.poll(() => new RegExp(`process ${child.pid}`, 'i').test(out) || child.exitCode !== null).toBe(true);
  expect(child.exitCode).toBeNull();
  return { pid: child.pid, port: Number(/^Open .*:(\d+)\//m.exec(out)?.[1]), out: () => out, end };
}

/** Asks a process's dashboard for the members, with the link's token and without. Its port also has health and metrics. */
async function expectDashboard({ pid, out }: { pid: number | undefined; out(): string }): Promise<void> {
  const [page = '', token = ''] = (await quorate('dashboard', '--node', `${pid}`)).trim().split('#token=');
  expect(out()).toContain(`Dashboard: ${page}`);
  expect(out()).not.toContain(token);
  const ask = (headers = {}) => fetch(`${page}ask`, { method: 'POST', headers, body: '{"operation":"members"}' });
  expect(await (await fetch(`${page}main.js`)).text()).toContain('This page is locked.');
  expect(await (await ask({ authorization: `Bearer ${token}` })).text()).toMatch(
    /"self":true.*"release":"dev"|"release":"dev".*"self":true/,
  );
  expect((await ask()).status).toBe(401);
  await expect.poll(async () => (await fetch(`${page}readyz`)).status).toBe(200);
  expect(await (await fetch(`${page}metrics`)).text()).toMatch(/^quorate_ready\{/m);
}

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Names a provider in .env, which answers with the key that it got. */
async function addKey(folder: string): Promise<void> {
  const provider = createHttpServer(({ headers }, response) => {
    response.end(JSON.stringify({ choices: [{ message: { content: headers.authorization }, finish_reason: 'stop' }] }));
  });
  appendFileSync(join(folder, '.env'), `MODEL_URL=${await listen(provider)}\nMODEL_KEY=sesame\n`);
}

beforeAll(async () => {
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(home, 'node_modules'), 'junction');
  await init(cli, chat);
});
afterAll(() => rmSync(home, { recursive: true, maxRetries: 5 }));

it('chat: passes its tests, can be backed up, and stops on SIGTERM', async () => {
  expect(await run(chat, 'npm', 'test')).toContain('pass 4');
  const server = await start(chat);
  expect(server.out()).toContain('.env');
  expect((await fetch(`http://127.0.0.1:${server.port}/token`)).status).toBe(401);
  expect((await fetch(`http://127.0.0.1:${server.port}/token?user=ada`)).status).toBe(200);
  expect((await fetch(`http://127.0.0.1:${server.port}/livez`)).status).toBe(200);
  await expectDashboard(server);
  expect(await quorate('backup', 'chat.backup', '--node', 'my-chat-s-1')).toContain('Backed up');
  expect(await server.end('SIGTERM')).toBe(0);
});

it('chat: its stand-in login refuses wherever strangers could reach it', () => {
  for (const settings of [{ NODE_ENV: 'production' }, { HTTP_HOST: '0.0.0.0' }]) {
    expect(() => checkLogin(settings)).toThrow('STAND_IN_LOGIN=true');
    expect(() => checkLogin({ ...settings, STAND_IN_LOGIN: 'true' })).not.toThrow();
  }
});

it('worker: passes its test, uses the key in .env, and stops on SIGTERM', { tags: ['large'] }, async () => {
  const folder = join(home, 'worker');
  await init(installedCli, folder, '--template', 'worker');
  expect(await run(folder, 'npm', 'test')).toContain('pass 1');
  await addKey(folder);
  const worker = await start(folder);
  await quorate('tasks', 'add', 'summaries', 'A text.', '--node', 'worker');
  await expect.poll(worker.out).toContain('Bearer sesame');
  await expectDashboard(worker);
  expect(await worker.end('SIGTERM')).toBe(0);
});

it('team: passes its tests, reviews a file with the key in .env beside another process, and stops on SIGTERM', async () => {
  const folder = join(home, 'team');
  await init(installedCli, folder, '--template', 'team');
  expect(await run(folder, 'npm', 'test')).toContain('pass 6');
  await addKey(folder);
  const node = await start(folder);
  const printed = await run(folder, 'npm', 'start', '--', 'README.md');
  expect(printed).toMatch(
    /won the job, and wrote.*\n {2}Bearer sesame\n.*There is no winner: every answer is spoiled/s,
  );
  await expectDashboard(node);
  expect(await node.end('SIGTERM')).toBe(0);
});

// python/tests/test_installing.py runs this project, and kills it.
it('python: installs the node from its tarball', { tags: ['large'] }, async () => {
  const folder = join(home, 'python');
  const { next } = JSON.parse(await quorate('init', folder, '--template', 'python', '--json'));
  const [, create, install] = next;
  await run(folder, 'sh', '-c', `${create} && ${install} --no-compile`);
  expect(await run(folder, '.venv/bin/quorate', '--version')).toBe(await quorate('--version'));
  await run(folder, '.venv/bin/python', '-c', 'import app');
});

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Message').fill(question);
  await page.getByRole('button', { name: 'Send' }).click();
  await page.getByText('Written by process').waitFor();
}

async function conversation(page: Page): Promise<string[]> {
  const shown =
    await page.waitForFunction(`document.querySelector('[type=submit]:enabled') && document.querySelector('[aria-busy=false]') &&
    [...document.querySelectorAll('article p, [role=alert]')].map((one) => one.textContent)`);
  return (await shown.jsonValue()) as string[];
}

/** Leaves the user's chats as they were. */
async function steerAndApprove(one: Page, two: Page): Promise<void> {
  const [trip, wish, earlier] = ['Plan a trip to Rome', 'No museums, please', one.url()];
  const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
  await one.goto(two.url());
  await one.getByText('Hello, bob').waitFor();
  await button(one, trip).click();
  await one.getByText(/Finding trains|Comparing hotels|Waits for approval/).waitFor();
  await one.getByLabel('Message').fill(wish);
  await button(one, 'Send').click();
  await expect.poll(() => quorate('workflows', 'list', '--open')).toContain('queued');
  await one.reload();
  for (const page of [one, two]) await page.getByText('Reserve a train and two nights in Rome').waitFor();
  await two.reload();
  for (const page of [one, two]) {
    for (const text of [wish, 'Waits for approval']) await page.getByText(text).waitFor();
    expect(await button(page, 'Stop').isVisible()).toBe(true);
  }
  await button(two, 'Approve').click();
  await button(one, 'Approve').waitFor({ state: 'detached' });
  await one.reload();
  for (const page of [one, two]) {
    await page.getByText('I have changed the plan').waitFor();
    expect(await conversation(page)).toEqual([
      ...[trip, 'I will ask the planner. You can add a wish meanwhile.', wish],
      `Your trip to Rome is reserved. I have changed the plan, as you wrote: “${wish}”`,
    ]);
  }
  await two.close();
  await one.goto(earlier);
  expect(await quorate('agents', '--all', 'planner')).toContain('planner/bob/');
  one.once('dialog', (dialog) => void dialog.accept());
  await button(one, `Delete ${trip}`).click();
  await button(one, `Delete ${trip}`).waitFor({ state: 'detached' });
  expect(await quorate('agents', '--all', 'planner')).not.toContain('planner/bob/');
}

it.skipIf(chromiumProgram === undefined)('chat: keeps users apart, is steered, and goes on after a kill', async () => {
  const [browser, ...servers] = await Promise.all([startBrowser(), start(chat), start(chat)]);
  onTestFinished(() => browser.close());
  let [current] = servers;
  const url = await listen(
    createServer((socket) => pipeline(socket, connect(current.port, '127.0.0.1'), socket, () => socket.destroy())),
  );
  const errors: Error[] = [];
  async function signIn(user: string): Promise<Page> {
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(url);
    await page.getByRole('button', { name: user }).click();
    await page.getByText(`Hello, ${user}`).waitFor();
    return page;
  }
  const [ada, bob] = await Promise.all([signIn('ada'), signIn('bob')]);
  const [hers, his] = ['Who keeps the <b>light</b>? <img src=x> 🕯️', 'Book a room in Rome'];

  await ask(bob, his);
  await ask(ada, hers);
  current = servers[1];
  await servers[0].end('SIGKILL');
  await bob.reload();
  await bob.getByRole('button', { name: 'Approve' }).click();
  await bob.getByText('is booked').waitFor();
  expect(await conversation(bob)).toEqual([his, 'I found a room in Rome.', 'Your room in Rome is booked.']);
  expect(await conversation(ada)).toEqual([hers, story]);
  expect(await ada.locator('main :is(b, img)').count()).toBe(0);
  expect(await quorate('map', 'list', 'bookings')).toMatch(/bob.*Rome/);

  await steerAndApprove(bob, await signIn('bob'));

  // A second chat with a file, which the reloaded page loads by reference.
  await ada.getByRole('button', { name: 'New chat' }).click();
  await ada.getByText('Hello, ada').waitFor();
  await ada.locator('[type=file]').setInputFiles(join(import.meta.dirname, '../../docs/images/page-phone.png'));
  await ask(ada, 'What is this?');
  await ada.reload();
  await ada.waitForFunction(`document.querySelector('img[src^="blob:"]')?.naturalWidth > 0`);
  await expect.poll(() => ada.locator('nav a').allTextContents()).toEqual(['What is this?', hers]);
  ada.once('dialog', (dialog) => void dialog.accept());
  await ada.getByRole('button', { name: 'Delete What' }).click();
  await expect.poll(() => ada.locator('nav a').allTextContents()).toEqual([hers]);
  await ada.getByRole('button', { name: 'Sign out' }).click();
  await ada.getByRole('button', { name: 'bob' }).click();
  await expect.poll(() => ada.locator('nav a, article').allTextContents()).toEqual([his]);

  await quorate('access', 'ban', 'bob');
  await bob.getByText('Your account is banned.').waitFor();
  await bob.reload();
  await bob.getByText('Your account is banned.').waitFor();
  await quorate('access', 'unban', 'bob');
  await expect.poll(() => conversation(bob)).toEqual([his, 'I found a room in Rome.', 'Your room in Rome is booked.']);

  // Bob's page asks for Ada's chat, with his token.
  await bob.route(/\/user\?/, (route) => route.fulfill({ body: 'ada' }));
  await bob.reload();
  expect(await bob.getByRole('alert').textContent()).toMatch(/grant/);
  expect(await bob.locator('article').count()).toBe(0);
  expect(errors).toEqual([]);
  expect(await current.end('SIGTERM')).toBe(0);
});
