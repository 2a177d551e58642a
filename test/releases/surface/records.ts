/** The recorded surface of each release: two text files in this folder, which `npm run record-release` writes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Lines } from './types.ts';

export interface Surface {
  readonly types: Lines;
  readonly names: readonly string[];
}

const fileOf = (release: string, part: keyof Surface): string => join(import.meta.dirname, `${release}.${part}.txt`);
const linesIn = (file: string): string[] => readFileSync(file, 'utf8').trimEnd().split(/\r?\n/);

export function writeSurface(release: string, { types, names }: Surface): void {
  const lines = [...types].map(([path, atoms]) => `${path} = ${[...atoms].sort().join(' | ')}`);
  writeFileSync(fileOf(release, 'types'), `${lines.sort().join('\n')}\n`);
  writeFileSync(fileOf(release, 'names'), `${names.join('\n')}\n`);
}

export function parseTypes(lines: readonly string[]): Lines {
  return new Map(
    lines.map((line) => {
      const [path = '', atoms = ''] = line.split(' = ');
      return [path, new Set(atoms.split(' | '))];
    }),
  );
}

export function readSurface(release: string): Surface {
  return { types: parseTypes(linesIn(fileOf(release, 'types'))), names: linesIn(fileOf(release, 'names')) };
}
