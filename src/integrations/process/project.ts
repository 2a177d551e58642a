/** The settings of a project: how its processes join their mesh. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { problemWithPath } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { hostingPlatformOf, leastStopSeconds } from '../../base/hosting.ts';
import { readNetworkKey } from '../../control/shell/network-key.ts';
import type { MeshOptions } from '../../index.ts';
import { type EnvFile, loadEnvFiles } from './env-files.ts';

const settingNames = ['MESH', 'LISTEN', 'ANNOUNCE', 'BOOTSTRAP', 'DATA_DIR', 'TAKE_OVER', 'STOP_SECONDS'] as const;
type Setting = (typeof settingNames)[number];

/** A line that means to set one of them or a variable of Quorate, in the syntax of any shell or of YAML. */
const assignment = new RegExp(
  String.raw`^[\s$]*(?:set\s+|setx\s+|env:|-\s+)?"?(${settingNames.join('|')}|QUORATE_\w+)"?[\s:=]`,
);

const read = (name: Setting): string => process.env[name]?.trim() ?? '';
const listIn = (name: Setting): string[] => read(name).match(/[^\s,]+/g) ?? [];

function wrong(name: string, problem: string): QuorateError {
  return new QuorateError('INVALID_OPTIONS', `The setting ${name} ${problem}.`, { fields: { [name]: problem } });
}

/**
 * Returns the options for `runMesh` or `createMesh` that a project's settings describe. `name` is the name of the mesh,
 * unless `MESH` gives another.
 *
 * It first sets the variables that the environment lacks from `.env.local` and `.env` in the current folder, so call it
 * before you read your own. The files must be UTF-8. Throws `INVALID_OPTIONS`, `INVALID_ARGUMENT` or `KEY_INVALID`
 * for a setting or a file that it cannot use.
 *
 * @remarks
 * | variable | option |
 * | --- | --- |
 * | `MESH`, `DATA_DIR` | `mesh`, `dataDir` |
 * | `LISTEN`, `ANNOUNCE`, `BOOTSTRAP` | the lists of those names, with spaces or commas |
 * | `QUORATE_NETWORK_KEY` | `networkKey` |
 * | `QUORATE_RELEASE` | `release`, by default `dev` |
 * | `TAKE_OVER` | `archive.takeOver`, for the archive in `QUORATE_ARCHIVE` |
 * | `STOP_SECONDS` | `stopWithinMs`. The default is 10 on Cloud Run, and 30 on Fly.io, Railway, Render and ECS |
 *
 * @example
 * await runMesh(projectSettings('my-app'), (mesh) => void mesh.agents.host(judge));
 */
export function projectSettings(name: string): MeshOptions {
  loadProjectFiles();
  const networkKey = readNetworkKey(undefined);
  const listen = listIn('LISTEN');
  const dataDir = read('DATA_DIR');
  const problem = problemWithPath(dataDir);
  if (problem !== undefined) throw wrong('DATA_DIR', problem);
  const stopWithinMs = stopMs();
  return {
    mode: 'cluster',
    mesh: read('MESH') || name,
    release: process.env['QUORATE_RELEASE'] || 'dev',
    bootstrap: listIn('BOOTSTRAP'),
    announce: listIn('ANNOUNCE'),
    ...(listen.length > 0 && { listen }),
    ...(dataDir !== '' && { dataDir }),
    ...(takesOver() && { archive: { takeOver: true } }),
    ...(networkKey !== undefined && { networkKey }),
    ...(stopWithinMs !== undefined && { stopWithinMs }),
  };
}

/** Like `loadEnvFiles`, but refuses to pass over a setting, since the process might then start another mesh. */
export function loadProjectFiles(): EnvFile[] {
  const files = loadEnvFiles();
  if (files.length === 0 && existsSync('.env.txt')) {
    const message = `${resolve('.env.txt')} is not read. An editor may have added '.txt': rename the file to .env.`;
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  for (const { path, text, variables } of files) {
    for (const [index, line] of text.split('\n').entries()) {
      const name = assignment.exec(line)?.[1];
      if (name === undefined || Object.hasOwn(variables, name)) continue;
      const message = `Line ${index + 1} of ${path} does not set ${name}. Write it as ${name}=value, and check the line before it.`;
      throw new QuorateError('INVALID_ARGUMENT', message, { path, line: index + 1 });
    }
  }
  return files;
}

function takesOver(): boolean {
  const given = read('TAKE_OVER');
  if (/^(|0|false|no|off)$/i.test(given)) return false;
  if (!/^(1|true|yes|on)$/i.test(given)) throw wrong('TAKE_OVER', `must be true or false, but is '${given}'`);
  if (!process.env['QUORATE_ARCHIVE']) throw wrong('TAKE_OVER', 'needs QUORATE_ARCHIVE, such as s3://backups/my-app');
  return true;
}

function stopMs(): number | undefined {
  const given = read('STOP_SECONDS');
  const seconds = given === '' ? hostingPlatformOf(process.env)?.stopSeconds : Number(given.replace(/s$/, ''));
  if (seconds === undefined || (Number.isInteger(seconds) && seconds >= leastStopSeconds))
    return seconds && 1_000 * seconds;
  throw wrong('STOP_SECONDS', `must be a whole number from 10, but is '${given}'. Allow a stop that long`);
}
