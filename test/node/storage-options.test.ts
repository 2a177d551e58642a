import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, vi } from 'vitest';
import { storageProblems as inPage } from '../../src/browser/node/storage-options.ts';
import { defaultLogger } from '../../src/node/default-logger.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';

const env = { QUORATE_ARCHIVE: 's3://bucket/set', QUORATE_STATE_DIR: 'state' };
const archiveOf = (options: object) => resolveOptions({ mode: 'cluster', ...options }, env).archive;
const defaults = { keepMs: 604_800_000, coldAfterMs: 3_600_000 };

it.each([
  [undefined, { url: 's3://bucket/set' }],
  ['s3://bucket', { url: 's3://bucket' }],
  ['state-2', { url: resolve('state-2') }],
  [pathToFileURL('a b').href, { url: resolve('a b') }],
  [{ keepMs: 60_000 }, { url: 's3://bucket/set', keepMs: 60_000 }],
])('resolves the archive %j', (archive, expected) => {
  expect(archiveOf({ archive })).toEqual({ ...defaults, ...expected });
});

it.each([
  [{ archive: 'https://hush@example.com/bucket' }, 'AWS_ENDPOINT_URL'],
  [{ archive: 's3://id:hush/more@bucket/prod' }, 'must not contain credentials'],
  [{ archive: 's3://bucket/prod?token=hush' }, 'must be like s3://BUCKET/PREFIX'],
  [{ archive: 's3:/bucket' }, 'must be like s3://BUCKET/PREFIX'],
  [{ archive: '' }, 'archive: must be s3://'],
  [{ archive: true }, 'archive: must be s3://'],
  [{ archive: 'node/..archive', dataDir: 'node' }, 'outside the data directory'],
  [{ archive: 'state/default' }, 'outside the data directory'],
  [{ archive: { keepMs: 30 } }, 'archive.keepMs: must be at least a minute'],
  [{ archive: { keep: 60_000 } }, 'archive.keep: is not an option'],
  [{ archive: 'folder', mode: 'local' }, "archive: has no effect in mode 'local'"],
  [{ encryptionKey: ['hush', 7] }, 'encryptionKey: must be a key'],
  [{ encryptionKey: 'hush', mode: 'local' }, "add mode: 'cluster'"],
])('refuses %j, and quotes no secret', (options, text) => {
  expect(() => archiveOf(options)).toThrow(text);
  expect(() => archiveOf(options)).not.toThrow('hush');
});

it('warns that one process ignores the variable, unless the archive is turned off', () => {
  const logger = { ...defaultLogger, warn: vi.fn() };
  for (const mode of ['local', 'cluster']) expect(archiveOf({ mode, logger, archive: false })).toBeUndefined();
  expect(archiveOf({ mode: 'local', logger })).toBeUndefined();
  expect(logger.warn.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining('Nothing is archived')]);
});

it('a page refuses both options', () => {
  expect(Object.keys(inPage({ archive: 's3://bucket', encryptionKey: 'hush' }))).toEqual(['archive', 'encryptionKey']);
});

it("gives a home the mesh's archive, or one of its own", () => {
  const urlsOf = (options: object, variables = {}) => {
    const { archive, homeArchive } = resolveOptions({ mode: 'cluster', ...options }, variables);
    return [archive?.url, homeArchive?.url];
  };
  const own = { archive: { homeUrl: 's3://europe' } };
  expect(urlsOf({ home: 'eu' }, env)).toEqual(['s3://bucket/set', 's3://bucket/set']);
  expect(urlsOf({ home: 'eu', ...own }, env)).toEqual(['s3://bucket/set', 's3://europe']);
  expect(urlsOf({ mode: 'hybrid', ...own })).toEqual([undefined, 's3://europe']);
  expect(() => urlsOf(own)).toThrow('needs the option home');
  expect(() => urlsOf({ home: 'eu', archive: { takeOver: true } }, env)).toThrow('the home would be lost');
});
