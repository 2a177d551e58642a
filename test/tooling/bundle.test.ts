/** The processes of the slow tier load the build's packages from a bundle, and still share those that they must. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bundleDependencies } from '../../scripts/bundle-dependencies.ts';
import { execArgv, isBundled } from '../programs.ts';

const root = join(import.meta.dirname, '../..');

/** Runs a module that must succeed without a warning. Returns the installed packages that it has loaded. */
function packagesOf(program: string, options: readonly string[], cwd: string): string[] {
  const source = `import { registerHooks } from 'node:module';
    import assert from 'node:assert/strict';
    registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) });
    ${program}`;
  const args = [...options, '--input-type=module', '--eval', source];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  return [...new Set(stdout.match(/(?<=node_modules\/)(@[^/]+\/)?\w[^/]*/g))].sort();
}

it('a build gets its packages from the bundle, and the same peer dependencies as the program', async () => {
  // From here, imports find the installed packages.
  mkdirSync(join(root, 'node_modules/.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, 'node_modules/.cache/sample-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  cpSync(join(root, 'test/use-bundle.mjs'), join(folder, 'test/use-bundle.mjs'));
  mkdirSync(join(folder, 'dist'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(
    join(folder, 'dist/index.js'),
    `export { Doc } from 'yjs';
    export { trace } from '@opentelemetry/api';
    export { useState } from 'react';
    export { spawn } from 'cross-spawn';
    export const { Awareness } = await import('y-protocols/awareness');
    export { readUpdate } from 'y-protocols/sync';`,
  );
  await bundleDependencies(join(folder, 'dist'), join(folder, 'node_modules/.cache/bundle'));

  // A second Yjs, as within y-protocols, would print a warning.
  const program = `const built = await import('./dist/index.js');
    assert.equal(built.Doc, (await import('yjs')).Doc);
    assert.equal(built.trace, (await import('@opentelemetry/api')).trace);
    assert.equal(built.useState, (await import('react')).useState);
    assert.equal(typeof built.spawn, 'function');`;
  const shared = ['@opentelemetry/api', 'lib0', 'react', 'yjs'];
  expect(packagesOf(program, ['--import=./test/use-bundle.mjs'], folder)).toEqual(shared);
  expect(packagesOf(program, [], folder)).toEqual(expect.arrayContaining(['cross-spawn', 'y-protocols']));
});

it.runIf(isBundled)('a node of a cluster loads only Yjs from the installed packages', () => {
  const program = `const { createMesh } = await import('quorate');
    const options = { mode: 'cluster', discover: false, listen: ['/ip4/127.0.0.1/tcp/0'], logLevel: 'error' };
    await (await createMesh(options)).stop();`;
  expect(packagesOf(program, execArgv, root)).toEqual(['lib0', 'yjs']);
});
