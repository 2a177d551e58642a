import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../releases/folders.ts';
import { root } from '../releases/sources.ts';

const file = 'src/base/commit.ts';

function repository() {
  const temporary = temporaryFolder();
  const { folder } = temporary;
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgsign=false'];
  const git = (...args: string[]) => execFileSync('git', [...identity, ...args], { cwd: folder, encoding: 'utf8' });
  for (const name of [file, '.gitattributes']) cpSync(join(root, name), join(folder, name));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  git('init', '--quiet');
  git('add', '.');
  git('commit', '--quiet', '--message', 'First');
  return { ...temporary, git, head: git('rev-parse', 'HEAD').slice(0, 8) };
}

function commitIn(module: string, env: object = {}): string {
  const program = `console.log((await import(${JSON.stringify(pathToFileURL(module))})).currentCommit())`;
  const options = { encoding: 'utf8', env: { ...process.env, ...env } } as const;
  return execFileSync(process.execPath, ['--input-type=module', '-e', program], options).trim();
}

it('a checkout has the commit of its head, which is dirty once the sources change', () => {
  using checkout = repository();
  using other = repository();
  other.git('commit', '--quiet', '--allow-empty', '--message', 'Second');
  const { folder, head } = checkout;
  writeFileSync(join(folder, 'notes.txt'), 'no source');
  expect(commitIn(join(folder, file), { GIT_DIR: join(other.folder, '.git') })).toBe(head);
  writeFileSync(join(folder, 'src/new.ts'), '');
  expect(commitIn(join(folder, file))).toBe(`${head}-dirty`);
  expect(commitIn(join(folder, file), { PATH: folder })).toBe('undefined');
});

it('an archive has its commit, and a copy inside another repository has none', () => {
  using checkout = repository();
  const { folder, git, head } = checkout;
  mkdirSync(join(folder, 'unpacked'));
  git('archive', '--output', 'commit.tar', 'HEAD');
  execFileSync('tar', ['-xf', '../commit.tar'], { cwd: join(folder, 'unpacked') });
  git('commit', '--quiet', '--allow-empty', '--message', 'Second');
  expect(commitIn(join(folder, 'unpacked', file))).toBe(head);
  for (const copy of [`vendor/${file}`, 'dist/app/bundle.ts']) {
    cpSync(join(folder, file), join(folder, copy));
    expect(commitIn(join(folder, copy))).toBe('undefined');
  }
});
