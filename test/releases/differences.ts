/** The documented programs of the last release that differ on today's package. A release empties the list. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './sources.ts';

interface Difference {
  /** The name of a fence, or the path of an example. */
  readonly program?: string;
  /** Matches what the compiler says of a program, or of a part of one. */
  readonly typeError?: RegExp;
  /** Words of the changelog's line that has the upgrade step. */
  readonly explanation: string;
}

export const differences: readonly Difference[] = [
  { typeError: /'namedKeys' does not exist/, explanation: 'Delete the option `namedKeys`' },
];

export const differing = differences.flatMap(({ program }) => program ?? []);

/** The section of the coming release. */
export const changelog = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^## /m)[1] ?? '';
