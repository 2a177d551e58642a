// `npm install` runs this. It creates .venv, and installs requirements.txt there.
import { spawnSync } from 'node:child_process';
import { interpreter } from './python.ts';

const works = (program: string, ...args: string[]): boolean => spawnSync(program, args).status === 0;

function createWith(python: string): boolean {
  if (!works(python, '-c', 'import sys; sys.exit(sys.version_info < (3, 11))')) return false;
  if (works(python, '-m', 'venv', '.venv')) return true;
  // Debian's Python may have created it without pip.
  const addPip = ['--python', interpreter, 'install', 'pip'];
  return works('pip3', ...addPip) || works('uv', 'pip', 'install', '--python', interpreter, 'pip');
}

const pythons = ['python3', 'python', 'python3.14', 'python3.13', 'python3.12', 'python3.11'];
if (!works(interpreter, '-c', 'import pip') && !pythons.some(createWith)) {
  console.error('This project needs Python 3.11 or newer, with venv (on Debian: apt-get install python3-venv).');
  console.error('Install it, and run npm install again.');
  process.exit(1);
}
const pip = ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '-r', 'requirements.txt'];
process.exitCode = spawnSync(interpreter, pip, { stdio: 'inherit' }).status ?? 1;
