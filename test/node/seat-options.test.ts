import { expect, it } from 'vitest';
import type { MeshOptions } from '../../src/index.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';

it.each<MeshOptions>([
  { mode: 'hybrid', coordination: { keepAtLeast: 3 } },
  { mode: 'hybrid', coordination: { keepAtLeast: 5, promoteUpTo: 5 } },
  { mode: 'hybrid', coordination: { keepAtLeast: 1, promoteUpTo: 0 } },
  { mode: 'cluster', coordination: { keepAtLeast: 4 } },
  { mode: 'cluster', home: 'eu', coordination: { keepAtLeast: 3, promoteUpTo: 1 } },
])('accepts %j', (options) => {
  expect(resolveOptions(options).coordination).toMatchObject(options.coordination ?? {});
});

it.each<[MeshOptions, string]>([
  [{ coordination: { keepAtLeast: 3 } }, 'several nodes'],
  [{ mode: 'hybrid', coordination: { keepAtLeast: 0 } }, '1'],
  [{ mode: 'hybrid', coordination: { keepAtLeast: 2 } }, 'both have to run'],
  [{ mode: 'hybrid', coordination: { keepAtLeast: 4 } }, 'more than the 3'],
  [{ mode: 'hybrid', coordination: { keepAtLeast: 3, zoneValidators: ['self'] } }, 'more than the 1'],
  [{ mode: 'cluster', coordination: { keepAtLeast: 3, promoteUpTo: 1 } }, 'more than the 1'],
  [{ mode: 'cluster', coordination: { keepAtLeast: 3, validators: ['self'] } }, 'more than the 1'],
])('refuses %j', (options, why) => {
  const fields = { 'coordination.keepAtLeast': expect.stringContaining(why) };
  expect(() => resolveOptions(options)).toThrow(expect.objectContaining({ code: 'INVALID_OPTIONS', data: { fields } }));
});
