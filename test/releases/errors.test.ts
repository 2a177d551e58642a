/** Errors and budgets between a node of the released commit and one of this. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { limitedForMs } from '../../src/base/errors.ts';
import type * as quorate from '../../src/index.ts';
import { addressOf, meet, node, quiet } from '../mesh/mesh-nodes.ts';
import { releasedPackage } from './releases.ts';

let released: typeof quorate;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  released = await import(/* @vite-ignore */ entry.href);
}, 900_000);

async function bothVersions() {
  const old = await released.createMesh({ mode: 'cluster', logger: quiet });
  onTestFinished(() => old.stop());
  const present = await node({ bootstrap: [addressOf(old)] });
  await meet(old, present);
  return { old, present };
}

it('each version understands the errors of the other', async () => {
  const { old, present } = await bothVersions();
  const fields = { code: 'E_FETCH', body: 'b'.repeat(100_000) };
  const fail = () => Promise.reject(Object.assign(new TypeError('fetch failed', { cause: new Error('why') }), fields));
  await present.registry.register('new', fail);
  await present.registry.register('streams', async function* () {
    yield await fail();
  });
  await old.registry.register('old', fail);
  await old.registry.register('inner', () =>
    Promise.reject(new released.QuorateError('RATE_LIMITED', 'spent', { retryAfterMs: 70 })),
  );
  await old.registry.register('outer', () => old.call('inner', 0));
  await expect.poll(() => old.registry.lookup('streams') && present.registry.lookup('outer')).toBeDefined();

  const data = { name: 'TypeError', message: 'fetch failed', code: 'E_FETCH' };
  await expect(old.call('new', 0)).rejects.toMatchObject({ code: 'HANDLER_FAILED', data });
  await expect(Array.fromAsync(old.stream('streams', 0))).rejects.toMatchObject({ code: 'HANDLER_FAILED', data });
  await expect(present.call('old', 0)).rejects.toMatchObject({ code: 'HANDLER_FAILED', data, cause: data });
  expect(await present.call('outer', 0).catch(limitedForMs)).toBe(70);
});

it('a time zone that the release cannot have is a conflict', async () => {
  const { old, present } = await bothVersions();
  old.infrastructure.rateLimiter({ id: 'l', total: 5 });
  const limiter = present.infrastructure.rateLimiter({ id: 'l', total: 5, timeZone: 'Asia/Tokyo' });
  await expect.poll(() => limiter.status().conflict).toContain('timeZone is Asia/Tokyo here and not given there');
});
