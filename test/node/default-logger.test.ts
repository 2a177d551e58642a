import { expect, it, vi } from 'vitest';
import { defaultLogger } from '../../src/node/default-logger.ts';

it('escapes what could steer a terminal, and keeps the fields valid JSON', () => {
  using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const id = 'a\u009b2J\u202e\u{e0001}\u2028é';
  defaultLogger.warn(id, { id });
  const line = String(write.mock.lastCall?.[0]);
  expect(line).toMatch(/^[ -~é]*\n$/);
  expect(JSON.parse(line.slice(line.indexOf('{"')))).toEqual({ id });
});
