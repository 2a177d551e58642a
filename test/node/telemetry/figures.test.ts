/** docs/telemetry.md has every figure, with its kind, unit and meaning. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { figures } from '../../../src/node/telemetry/figures.ts';

const text = readFileSync(join(import.meta.dirname, '../../../docs/telemetry.md'), 'utf8');

test('the table of the documentation is that of the code', () => {
  const documented = text.match(/^\| `[\w.]+` \| (histogram|counter|gauge) \| .*$/gm);
  const rows = figures.map((one) => `| \`${one.name}\` | ${one.kind} | \`${one.unit}\` | ${one.description} |`);
  expect(documented).toEqual(rows);
});

test('names are those of OpenTelemetry, or begin with quorate, and there is one of each', () => {
  const names = figures.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const name of names) expect(name).toMatch(/^(rpc|messaging|quorate)(\.[a-z_]+)+$/);
});
