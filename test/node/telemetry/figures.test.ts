import { expect, test } from 'vitest';
import { figures } from '../../../src/node/telemetry/figures.ts';

test('names are those of OpenTelemetry, or begin with quorate, and there is one of each', () => {
  const names = figures.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const name of names) expect(name).toMatch(/^(rpc|messaging|quorate)(\.[a-z_]+)+$/);
});
