/** The projects that `quorate init` of the last release wrote pass their own tests on today's package. */

import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, expect, test } from 'vitest';
import { execArgv, isBuilt } from '../programs.ts';
import { half } from '../simulation/seeds.ts';
import { lastRelease } from './releases.ts';
import { root, sourcesOf } from './sources.ts';

const sources = sourcesOf(lastRelease, 'src', 'templates', 'package.json');
afterAll(() => sources[Symbol.dispose]());
const { projectFiles, writeProject } = await import(
  pathToFileURL(join(sources.folder, 'src/cli/init/project.ts')).href
);
// `shared` and `deploy` are no projects. python/tests/test_released_template.py runs the one for Python.
const templates = readdirSync(join(sources.folder, 'templates')).filter(
  (name) => !/^(shared|deploy|python)$|\./.test(name),
);

test.each(half(templates))('%s', async (template) => {
  const cwd = join(sources.folder, `my-${template}`);
  writeProject(cwd, projectFiles(template, template));
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(root, join(cwd, 'node_modules/quorate'), 'junction');
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MODEL_'))),
    NODE_OPTIONS: execArgv.join(' '),
    QUORATE_STATE_DIR: join(cwd, 'state'),
  };
  const npm = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)('npm', args, { cwd, env })).stdout;
  await npm('run', '--if-present', 'postinstall');
  // Only a build has the declarations that such a project reads.
  if (isBuilt) await npm('run', 'types');
  expect(await npm('test')).toMatch(/pass [1-9]/);
});
