import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { type CallContext, createMesh } from '../../src/index.ts';

it('a cancelled stream whose handler then ends frees its slot only once', async () => {
  await using mesh = await createMesh();
  const waiting = Promise.withResolvers<void>();
  await mesh.registry.register('tap', async function* (_: unknown, { signal }: CallContext) {
    yield 'drop';
    waiting.resolve();
    await once(signal, 'abort');
  });
  const cancelling = new AbortController();
  const reading = Array.fromAsync(mesh.stream('tap', null, { signal: cancelling.signal }));
  await waiting.promise;
  cancelling.abort();
  await expect(reading).rejects.toThrow();
  await setImmediate();
  expect(mesh.status().calls.mailboxes.filter(({ running }) => running !== 0)).toEqual([]);
});
