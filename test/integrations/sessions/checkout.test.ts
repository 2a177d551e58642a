/** What files are called in claims: one name for one file, whatever way leads to it. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os, { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Checkout } from '../../../src/integrations/sessions/checkout.ts';

let folder: string;
let root: string;
let checkout: Checkout;

beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-checkout-')));
  root = join(folder, 'app');
  mkdirSync(join(root, '.git'), { recursive: true });
  mkdirSync(join(root, 'src'));
  writeFileSync(join(root, 'src/a.ts'), '');
  checkout = new Checkout(root);
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const named = (file: string): string | undefined => checkout.namesOfFile(file, root).join() || undefined;
const nameOf = (path: string): string => checkout.namesOf(path).join();

function addWorktree(path: string): void {
  for (const one of [path, '.git/worktrees/fix']) mkdirSync(join(root, one), { recursive: true });
  writeFileSync(join(root, '.git/worktrees/fix/commondir'), '../..\n');
  writeFileSync(join(root, path, '.git'), `gitdir: ${join(root, '.git/worktrees/fix')}\n`);
}

it('has one name for a file, through links and dots, also before it exists', () => {
  symlinkSync('src', join(root, 'link'));
  symlinkSync('src/new.ts', join(root, 'later.ts'));
  const name = `${checkout.name}/src/a.ts`;
  expect([named('src/a.ts'), named('link/a.ts'), named('src/../src/./a.ts')]).toEqual([name, name, name]);
  expect([nameOf('src/a.ts'), nameOf('./link/a.ts'), nameOf(join(root, 'src/a.ts'))]).toEqual([name, name, name]);
  expect(named('later.ts')).toBe(`${checkout.name}/src/new.ts`);
  expect(named('link/x/y.ts')).toBe(`${checkout.name}/src/x/y.ts`);
  expect(checkout.pathOf(name)).toBe('src/a.ts');
});

it('leaves alone what is outside, and loops of links', () => {
  symlinkSync('..', join(root, 'out'));
  symlinkSync('loop', join(root, 'loop'));
  expect([named('../other.ts'), named('out/other.ts')]).toEqual([undefined, undefined]);
  expect(named('loop')).toBe(`${checkout.name}/loop`);
  expect(() => nameOf('../other.ts')).toThrow(/not in this repository/);
});

it('tells checkouts apart, also a worktree within its repository', () => {
  addWorktree('trees/fix');
  const inner = new Checkout(join(root, 'trees/fix'));
  expect(named('trees/fix/src/a.ts')).toBe(`${inner.name}/src/a.ts`);
  expect(inner.name).not.toBe(new Checkout(join(folder, 'fix')).name);
  expect(checkout.pathOf(`${inner.name}/src/a.ts`)).toBe(`${inner.name}/src/a.ts`);
});

it('keeps its name when the machine gets another one, as laptops do with each network', () => {
  vi.stubEnv('QUORATE_STATE_DIR', join(folder, 'state'));
  const before = new Checkout(root).name;
  vi.spyOn(os, 'hostname').mockReturnValue('another');
  syncBuiltinESMExports();
  try {
    expect(new Checkout(root).name).toBe(before);
    vi.stubEnv('QUORATE_STATE_DIR', join(folder, 'state of another machine'));
    expect(new Checkout(root).name).not.toBe(before);
  } finally {
    vi.restoreAllMocks();
    vi.unstubAllEnvs();
    syncBuiltinESMExports();
  }
});

it('has patterns and names of things, and no file that claims too little', () => {
  expect(nameOf('src/**')).toBe(`${checkout.name}/src/**`);
  expect(nameOf('src/')).toBe(`${checkout.name}/src/`);
  expect(nameOf('.')).toBe(`${checkout.name}/**`);
  expect(nameOf('port:3000')).toBe('port:3000');
  expect(named('src/{a,b}*.ts')).toBe(`${checkout.name}/src/?a,b??.ts`);
  const long = named(`${'folder/'.repeat(50)}a.ts`) as string;
  expect(long.length).toBeLessThanOrEqual(256);
  expect(long).toMatch(/\/folder\/\*\*$/);
});

it('follows an agent into a worktree, and keeps the root in a folder or a nested repository', () => {
  addWorktree('trees/fix');
  mkdirSync(join(root, 'vendor/lib/.git'), { recursive: true });
  const rootAt = (path: string): string => checkout.movedTo(join(root, path)).root;
  expect(['src', 'vendor/lib', '..', 'trees/fix'].map(rootAt)).toEqual([root, root, root, join(root, 'trees/fix')]);
  const below = checkout.movedTo(join(root, 'src'));
  const paths = (path: string): string[] => below.namesOf(path).map((name) => below.pathOf(name));
  expect(['src/a.ts', 'a.ts', 'new.ts'].map(paths)).toEqual([
    ['src/a.ts'],
    ['a.ts', 'src/a.ts'],
    ['new.ts', 'src/new.ts'],
  ]);
});

it('shows a nested repository the claims that concern it, by its own paths', () => {
  mkdirSync(join(root, 'vendor/lib/.git'), { recursive: true });
  const inner = new Checkout(join(root, 'vendor/lib'));
  expect(inner.namesOf('a.ts')).toEqual([nameOf('vendor/lib/a.ts')]);
  expect(inner.pathOf(nameOf('vendor/lib/a.ts'))).toBe('a.ts');
  expect(['vendor/**', 'vendor/lib/a.ts', 'src/**'].map((path) => inner.has(nameOf(path)))).toEqual([
    true,
    true,
    false,
  ]);
});

it('follows links in each choice of a pattern, and refuses one that leads into no checkout', () => {
  symlinkSync('src', join(root, 'link'));
  symlinkSync('..', join(root, 'out'));
  expect(checkout.namesOf('{link,docs}//*.ts')).toEqual([`${checkout.name}/src/*.ts`, `${checkout.name}/docs/*.ts`]);
  for (const path of ['out/**', '{src,out}/a.ts']) expect(() => nameOf(path)).toThrow(/not in this repository/);
  expect(() => nameOf('{a,b}'.repeat(7))).toThrow(/too many choices/);
});

it('holds both files that dots after a link may mean', () => {
  mkdirSync(join(root, 'src/deep'));
  symlinkSync('src/deep', join(root, 'link'));
  expect(named('link/../a.ts')).toBe(`${checkout.name}/a.ts,${checkout.name}/src/a.ts`);
});

it('searches for the end of a path only for a host that does, and only if the path leads nowhere', () => {
  mkdirSync(join(root, 'lib'));
  writeFileSync(join(root, 'lib/a.ts'), '');
  const found = (path: string): string[] =>
    checkout.namesOfFile(path, root, { searches: true }).map((name) => checkout.pathOf(name));
  expect(found('a.ts').sort()).toEqual(['a.ts', 'lib/a.ts', 'src/a.ts']);
  expect(found('rc/a.ts')).toEqual(['rc/a.ts', 'src/a.ts']);
  expect(named('a.ts')).toBe(`${checkout.name}/a.ts`);
  writeFileSync(join(root, 'a.ts'), '');
  expect(found('a.ts')).toEqual(['a.ts']);
});

it('names no file for a text that is none, and ends on links that multiply', () => {
  expect(['', '.', 'a/'.repeat(3_000)].map(named)).toEqual([undefined, undefined, undefined]);
  symlinkSync('twice/twice', join(root, 'twice'));
  expect(named('twice')).toContain('/twice');
});
