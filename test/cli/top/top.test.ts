/** `quorate top` against a running node: piped, and in a terminal. */

import { execFileSync } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { runCli } from '../../../src/cli/program.ts';
import type { Terminal } from '../../../src/control/shell/terminal.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { openShop, orderKeys } from '../../process/shop.ts';
import { type RuntimeFolder, runtimeFolder } from '../runtime-folder.ts';

let runtime: RuntimeFolder;
let mesh: Mesh;
let server: ControlServer;
beforeAll(async () => {
  runtime = runtimeFolder('quorate-top-');
  mesh = await createMesh({ mesh: 'lab', name: 'bench-1', logLevel: 'silent' });
  server = await serveControl(mesh);
  await mesh.registry.register('ada', () => null, { capabilities: ['write\x1b[2J'] });
  await mesh.coordination.lock('deploy');
});
afterAll(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

async function run(terminal: Partial<Terminal>, ...args: string[]): Promise<string> {
  let out = '';
  const all = {
    out: (text: string) => {
      out += text;
    },
    err: () => undefined,
    isTty: false,
    columns: 80,
    ...terminal,
  };
  expect(await runCli(['top', ...args], all, new AbortController().signal)).toBe(exitCodes.ok);
  return out;
}

it.each([80, 140])('prints once into another program, in %i columns', async (columns) => {
  const out = await run({ columns });
  expect(out).toContain('All is well.');
  expect(out).toMatch(/● deploy +bench-1/);
  expect(out).toContain('write\\u{1b}[2J');
  for (const line of out.split('\n')) expect(stripVTControlCharacters(line).length).toBeLessThanOrEqual(columns);
});

it('prints all it knows with --json', async () => {
  expect(JSON.parse(await run({}, '--json'))).toMatchObject({ node: { name: 'bench-1' }, concerns: [] });
});

it('fills a terminal until q, moves with the arrows, and leaves the terminal as it was', async () => {
  let press: (key: string) => void = () => undefined;
  let drawn = '';
  const out = (text: string): void => {
    const isFirst = !drawn.includes('q quits');
    drawn += text;
    // It has drawn once, so it can move down; then it ends.
    if (isFirst && drawn.includes('q quits')) for (const key of ['down', 'q']) press(key);
  };
  const onKey = (listener: typeof press) => {
    press = listener;
    return () => undefined;
  };
  await run({ isTty: true, rows: 10, out, onKey });
  expect([drawn.startsWith('\x1b[?1049h'), drawn.endsWith('\x1b[?1049l')]).toEqual([true, true]);
  const [, first = '', second = ''] = drawn.split('\x1b[H');
  expect(first.split('\n')).toHaveLength(10);
  expect(first.split('\n')[1]).toBe(second.split('\n')[0]);
});

it('leads with failed calls, and offers a retry that a shell passes on as it was meant', async () => {
  const { provider, orders, pay } = openShop(mesh);
  await orders.get('ada').refund.start();
  provider.errorFor = () => `HTTP 503, it's "down $HOME state=done`;
  await pay(orderKeys(0, 12));
  const out = stripVTControlCharacters(await run({}));
  expect(out).toMatch(/^12 calls of payment failed\.$.*12× HTTP 503.*asks: refund.*payment +calls \d+\/min/ms);
  const [, offered] = /quorate (workflows rerun .*)/.exec(out) ?? [];
  const words = execFileSync('sh', ['-c', `printf '%s\n' ${offered}`], { encoding: 'utf8' });
  let told = '';
  const write = (text: string): void => {
    told += text;
  };
  const terminal = { out: write, err: write, isTty: false, columns: 80 };
  await runCli([...words.trim().split('\n'), '--json'], terminal, new AbortController().signal);
  expect(JSON.parse(told)).toMatchObject({ state: 'planned', done: 12 });
});
