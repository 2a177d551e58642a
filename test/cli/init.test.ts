/** What `quorate init` writes and refuses. test/process/templates.test.ts runs the projects. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { projectFiles, projectName, tarball, writeProject } from '../../src/cli/init/project.ts';
import { run } from './ran.ts';

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-init-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

it.each([
  ["Zoë's $& App!", 'zoe-s-app'],
  ['--.hidden', 'hidden'],
  ['聊天', 'my-app'],
  ['quorate', 'quorate-app'],
  ['2026', '2026-app'],
  ['a'.repeat(65), 'a'.repeat(60)],
])('makes a name for a package and a mesh of %s', (folder, name) => {
  expect(projectName(join('parent', folder))).toBe(name);
});

it.each(['chat', 'team', 'worker'])(
  'the %s project declares what it imports, and no Quorate of a registry',
  (template) => {
    const files = projectFiles(template, 'shop');
    const { name, engines, devEngines, dependencies } = JSON.parse(files.get('package.json') as string);
    expect([name, engines.node, devEngines.runtime.version]).toEqual(['shop', manifest.engines.node, engines.node]);
    expect(dependencies.quorate).toBe(`file:${tarball}`);
    const all = [...files.values()].join('\n');
    const imported = [...all.matchAll(/from '(?!\.|node:)((?:@[\w-]+\/)?[\w-]+)/g)].map(([, one]) => one);
    expect(Object.keys(dependencies)).toEqual(expect.arrayContaining(imported));
    // Node.js 22 has no `using`.
    expect(all).not.toMatch(/my-app|shared\/|^\s*(await )?using /m);
    expect(files.get('README.md')).toMatch(/^# shop\n.*\n\n## Look after it\n/s);
    expect(files.get('.gitignore')).toMatch(/^\.env$/m);
    expect(files.get('.env')).toMatch(/^MODEL_KEY=$/m);
  },
);

it('the python project has nothing of npm, and no Quorate of a registry', () => {
  const files = projectFiles('python', 'shop');
  expect([...files].flat().join('\n')).not.toMatch(/my-app|npm|npx|package\.json|\.ts$/m);
  expect(files.get('requirements.txt')).toContain(`\nfile:${tarball}#subdirectory=python\n`);
  expect(files.get('.gitignore')).toMatch(/^\.env$/m);
  const own = 'quorate[node] @ file:///my-app/quorate.whl';
  expect(projectFiles('python', 'shop', own).get('requirements.txt')).toContain(`\n${own}\n`);
});

it('names the files that are in the way, and writes none', async () => {
  const folder = newFolder();
  writeFileSync(join(folder, 'package.json'), 'mine');
  symlinkSync(join(folder, 'nowhere'), join(folder, '.env'), 'junction');
  const { code, err } = await run('init', folder, '--json');
  expect(code).toBe(exitCodes.failure);
  expect(JSON.parse(err).error).toMatchObject({ code: 'ALREADY_EXISTS', data: { files: ['.env', 'package.json'] } });
  expect(readdirSync(folder)).toHaveLength(2);
});

it('keeps a file that appears meanwhile, and takes its own back', () => {
  const folder = newFolder();
  writeFileSync(join(folder, 'b'), 'mine');
  expect(() => writeProject(folder, Object.entries({ a: '', b: '' }))).toThrow('was not written');
  expect([readdirSync(folder), readFileSync(join(folder, 'b'), 'utf8')]).toEqual([['b'], 'mine']);
});

it('explains a wrong command line', async () => {
  for (const [words, why] of [
    [[], 'name a folder'],
    [[''], 'name a folder'],
    [[newFolder(), '--template', 'shared'], 'chat, team, worker, python'],
  ] as const) {
    expect(await run('init', ...words)).toMatchObject({ code: exitCodes.usage, err: expect.stringContaining(why) });
  }
});
