/**
 * `npm run newest [-- CHECKS]` runs types and tests with the newest versions that the ranges in package.json allow, and
 * `npm run lowest` with the lowest of `dependencies` and of the frameworks among the peers. Both work on a copy, so the
 * versions installed here stay.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import manifest from '../package.json' with { type: 'json' };
import { frameworks as supported } from '../src/integrations/frameworks/versions.ts';

const root = join(import.meta.dirname, '..');
const leftOut = ['dist', 'node_modules', 'package-lock.json'];
const copy = mkdtempSync(join(tmpdir(), 'quorate-newest-'));
const npm = (...args: readonly string[]): void => {
  execFileSync('npm', args, { cwd: copy, stdio: 'inherit' });
};
const checks = process.argv.slice(2).filter((word) => word !== '--lowest');

try {
  cpSync(root, copy, { recursive: true, filter: (path) => !leftOut.includes(basename(path)) });
  if (process.argv.includes('--lowest')) {
    const lowest = Object.entries(manifest.dependencies).map(([name, range]) => [name, range.replace(/^[~^]/, '')]);
    // The SDK that the tests use needs the newest API. `npm run check:package` has the lowest.
    const dependencies = { ...Object.fromEntries(lowest), '@opentelemetry/api': '1' };
    const peers = Object.entries(supported);
    const frameworks = Object.fromEntries(peers.map(([name, range]) => [name, range.lowest]));
    const devDependencies = { ...manifest.devDependencies, ...frameworks, 'react-dom': frameworks['react'] };
    // Other packages of the tests would bring newer copies of their own.
    const overrides = { ...manifest.overrides, ...Object.fromEntries(peers.map(([name]) => [name, `$${name}`])) };
    const pinned = { ...manifest, dependencies, devDependencies, overrides };
    writeFileSync(join(copy, 'package.json'), `${JSON.stringify(pinned, null, 2)}\n`);
  }
  npm('install', '--no-audit', '--no-fund');
  npm('ls', '--depth=0');
  npm('test', '--', ...(checks.length > 0 ? checks : ['types', 'page-types', 'tests', 'slow-tests']));
} finally {
  rmSync(copy, { recursive: true, force: true });
}
