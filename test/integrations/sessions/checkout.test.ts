/** What files are called in claims: one name for one file, whatever way leads to it. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os, { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Checkout, claimedFile } from '../../../src/integrations/sessions/checkout.ts';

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

const named = (file: string): string | undefined => claimedFile(join(root, file));

it('has one name for a file, through links and dots, also before it exists', () => {
  symlinkSync('src', join(root, 'link'));
  symlinkSync('src/new.ts', join(root, 'later.ts'));
  const name = `${checkout.name}/src/a.ts`;
  expect([named('src/a.ts'), named('link/a.ts'), named('src/../src/./a.ts')]).toEqual([name, name, name]);
  expect([
    checkout.nameOf('src/a.ts'),
    checkout.nameOf('./link/a.ts'),
    checkout.nameOf(join(root, 'src/a.ts')),
  ]).toEqual([name, name, name]);
  expect(named('later.ts')).toBe(`${checkout.name}/src/new.ts`);
  expect(named('link/x/y.ts')).toBe(`${checkout.name}/src/x/y.ts`);
  expect(checkout.pathOf(name)).toBe('src/a.ts');
});

it('leaves alone what is outside, and loops of links', () => {
  symlinkSync('..', join(root, 'out'));
  symlinkSync('loop', join(root, 'loop'));
  expect([named('../other.ts'), named('out/other.ts')]).toEqual([undefined, undefined]);
  expect(named('loop')).toBe(`${checkout.name}/loop`);
  expect(() => checkout.nameOf('../other.ts')).toThrow(/not in this repository/);
});

it('tells checkouts apart, also one within another', () => {
  mkdirSync(join(root, 'trees/fix/.git'), { recursive: true });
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
  expect(checkout.nameOf('src/**')).toBe(`${checkout.name}/src/**`);
  expect(checkout.nameOf('src/')).toBe(`${checkout.name}/src/`);
  expect(checkout.nameOf('.')).toBe(`${checkout.name}/**`);
  expect(checkout.nameOf('port:3000')).toBe('port:3000');
  expect(named('src/{a,b}*.ts')).toBe(`${checkout.name}/src/?a,b??.ts`);
  const long = named(`${'folder/'.repeat(50)}a.ts`) as string;
  expect(long.length).toBeLessThanOrEqual(256);
  expect(long).toMatch(/\/folder\/\*\*$/);
});
