/** `quorate help NO_QUORUM`: prints the section of docs/errors.md for an error code. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The location of the document relative to the sources, and relative to the built package. */
const places = ['../../docs/errors.md', '../docs/errors.md'].map((path) => join(import.meta.dirname, path));

/** Returns the help text, or undefined if `word` is not an error code, in upper or lower case. */
export function errorHelp(word: string): string | undefined {
  const code = word.toUpperCase().replaceAll('-', '_');
  const file = places.find((path) => existsSync(path));
  if (file === undefined || !/^[A-Z]+(_[A-Z]+)*$/.test(code)) return undefined;
  const [, text] = new RegExp(`^### ${code}\\n([^]*?)\\n(?=#|$(?![^]))`, 'm').exec(readFileSync(file, 'utf8')) ?? [];
  return text === undefined ? undefined : `${code}\n\n${plain(text).trim()}\n`;
}

const plain = (markdown: string): string =>
  markdown
    .replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')
    .replaceAll('**', '')
    .replace(/^\| ---.*\n/gm, '');
