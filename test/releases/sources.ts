/** The files of a commit, from the history of this repository. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const root = join(import.meta.dirname, '../..');

export interface Sources extends Disposable {
  readonly folder: string;
}

/** Copies `paths` of `commit` to a temporary folder, where they find today's dependencies. */
export function sourcesOf(commit: string, ...paths: readonly string[]): Sources {
  const archive = execFileSync('git', ['archive', commit, ...paths], { cwd: root, maxBuffer: 2 ** 28 });
  const folder = realpathSync(mkdtempSync(join(tmpdir(), `quorate-${commit}-`)));
  execFileSync('tar', ['-xf', '-'], { cwd: folder, input: archive });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'), 'junction');
  return { folder, [Symbol.dispose]: () => rmSync(folder, { recursive: true, force: true }) };
}

export type Edit = readonly [file: string, text: string, replacement: string];

export function edit(folder: string, [file, text, replacement]: Edit): void {
  const parts = readFileSync(join(folder, file), 'utf8').split(text);
  if (parts.length !== 2) throw new Error(`${file} must have '${text}' exactly once.`);
  writeFileSync(join(folder, file), parts.join(replacement));
}
