/** The changelog names each export, member, option, command, flag and route of the last release's user docs that changes. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { changelog } from './differences.ts';
import { lastRelease } from './releases.ts';
import { root, sourcesOf } from './sources.ts';
import { breaks } from './surface/compare.ts';
import { namesOf } from './surface/names.ts';
import { parseTypes, readSurface } from './surface/records.ts';
import { typesOf } from './surface/types.ts';

const today = { types: typesOf(root), names: new Set(await namesOf(root)) };

function releasedDocs(): string {
  using sources = sourcesOf(lastRelease, 'README.md', 'docs/guide', 'docs/operations', 'templates');
  const files = globSync('**/*.{md,ts,tsx,py}', { cwd: sources.folder });
  return files.map((file) => readFileSync(join(sources.folder, file), 'utf8')).join('\n');
}

/** Returns the changes whose last name the docs show, and the changelog lacks. */
function unexplained(changes: readonly string[], docs: string, explained: string): string[] {
  return changes.filter((change) => {
    const [path = ''] = change.split(': ');
    const name = path.match(/[a-z][\w-]*/gi)?.at(-1);
    const word = new RegExp(`\\b${name}\\b`);
    return word.test(docs) && !word.test(explained);
  });
}

test('what the last release has documented is still there, or the changelog names it', () => {
  const { types, names } = readSurface();
  const changes = [...breaks(types, today.types), ...names.filter((name) => !today.names.has(name))];
  expect(unexplained(changes, releasedDocs(), changelog)).toEqual([]);
});

test('a change needs an explanation only if the docs show its name', () => {
  const changes = ['@Options .shown (0): is now required', '@Options .hidden: is missing', 'command up --told <>'];
  expect(unexplained(changes, 'Pass `shown` or `--told`.', '`--told` is gone.')).toEqual(changes.slice(0, 1));
});

test('names of every kind are found', () => {
  expect([...today.names]).toEqual(
    expect.arrayContaining([
      ...['command lock show --timeout <>', 'variable QUORATE_TOKEN', 'route /readyz', 'tool claim_files'],
      ...['exit noMatch: 4', 'metric quorate.command.duration'],
    ]),
  );
});

describe('the comparison', () => {
  const released = [
    'quorate open = function',
    'quorate open (0) = @Options',
    'quorate open () = @Handle',
    'quorate close = function',
    'quorate close (0) = @Handle',
    '@Options = object',
    "@Options .mode = 'a' | 'b' | undefined",
    '@Handle = object',
    '@Handle .read = function',
    '@Handle .read () = number',
    '@Handle .error = Error',
  ];
  const breaksAfter = (...changes: string[]) => {
    const lines = parseTypes([...released, ...changes.filter((line) => line.includes(' = '))]);
    for (const path of changes) lines.delete(path);
    return breaks(parseTypes(released), lines);
  };

  test.each([
    ['quorate open', 'quorate open: is missing'],
    ['@Options .mode', '@Options .mode: is missing'],
    ['@Handle .read', '@Handle .read: is missing'],
    ["@Options .mode = 'a' | undefined", "@Options .mode: lacks 'b'"],
    ["@Options .mode = 'a' | 'b'", '@Options .mode: lacks undefined'],
    ['@Options .name = string', '@Options .name: is now required'],
    ['quorate open (1) = string', 'quorate open (1): is now required'],
    ['@Handle .read () = number | undefined', '@Handle .read (): may now be undefined'],
    ['@Handle .error = object | extends:Date', '@Handle .error: may now be object'],
  ])('reports a change of %s', (change, report) => expect(breaksAfter(change)).toEqual([report]));

  test.each([
    '@Options .mode = string | undefined',
    '@Options .name = string | undefined',
    '@Handle .write = function',
    '@Handle .error = object | extends:Error',
    'quorate more = function',
  ])('allows %s', (change) => expect(breaksAfter(change)).toEqual([]));
});
