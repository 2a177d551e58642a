/** Finds the project that this process belongs to. */
import { readFileSync, realpathSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { attempt, isSystemError } from '../base/catching.ts';
import { fieldOf } from '../base/thrown-fields.ts';
import { homeDirectory } from './state-directory.ts';

export interface Project {
  readonly folder: string;
  /** The name in its manifest, which stays when a deploy moves the folder. */
  readonly name?: string | undefined;
}

const manifests: Readonly<Record<string, (text: string) => unknown>> = {
  'package.json': (text) =>
    fieldOf(
      attempt(() => JSON.parse(text), SyntaxError),
      'name',
    ),
  'pyproject.toml': (text) =>
    /^\[(?:project|tool\.poetry)\]\s*\n(?:[^[].*\n|\r?\n)*?name\s*=\s*["'](.+?)["']/m.exec(text)?.[1],
};

/** Returns the nearest folder with a manifest. One in the home directory is usually left by a stray `npm install`. */
function projectAround(start: string): Project | undefined {
  let nameless: Project | undefined;
  for (let folder = start; folder !== dirname(folder) && folder !== homeDirectory(); folder = dirname(folder)) {
    for (const [file, nameIn] of Object.entries(manifests)) {
      const text = attempt(() => readFileSync(join(folder, file), 'utf8'), isSystemError);
      if (text === undefined) continue;
      const name = nameIn(text.trimStart());
      if (typeof name === 'string') return { folder, name };
      nameless = { folder };
    }
    if (nameless !== undefined) return nameless;
  }
  return undefined;
}

/** Returns the project of the running program. A tool, such as `next` or `quorate`, works for that of the current folder. */
export function findProject(script: string | undefined = process.argv[1]): Project | undefined {
  const file = script && attempt(() => realpathSync(script), isSystemError);
  const own = file && !file.split(sep).includes('node_modules') ? projectAround(dirname(file)) : undefined;
  return own === undefined || own.name === 'quorate' ? projectAround(process.cwd()) : own;
}

/** A program without a manifest is known by the folder that it runs in. */
export const projectOfProcess = (): Project => findProject() ?? { folder: process.cwd() };
