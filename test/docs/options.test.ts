/** docs/options.md has every option of `createMesh`, with the default that is in force. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { resolveOptions } from '../../src/node/resolve-options.ts';

const text = readFileSync(join(import.meta.dirname, '../../docs/options.md'), 'utf8');
const documented = new Map(
  [...text.matchAll(/^\| `([\w.]+)` \| (.*?) \| /gm)].map(([, name = '', byDefault = '']) => [name, byDefault]),
);
const groups = ['calls', 'membership', 'registry', 'coordination'];
const inForce = Object.entries(resolveOptions({ mode: 'cluster' })).flatMap(([name, value]): [string, unknown][] =>
  groups.includes(name)
    ? Object.entries(value as object).map(([key, part]) => [`${name}.${key}`, part])
    : [[name, value]],
);

test('every option is documented, and no other', () => {
  expect([...documented.keys()].sort()).toEqual(inForce.map(([name]) => name).sort());
});

test('a documented value is the default', () => {
  const quoted = inForce.flatMap(([name, value]) => {
    const [, code] = /^`([^`]+)`$/.exec(documented.get(name) ?? '') ?? [];
    return code === undefined || name === 'mode' || value === undefined ? [] : [[name, code, value] as const];
  });
  expect(quoted.length).toBeGreaterThan(15);
  for (const [name, code, value] of quoted) {
    expect([name, JSON.parse(code.replaceAll("'", '"'))]).toEqual([name, value]);
  }
});
