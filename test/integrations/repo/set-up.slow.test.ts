/** Setting real checkouts up: what is reported is true, the secret stays out of git, and nothing is left behind. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Checkouts, inspectCheckout } from '../../../src/integrations/repo/checkouts.ts';

const secret = 'the-secret';
const endpoint = { port: 1, secret, hook: '/state/@repositories/hook' };
let folder: string;
let root: string;
let checkouts: Checkouts;

beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate set-up ')));
  root = join(folder, 'app');
  for (const agent of ['.claude', '.codex', '.gemini', '.cursor'])
    mkdirSync(join(folder, 'home', agent), { recursive: true });
  for (const name of ['HOME', 'USERPROFILE']) vi.stubEnv(name, join(folder, 'home'));
  for (const name of ['CLAUDE_CONFIG_DIR', 'CODEX_HOME', 'GEMINI_CLI_HOME']) vi.stubEnv(name, undefined);
  checkouts = new Checkouts(join(folder, 'state'));
  git(folder, 'init', '--quiet', root);
  commit(root);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

const git = (at: string, ...args: string[]) =>
  execFileSync('git', ['-C', at, '-c', 'user.name=a', '-c', 'user.email=a@example.org', ...args], {
    encoding: 'utf8',
    stdio: 'pipe',
  });

function commit(at: string) {
  git(at, 'add', '--all');
  git(at, 'commit', '--quiet', '--allow-empty', '--message', 'all');
}

function write(file: string, text: string) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

const read = (...path: string[]) => readFileSync(join(...path), 'utf8');
const found = (at = root) => Object.fromEntries(inspectCheckout(at, endpoint, 'again').map((one) => [one.name, one]));
const problems = (at = root) =>
  Object.values(found(at)).flatMap(({ hooks, tools, leak }) => [hooks, tools, leak].filter(Boolean));

function expectNoSecretIn(at: string) {
  commit(at);
  expect(git(at, 'log', '--patch')).not.toContain(secret);
}

it('replaces its entries after a rename, and removes them under any name', () => {
  checkouts.setUp(root, endpoint);
  const [moved, again] = [join(folder, 'moved'), join(folder, 'again')];
  renameSync(root, moved);
  expect(found(moved)['Codex']?.hooks).toContain('has hooks of another folder');
  checkouts.setUp(moved, endpoint);
  expect(problems(moved)).toEqual([]);
  expect(Object.keys(JSON.parse(read(folder, 'home/.claude.json')).projects)).toEqual([moved]);
  renameSync(moved, again);
  expect(checkouts.remove(again)?.problems).toEqual([]);
  expect(checkouts.roots()).toEqual([]);
  expect(readdirSync(again)).toEqual(['.git']);
  expect(readdirSync(join(folder, 'home'))).not.toContain('.claude.json');
  expect(read(again, '.git/info/exclude')).not.toContain('quorate');
});

it('gives the main checkout the hooks of Codex for as long as a worktree needs them', () => {
  const [one, two] = [join(folder, 'one'), join(folder, 'two')];
  for (const tree of [one, two]) git(root, 'worktree', 'add', '--quiet', tree);
  checkouts.setUp(one, endpoint);
  cpSync(join(one, '.gemini'), join(two, '.gemini'), { recursive: true });
  checkouts.setUp(two, endpoint);
  expect(read(root, '.codex/hooks.json')).toContain('PreToolUse');
  expect(read(two, '.gemini/settings.json')).not.toContain(encodeURIComponent(one));
  checkouts.remove(one);
  expect(problems(two)).toEqual([]);
  for (const tree of [root, one, two]) expect(git(tree, 'status', '--porcelain')).toBe('');
  checkouts.remove(two);
  for (const tree of [root, one, two]) expect(readdirSync(tree)).toEqual(['.git']);
});

it('is removed from a worktree that git no longer understands', () => {
  const tree = join(folder, 'tree');
  git(root, 'worktree', 'add', '--quiet', tree);
  checkouts.setUp(tree, endpoint);
  renameSync(root, join(folder, 'moved'));
  expect(checkouts.remove(tree)?.problems).toEqual([expect.stringContaining('git failed')]);
  expect(readdirSync(tree)).toEqual(['.git']);
  expect(checkouts.roots()).toEqual([]);
});

it('leaves the server of another repository alone', () => {
  const other = join(folder, 'other');
  git(folder, 'init', '--quiet', other);
  for (const one of [root, other]) checkouts.setUp(one, endpoint);
  checkouts.remove(root);
  expect(problems(other)).toEqual([]);
  checkouts.remove(other);
  expect(readdirSync(join(folder, 'home'))).not.toContain('.claude.json');
});

it('gives up only the tools where git has the file, or is told to add it', () => {
  write(join(root, '.codex/config.toml'), 'model = "x"\n');
  write(join(root, '.gitignore'), '!*.json\n');
  commit(root);
  checkouts.setUp(root, endpoint);
  expect(found()).toMatchObject({
    Codex: { hooks: undefined, tools: expect.stringContaining('is committed') },
    Cursor: { hooks: undefined, tools: expect.stringContaining("'!*.json' in .gitignore") },
    'Gemini CLI': { hooks: undefined, tools: expect.stringContaining("'!*.json' in .gitignore") },
  });
  expectNoSecretIn(root);
});

it('follows links and submodules to the repository that really has the file', () => {
  const dotfiles = join(folder, 'dotfiles');
  git(folder, 'init', '--quiet', dotfiles);
  write(join(dotfiles, 'claude.json'), '{}');
  write(join(root, 'shared/mcp.json'), '{}');
  commit(dotfiles);
  symlinkSync(join(dotfiles, 'claude.json'), join(folder, 'home/.claude.json'));
  symlinkSync('shared', join(root, '.cursor'));
  write(join(root, 'a [b]/keep'), '');
  symlinkSync('a [b]', join(root, '.gemini'));
  git(root, '-c', 'protocol.file.allow=always', 'submodule', 'add', dotfiles, '.codex');
  commit(root);
  checkouts.setUp(root, endpoint);
  expect(problems()).toEqual([
    expect.stringContaining(`git -C ${dotfiles} rm`),
    expect.stringContaining('shared/mcp.json is committed'),
  ]);
  for (const file of ['a [b]/settings.json', '.codex/config.toml']) expect(read(root, file)).toContain(secret);
  for (const at of [join(root, '.codex'), root, dotfiles]) expectNoSecretIn(at);
});

it('keeps backups and broken files out of git, also after the removal', () => {
  checkouts.setUp(root, endpoint);
  for (const copy of ['config.toml~', 'config.toml.1.new', '.config.toml.swp']) {
    cpSync(join(root, '.codex/config.toml'), join(root, '.codex', copy));
  }
  write(join(root, '.cursor/mcp.json'), `${read(root, '.cursor/mcp.json')}}`);
  expectNoSecretIn(root);
  expect(checkouts.remove(root)?.problems).toEqual([expect.stringContaining('not valid JSON')]);
  expectNoSecretIn(root);
});

it('notices a file that is added later, and takes the secret out of it', () => {
  checkouts.setUp(root, endpoint);
  git(root, 'add', '--force', '.cursor/mcp.json');
  write(join(root, '.gitignore'), '!config.toml\n');
  for (const name of ['Cursor', 'Codex']) expect(found()[name]?.leak).toContain('has the secret');
  checkouts.setUp(root, endpoint);
  expect(found()['Cursor']?.tools).toContain('is committed with a secret');
  expectNoSecretIn(root);
});

it.each([
  ['Claude Code', 'hooks', 'app/.claude/settings.json', '{"disableAllHooks": true}'],
  ['Codex', 'hooks', 'home/.codex/config.toml', 'features.hooks = false'],
  ['Gemini CLI', 'hooks', 'home/.gemini/settings.json', '{"hooksConfig": {"enabled": false}} // mine'],
  ['Gemini CLI', 'tools', 'home/.gemini/settings.json', '{"mcp": {"allowed": ["other"]}}'],
] as const)('says when %s has its %s switched off in %s', (name, part, file, text) => {
  write(join(folder, file), text);
  checkouts.setUp(root, endpoint);
  expect(problems()).toEqual([found()[name]?.[part]]);
  expect(found()[name]?.[part]).toContain(join(folder, file));
});

it('says what the user must still trust, and which tools lack their approval', () => {
  checkouts.setUp(root, endpoint);
  expect(found()['Gemini CLI']?.step).toBe('trust this folder there');
  write(join(folder, 'home/.gemini/trustedFolders.json'), JSON.stringify({ [folder]: 'TRUST_FOLDER' }));
  write(join(folder, 'home/.codex/config.toml'), `[projects.${JSON.stringify(root)}]\ntrust_level = "trusted"`);
  write(join(root, '.codex/config.toml'), read(root, '.codex/config.toml').replace(/^tools.*\n/m, ''));
  expect(found()).toMatchObject({
    'Gemini CLI': { step: undefined },
    Codex: { step: expect.stringMatching(/^type \/hooks/), tools: expect.stringContaining('Run: again') },
  });
});
