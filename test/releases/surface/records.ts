/** The recorded surface of the last release: two text files in this folder, which `npm run record-release` writes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Lines } from './types.ts';

export interface Surface {
  readonly types: Lines;
  readonly names: readonly string[];
}

const fileOf = (part: keyof Surface): string => join(import.meta.dirname, `${part}.txt`);
const linesIn = (file: string): string[] => readFileSync(file, 'utf8').trimEnd().split(/\r?\n/);

export function writeSurface({ types, names }: Surface): void {
  const lines = [...types].map(([path, atoms]) => `${path} = ${[...atoms].sort().join(' | ')}`);
  writeFileSync(fileOf('types'), `${lines.sort().join('\n')}\n`);
  writeFileSync(fileOf('names'), `${names.join('\n')}\n`);
}

export function parseTypes(lines: readonly string[]): Lines {
  return new Map(
    lines.map((line) => {
      const [path = '', atoms = ''] = line.split(' = ');
      return [path, new Set(atoms.split(' | '))];
    }),
  );
}

export function readSurface(): Surface {
  return { types: parseTypes(linesIn(fileOf('types'))), names: linesIn(fileOf('names')) };
}
