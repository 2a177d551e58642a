import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { checks } from '../../scripts/check/checks.ts';
import type { Tier } from '../tiers.ts';

const root = join(import.meta.dirname, '../..');

/** Writes each form to a file in `area`, runs a tier's check with our plugins, and returns the forms that it refuses. */
export function refusedBy(tier: Tier, check: string, area: string, forms: readonly string[]): string[] {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-lint-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const write = (name: string, text: string): void => {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  };
  const { plugins } = JSON.parse(readFileSync(join(root, 'biome.json'), 'utf8')) as { plugins: { path: string }[] };
  write('biome.json', JSON.stringify({ plugins }));
  for (const { path } of plugins) write(path, readFileSync(join(root, path), 'utf8'));
  for (const [at, form] of forms.entries()) write(`${area}/deep/${at}.ts`, form);

  const { command } = checks[tier].find(({ name }) => name === check)!;
  const args = [...command.slice(1), '--reporter=concise', '--max-diagnostics=none', '--colors=off'];
  const biome = join(root, 'node_modules/@biomejs/biome/bin/biome');
  const { status, stdout, stderr } = spawnSync(process.execPath, [biome, ...args], { cwd: folder });
  expect(status).toBe(1);
  return forms.filter((_, at) => new RegExp(`deep.${at}\\.ts`).test(`${stdout}${stderr}`));
}
