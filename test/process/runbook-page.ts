/** Reads docs/operations/runbook.md, and runs its command lines. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { run } from '../cli/ran.ts';
import { cli, execArgv } from '../programs.ts';

const page = readFileSync(join(import.meta.dirname, '../../docs/operations/runbook.md'), 'utf8');

const fenced = (text: string, label: string): string =>
  [...text.matchAll(new RegExp(`^\`\`\`${label}\n(.*?)^\`\`\`$`, 'gms'))].map(([, body]) => body).join('');

export const script = fenced(page, 'ts repair.ts');

/** The command lines of the runbook, by the heading of their section. */
export const sections: ReadonlyMap<string, readonly string[]> = new Map(
  page.split(/^##+ /m).flatMap((section) => {
    const lines = fenced(section, 'sh').match(/^[^#\n].*/gm);
    return lines === null ? [] : [[section.slice(0, section.indexOf('\n')), lines] as const];
  }),
);

/** Each part of a pipe or a list counts as a command, and so does a substitution. */
export const commandsIn = (line: string): string[] => line.replaceAll(/'[^']*'/g, '').split(/[|&;]+|\$\(/);

/** Runs a line that must succeed, with its files in `folder`. Resolves with its output. */
export function enter(line: string, folder: string): Promise<string> {
  const needsShell = commandsIn(line).length > 1 || !line.startsWith('quorate ');
  return needsShell ? inShell(line, folder) : inProcess(line, folder);
}

async function inShell(line: string, cwd: string): Promise<string> {
  const programs = `node() { "$0" ${execArgv.join(' ')} "$@"; }; quorate() { node '${cli}' "$@"; }`;
  const args = ['-o', 'pipefail', '-c', `${programs}; ${line}`, process.execPath];
  // As on an operator's machine, a node that wants a data directory gets one.
  const env = { ...process.env, QUORATE_STATE_DIR: join(cwd, 'laptop') };
  return (await promisify(execFile)('bash', args, { cwd, env })).stdout;
}

async function inProcess(line: string, folder: string): Promise<string> {
  const [command = '', file] = line.split(' > ');
  const words = [...command.matchAll(/"(.*?)"|'(.*?)'|\S+/g)].map(([bare, double, single]) => double ?? single ?? bare);
  const args = words.slice(1).map((word) => (word.endsWith('.jsonl') ? join(folder, word) : word));
  const { code, out, err } = await run(...args);
  expect(code, `${line}\n${out}${err}`).toBe(0);
  if (file !== undefined) writeFileSync(join(folder, file), out);
  return out;
}
