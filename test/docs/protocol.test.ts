/** The pages of the wire protocol say what the code does: their examples are its bytes, their limits its numbers. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { examples } from './protocol-examples.ts';
import { limitSources } from './protocol-limits.ts';

const root = join(import.meta.dirname, '../..');
const readAll = (patterns: string[]) =>
  globSync(patterns, { cwd: root }).map((file) => ({ file, text: readFileSync(join(root, file), 'utf8') }));
const pages = readAll(['PROTOCOL.md', 'docs/protocol/*.md']);
const sources = readAll(['src/**/*.ts']);

const blocks = pages.flatMap(({ text }) =>
  [...text.matchAll(/^```hex (\S+)\n([\s\S]*?)\n?```$/gm)].map(([, name = '', body = '']) => ({ name, body })),
);

/** Every row of the page's tables of limits. A value that is no number becomes NaN, and fails. */
function limitsOfPage(text: string) {
  const tables = [...text.matchAll(/^\| what \| value \| unit \|\n.*\n((?:\|.*\n)+)/gm)];
  return tables
    .flatMap(([, rows = '']) => rows.trim().split('\n'))
    .map((row) => {
      const [, what = '', value = ''] = row.split('|').map((cell) => cell.trim());
      return { what, value: Number(value.replaceAll(',', '')) };
    });
}

/** What the name is set to in the source: a number, a product of numbers, or one shifted left. */
function numberInSource(source: string, name: string): number[] {
  const number = '(?:0x)?[\\da-f][\\da-f_]*(?:\\.\\d+)?';
  const found = source.matchAll(
    new RegExp(`\\b${name}\\s*(?:[:=]|\\?\\?)\\s*(${number}(?:\\s*(?:\\*|<<)\\s*${number})*)(?=[,;}\\s])`, 'g'),
  );
  return [...found].map(([, expression = '']) => {
    const [first = '', ...rest] = expression.split(/(\*|<<)/).map((part) => part.trim().replaceAll('_', ''));
    let result = Number(first);
    for (let at = 0; at < rest.length; at += 2) {
      const operand = Number(rest[at + 1]);
      result *= rest[at] === '*' ? operand : 2 ** operand;
    }
    return result;
  });
}

/** The source files that set the name to a number, and that export `beside` if it is given. */
function sourcesOf(name: string, beside: string | undefined, isOfFormat5: boolean) {
  const exported = new RegExp(`^export [a-z ]+ ${beside}\\b`, 'm');
  return sources.filter(
    ({ file, text }) =>
      file.includes('format-5') === isOfFormat5 &&
      text.includes(name) &&
      (beside === undefined || exported.test(text)) &&
      numberInSource(text, name).length > 0,
  );
}

describe('the pages of the wire protocol', () => {
  test('have every example, and no other', () => {
    expect(blocks.map(({ name }) => name).sort()).toEqual(Object.keys(examples).sort());
  });

  test.each(Object.entries(examples))('the example "%s" is what the code produces', (name, make) => {
    expect(blocks.find((block) => block.name === name)?.body).toBe(make());
  });

  const limits = pages.flatMap(({ file, text }) =>
    limitsOfPage(text).map((limit, at) => {
      const [, name = '', beside] = limitSources[file]?.[at] ?? [];
      return { ...limit, page: file, name, beside };
    }),
  );

  test('have a row for every limit, and each of them is read', () => {
    for (const page of new Set([...pages.map(({ file }) => file), ...Object.keys(limitSources)])) {
      const rows = limits.filter((limit) => limit.page === page).map(({ what }) => what);
      expect(rows, page).toEqual((limitSources[page] ?? []).map(([what]) => what));
    }
    expect(limits.length).toBeGreaterThan(90);
  });

  test.each(limits)('$page, $what: $value, from $name', ({ what, name, value, beside }) => {
    const found = sourcesOf(name, beside, what.endsWith('in format 5'));
    const files = found.map(({ file }) => file);
    expect(files, `protocol-limits.ts must lead to one file that sets ${name}`).toHaveLength(1);
    const values = new Set(found.flatMap(({ text }) => numberInSource(text, name)));
    expect([...values]).toEqual([value]);
  });
});
