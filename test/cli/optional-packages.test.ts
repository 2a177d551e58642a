import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { installer } from '../../src/cli/optional-packages.ts';
import { quote } from '../../src/control/shell/join-line.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-optional-'));
afterAll(() => rmSync(folder, { recursive: true }));

const usual = 'node_modules/quorate/dist';

it.each([
  ['a project', ['package.json'], usual, true, 'npm install'],
  ['the cache of npx', ['package.json'], usual, false, 'npm install --prefix HOME'],
  ['a global install', [], usual, false, 'npm install --global'],
  ['a project of Yarn', ['package.json', 'yarn.lock'], usual, true, 'yarn add'],
  [
    'a project of pnpm',
    ['package.json', 'pnpm-lock.yaml'],
    `node_modules/.pnpm/quorate@1/${usual}`,
    true,
    'pnpm add --dir HOME',
  ],
  ["Python's wheel", [], '_node/dist', false, 'npm install --prefix HOME'],
])('names the command that adds a package to %s', (name, files, code, isInside, line) => {
  const home = join(folder, name);
  mkdirSync(home);
  for (const file of files) writeFileSync(join(home, file), '');
  expect(installer(join(home, code), isInside ? home : folder)).toBe(line.replace('HOME', quote(home)));
});
