import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { asError, messageOf, stackOf } from '../../src/base/errors.ts';

it('treats an error of another realm, as in Jest, like any other', () => {
  const foreign = runInNewContext("Object.assign(new Error('The disk is full.'), { code: 'ENOSPC' })");
  expect(asError(foreign)).toBe(foreign);
  expect(messageOf(foreign)).toBe('The disk is full.');
  expect(stackOf(foreign)).toBe(foreign.stack);
});
