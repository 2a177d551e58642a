/**
 * `npm run newest [-- CHECKS]` runs `npm test` with the newest versions that the ranges in package.json allow. It works
 * on a copy, so the versions installed here stay as they are.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';

const root = join(import.meta.dirname, '..');
const leftOut = ['.git', 'dist', 'node_modules', 'package-lock.json'];
const copy = mkdtempSync(join(tmpdir(), 'quorate-newest-'));
const npm = (...args: readonly string[]): void => {
  execFileSync('npm', args, { cwd: copy, stdio: 'inherit' });
};

try {
  cpSync(root, copy, { recursive: true, filter: (path) => !leftOut.includes(basename(path)) });
  npm('install', '--no-audit', '--no-fund');
  npm('ls', '--depth=0');
  npm('test', '--', ...process.argv.slice(2));
} finally {
  rmSync(copy, { recursive: true, force: true });
}
