/**
 * Checks the Python package in python/.venv, which it sets up. `--all` adds the frameworks and the slow tests. With
 * other arguments, it runs only pytest, and passes them on.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chooseHalf } from '../test/half.ts';

type Command = readonly [string, ...string[]];

const cwd = join(import.meta.dirname, '../python');
const venv = join(cwd, '.venv');
const python = join(venv, process.platform === 'win32' ? 'Scripts/python.exe' : 'bin/python');
const tier = process.argv.includes('--all') ? 'slow' : 'quick';
const env = { ...process.env, PYTHONPATH: join(cwd, 'src'), QUORATE_HALF: String(chooseHalf().index) };

const works = ([program, ...args]: Command): boolean => spawnSync(program, args, { cwd }).status === 0;
const run = ([program, ...args]: Command): boolean =>
  spawnSync(program, args, { cwd, env, stdio: 'inherit' }).status === 0;

const isRecent = (base: string): boolean => works([base, '-c', 'import sys; sys.exit(sys.version_info < (3, 14))']);

function fail(why: string): never {
  console.error(why);
  process.exit(1);
}

/** Debian's Python lacks ensurepip, so any other installer may bring the first pip. */
function create(base: string): boolean {
  const installers: Command[] = [
    [python, '-m', 'ensurepip'],
    ['pip3', '--python', python, 'install', 'pip'],
    ['uv', 'pip', 'install', '--python', python, 'pip'],
  ];
  return isRecent(base) && works([base, '-m', 'venv', '--clear', '--without-pip', venv]) && installers.some(works);
}

const bases = ['python3.15', 'python3', 'python', 'python3.14'];
if (!(isRecent(python) && works([python, '-c', 'import pip'])) && !bases.some(create))
  fail('These checks need Python 3.14 or newer, with venv, pip or uv. Install it from python.org or with uv.');

const pins = readFileSync(join(cwd, 'requirements/pins.txt'), 'utf8');
const installed = join(venv, `${tier}.txt`);
if (!existsSync(installed) || readFileSync(installed, 'utf8') !== pins) {
  const lists = ['-r', `requirements/${tier}.in`, '-c', 'requirements/pins.txt'];
  if (!run([python, '-m', 'pip', 'install', '--quiet', '--no-compile', ...lists]))
    fail('The Python tools were not installed. Check that pip reaches its index.');
  writeFileSync(installed, pins);
}

const frameworks = ['langgraph', 'openai_agents'];
const lint = [
  ['ruff', 'check'],
  ['ruff', 'format', '--check'],
];
const checks = {
  quick: [
    ...lint,
    ['mypy', ...frameworks.map((name) => `--exclude=${name}`)],
    ['pytest', '-q', '-m', 'not slow', ...frameworks.map((name) => `--ignore=tests/test_${name}.py`)],
  ],
  slow: [...lint, ['mypy'], ['pytest', '-q']],
};
const forPytest = process.argv.slice(2).filter((word) => word !== '--all');
const chosen = forPytest.length > 0 ? [['pytest', '-q', ...forPytest]] : checks[tier];
process.exit(chosen.map((check) => run([python, '-m', ...check])).every(Boolean) ? 0 : 1);
