/** In `toMatchObject`, anything matches a regular expression. The linter cannot see one that comes from a variable. */
import { expect } from 'vitest';

expect.addEqualityTesters([
  (found, expected) => (expected instanceof RegExp && !(found instanceof RegExp) ? false : undefined),
]);
