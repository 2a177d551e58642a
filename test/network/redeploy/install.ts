/** Installs Quorate into a folder outside the checkout, as its users do. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { type Release, releasedPackage } from '../../releases/releases.ts';

export interface Installation {
  readonly name: string;
  /** A `PATH` that has its `quorate`, and nothing of the checkout but Node.js. */
  readonly path: string;
  /** The text of its `deploy/quorate.service`. */
  readonly unit: string;
}

const root = join(import.meta.dirname, '../../..');
const unitFile = 'deploy/quorate.service';
const systemPath = [dirname(process.execPath), '/usr/sbin', '/usr/bin', '/sbin', '/bin'].join(delimiter);

async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const PATH = `${dirname(process.execPath)}${delimiter}${process.env['PATH'] ?? ''}`;
  const { stdout } = await promisify(execFile)(command, args, { cwd, env: { ...process.env, PATH } });
  return stdout.trim();
}

/** Installs what `source` returns, unless an earlier run has. Returns the `PATH`. */
async function install(folder: string, source: () => Promise<string>): Promise<string> {
  const bin = join(folder, 'node_modules/.bin');
  if (!existsSync(join(bin, 'quorate'))) {
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, 'package.json'), '{ "private": true }\n');
    await run(folder, 'npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', await source());
  }
  if (!existsSync(join(bin, 'quorate'))) throw new Error(`npm has installed no command 'quorate' in ${folder}.`);
  return `${bin}${delimiter}${systemPath}`;
}

/** Installs a released commit from its tarball. */
export async function installRelease(commit: Release, into: string): Promise<Installation> {
  const folder = join(into, commit);
  const path = await install(folder, async () => {
    const built = await releasedPackage(commit);
    return `./${await run(built, 'npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', folder)}`;
  });
  return { name: commit, path, unit: await run(root, 'git', 'show', `${commit}:${unitFile}`) };
}

/** Installs the last commit of this checkout from its git URL. */
export async function installHead(into: string): Promise<Installation> {
  const commit = await run(root, 'git', 'rev-parse', 'HEAD');
  const folder = join(into, commit.slice(0, 8));
  const path = await install(folder, async () => `git+${pathToFileURL(root).href}#${commit}`);
  const unit = await readFile(join(folder, 'node_modules/quorate', unitFile), 'utf8');
  return { name: commit.slice(0, 8), path, unit };
}
