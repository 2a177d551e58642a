/** Vitest only removes types. So an assertion of a type can fail only if a check compiles its file. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { checks } from '../../scripts/check/checks.ts';
import { temporaryFolder } from '../releases/folders.ts';

const root = join(import.meta.dirname, '../..');

function compile(cwd: string, ...more: string[]) {
  const { command } = checks.slow.find(({ name }) => name === 'tool-types')!;
  const args = [join(root, 'node_modules/typescript/bin/tsc'), ...command.slice(1), ...more];
  return spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
}

it('the slow tier compiles each file that asserts a type', () => {
  const asserting = globSync('test/**/*.{ts,tsx}', { cwd: root })
    .filter((file) => /expectTypeOf|assertType|@ts-expect-error|satisfies/.test(readFileSync(join(root, file), 'utf8')))
    .map((file) => `./${file.replaceAll('\\', '/')}`);
  const compiled = new Set(JSON.parse(compile(root, '--showConfig').stdout).files);
  expect(asserting).toContain('./test/agents/durable/definition/types.test.ts');
  expect(asserting.filter((file) => !compiled.has(file))).toEqual([]);
});

it('it fails for a wrong type and for an expected error that is none, in any new test', () => {
  const forms = {
    'wrong-type': 'expectTypeOf(1).toEqualTypeOf<string>();',
    'needless-error': '// @ts-expect-error\nexpectTypeOf(1).toEqualTypeOf<number>();',
    'right-type': 'expectTypeOf(1).toEqualTypeOf<number>();',
    'expected-error': '// @ts-expect-error\nexpectTypeOf(1).toEqualTypeOf<string>();',
  };
  using place = temporaryFolder();
  for (const file of ['package.json', 'tsconfig.json']) copyFileSync(join(root, file), join(place.folder, file));
  symlinkSync(join(root, 'node_modules'), join(place.folder, 'node_modules'), 'junction');
  mkdirSync(join(place.folder, 'test/new'), { recursive: true });
  for (const [name, form] of Object.entries(forms)) {
    writeFileSync(join(place.folder, `test/new/${name}.test.ts`), `import { expectTypeOf } from 'vitest';\n${form}\n`);
  }
  const { status, stdout } = compile(place.folder);
  expect(status).toBeGreaterThan(0);
  expect(Object.keys(forms).filter((name) => stdout.includes(name))).toEqual(['wrong-type', 'needless-error']);
});
