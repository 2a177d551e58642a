/** Each command that changes something says what it has done, as another node sees it. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createProgram } from '../../../src/cli/program.ts';
import { operationsByHeading } from '../../../src/control/operations.ts';
import { ofAgents } from './agents.ts';
import { ofMesh } from './mesh.ts';
import { openScene } from './scene.ts';
import { ofWork } from './work.ts';

const checks = { ...ofAgents, ...ofWork, ...ofMesh };

/** These need real files or processes, which a simulation lacks. */
const testedIn: Readonly<Record<string, string>> = {
  init: 'cli/init',
  up: 'cli/links',
  keygen: 'cli/program',
  backup: 'cli/backup',
  restore: 'cli/archive',
  recover: 'cli/backup',
  demo: 'process/demo',
  dashboard: 'process/templates',
  mcp: 'integrations/mcp/stdio',
  repo: 'process/repo',
  lock: 'cli/agreement',
  claim: 'cli/agreement',
  'agents call-each': 'cli/bulk',
  'agents pause': 'cli/bulk',
  'agents unpause': 'cli/bulk',
  import: 'features/transfer/import-input',
  'agents import': 'features/transfer/import-input',
  'enrolment confirm-restore': 'cli/links',
  'validators follow': 'mesh/two-groups',
};

test.each(Object.entries(checks))('%s', async (names, check) => {
  const scene = await openScene();
  await check(scene);
  expect(names.split(', ').filter((name) => !scene.lines.some((line) => line.startsWith(name)))).toEqual([]);
});

test('no command that changes something is left out', () => {
  const terminal = { out: () => undefined, err: () => undefined, isTty: false, columns: 80 };
  const { commands } = createProgram({ terminal, interrupted: new AbortController().signal }, () => undefined);
  const operations = new Map(
    Object.values(operationsByHeading)
      .flat()
      .map((one) => [one.name, one]),
  );
  const names = commands.flatMap((first) => [
    ...(first.commands.length === 0 || operations.has(first.name()) ? [first.name()] : []),
    ...first.commands.map((second) => `${first.name()} ${second.name()}`),
  ]);
  const changing = names.filter((name) => !operations.get(name)?.isReading && name !== 'check' && name !== 'verify');
  const covered = [...Object.keys(checks).flatMap((key) => key.split(', ')), ...Object.keys(testedIn)];
  expect(changing.sort()).toEqual(covered.sort());
  for (const [name, file] of Object.entries(testedIn)) {
    const [found = file] = globSync(join(import.meta.dirname, `../../${file}{,.slow,.release}.test.ts`));
    const source = readFileSync(found, 'utf8');
    expect(new RegExp(`\\b${name.replace(' ', '\\W+')}\\b`).test(source), `${name} in ${file}`).toBe(true);
  }
});
