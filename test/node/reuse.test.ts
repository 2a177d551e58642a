import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createMesh } from '../../src/index.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';
import { reused } from '../../src/node/reuse.ts';

const quiet = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() });

it('shares one start, and only among calls that ask for the same node', async () => {
  const [one, two] = await Promise.all([createMesh({ reuse: true }), createMesh({ reuse: true })]);
  await using mesh = one;
  await using plain = await createMesh();
  await using named = await createMesh({ reuse: true, name: 'other' });
  expect([two, plain, named].map((other) => other === mesh)).toEqual([true, false, false]);
});

it('names the options that have changed', async () => {
  const logger = quiet();
  await using mesh = await createMesh({ reuse: true, roles: ['web'] });
  await createMesh({ reuse: true, roles: ['web'], logger });
  expect(logger.warn).not.toHaveBeenCalled();
  expect(await createMesh({ reuse: true, calls: { timeoutMs: 5 }, logger })).toBe(mesh);
  expect(logger.warn).toHaveBeenCalledExactlyOnceWith(expect.any(String), { changed: ['roles', 'calls'] });
});

it('forgets a node that failed to start or is stopping', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-reuse-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const options = { mode: 'cluster', discover: false, dataDir, reuse: true } as const;
  await expect(createMesh({ ...options, signal: AbortSignal.abort(new Error('no')) })).rejects.toThrow('no');
  await using first = await createMesh(options);
  expect(await createMesh({ ...options, dataDir: `${dataDir}/.` })).toBe(first);
  await expect(createMesh({ ...options, reuse: false })).rejects.toMatchObject({
    code: 'DATA_DIR_LOCKED',
    message: expect.stringContaining('reuse: true'),
  });
  void first.stop();
  await using second = await createMesh(options);
  expect([first.status().state, second.status().state]).toEqual(['stopped', 'running']);
});

it('gives the node to a second copy of the module', async () => {
  await using mesh = await createMesh({ reuse: true });
  const copy = await import(new URL('../../src/node/reuse.ts?again', import.meta.url).href);
  expect(copy.reused).not.toBe(reused);
  expect(await copy.reused(resolveOptions({ reuse: true }), createMesh)).toBe(mesh);
});

it('throws errors that a second copy of the module knows', async () => {
  await using mesh = await createMesh({ reuse: true });
  const copy = await import(new URL('../../src/base/errors.ts?again', import.meta.url).href);
  await expect(mesh.documents.open('')).rejects.toBeInstanceOf(copy.QuorateError);
  expect(copy.isQuorateError(new Error('other'))).toBe(false);
});
