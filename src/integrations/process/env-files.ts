/** Reads the `.env` files of a project. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { decodeText } from '../../base/encoding/text.ts';

/** The first file that has a variable wins. */
const names = ['.env.local', '.env'];

export interface EnvFile {
  readonly path: string;
  readonly text: string;
  readonly variables: NodeJS.Dict<string>;
}

/** Sets the variables that the environment lacks, from the files of the current folder. Throws `INVALID_ARGUMENT`. */
export function loadEnvFiles(): EnvFile[] {
  // Some Python projects call their virtual environment `.env`.
  const paths = names.map((name) => resolve(name)).filter((path) => existsSync(path) && !statSync(path).isDirectory());
  const files = paths.map(readEnvFile);
  for (const { variables } of files) {
    for (const [name, value] of Object.entries(variables)) process.env[name] ??= value;
  }
  return files;
}

function readEnvFile(path: string): EnvFile {
  // `parseEnv` joins lines that end with CR, and keeps the marks of files that were concatenated in their first names.
  const text = decodeText(readFileSync(path), path)
    .replaceAll('\r', '\n')
    .replace(/^\ufeff+/gm, '');
  return { path, text, variables: parseEnv(text) };
}
