/**
 * `npm run check:upgrade -- OLD NEW`: installs OLD, and kills a node of it that has used everything which is stored. Then
 * it installs NEW and checks that it continues with that data. A version is anything that `npm install` accepts, such as
 * a git URL or the path of a tarball. OLD must be 40d65591 or later.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { temporaryFolder } from '../test/releases/folders.ts';
import { type Setup, withHoldings } from '../test/releases/stored.ts';

const [old, next, ...more] = process.argv.slice(2).map((given) => (existsSync(given) ? resolve(given) : given));
if (old === undefined || next === undefined || more.length > 0) {
  console.error('Name two versions: npm run check:upgrade -- quorate-1.0.0.tgz quorate-1.1.0.tgz');
  process.exit(2);
}

using project = temporaryFolder();
const { folder } = project;
writeFileSync(join(folder, 'package.json'), '{}');

function install(version: string): Setup {
  execFileSync('npm', ['install', '--no-audit', '--no-fund', version], { cwd: folder, stdio: 'inherit' });
  return { folder, from: join(folder, 'node_modules/quorate') };
}

const written = await withHoldings.write(install(old));
await withHoldings.read(install(next), written);
console.log('The new version has the identity, the agreed state, the agents and the runs of the old one.');
