/**
 * `npm run record-release -- COMMIT` adds a commit to the releases, and records its public surface in place of
 * the last one's. From then on the changelog must name each documented part of it that changes.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { releases } from '../test/releases/releases.ts';
import { root, sourcesOf } from '../test/releases/sources.ts';
import { namesOf } from '../test/releases/surface/names.ts';
import { writeSurface } from '../test/releases/surface/records.ts';
import { typesOf } from '../test/releases/surface/types.ts';

const [given] = process.argv.slice(2);
if (given === undefined) {
  console.error('Name the released commit: npm run record-release -- COMMIT');
  process.exit(2);
}
const commit = execFileSync('git', ['rev-parse', '--verify', `${given}^{commit}`], {
  cwd: root,
  encoding: 'utf8',
}).slice(0, 8);

using sources = sourcesOf(commit, 'src', 'package.json', 'tsconfig.json');
const surface = { types: typesOf(sources.folder), names: await namesOf(sources.folder) };
writeSurface(surface);

const list = join(root, 'test/releases/releases.ts');
const all = [...new Set<string>([...releases, commit])].map((release) => `'${release}'`).join(', ');
writeFileSync(list, readFileSync(list, 'utf8').replace(/(?<=const releases = \[)[^\]]*/, all));
console.log(`Recorded ${commit}: ${surface.types.size} lines of types and ${surface.names.length} names.`);
