/** The Python API. Python's own parser reads it. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

export function python(): string[] {
  const program = process.platform === 'win32' ? 'python' : 'python3';
  return JSON.parse(execFileSync(program, [join(import.meta.dirname, 'python.py')], { encoding: 'utf8' }));
}
