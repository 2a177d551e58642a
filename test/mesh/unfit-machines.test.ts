/** What a machine lacks is named at the start, and stops only the nodes that need it. */
import { existsSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { systemOf } from '../../src/base/system.ts';
import type { Mesh } from '../../src/index.ts';
import { beside, directory, node, quiet } from './mesh-nodes.ts';

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const refusal = (text: RegExp) => ({ code: 'DATA_DIR_UNUSABLE', message: expect.stringMatching(text) });
const count = (mesh: Mesh) => mesh.coordination.counter('count').add(1);
const inMemory = { discover: false, coordination: { validators: ['self'], durable: false } } as const;

describe('without a home directory', () => {
  beforeEach(() => {
    for (const name of ['QUORATE_STATE_DIR', systemOf().stateVariable]) vi.stubEnv(name, undefined);
    vi.spyOn(os, 'homedir').mockReturnValue('');
    syncBuiltinESMExports();
  });

  it('a node on its own starts, and is told the remedy', async () => {
    const warn = vi.fn();
    await node({ logger: { ...quiet, warn } });
    expect(warn.mock.calls.join()).toMatch(/no home directory.*QUORATE_STATE_DIR/);
  });

  it('a node with a data directory validates, and one that joins it is warned', async () => {
    const first = await node({ dataDir: await directory() });
    const warn = vi.fn();
    expect(await count(await beside([first], { logger: { ...quiet, warn } }))).toBe(1);
    expect(warn.mock.calls.join()).toContain('no home directory');
  });

  it('a node that wants no directory starts', async () => {
    expect((await node({ discover: false })).status().dataDir).toBeUndefined();
  });
});

it('without hard links, a new directory is refused, and one that was moved there works', async () => {
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  const first = await node();
  await count(first);
  await first.stop();
  vi.spyOn(files, 'link').mockImplementation(async (_, to) => {
    throw Object.assign(new Error('refused'), { code: existsSync(to) ? 'EEXIST' : 'EPERM', syscall: 'link' });
  });
  syncBuiltinESMExports();
  await expect(node({ mesh: 'new' })).rejects.toMatchObject(refusal(/no hard links.*ext4/));
  expect(await count(await node())).toBe(2);
});

it('without permission to sync, only a node that stores nothing starts', async () => {
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  // As Node.js 26 words it.
  const denied = new Error('fsync API is disabled when Permission Model is enabled.');
  const sync = () => Promise.reject(Object.assign(denied, { code: 'ERR_ACCESS_DENIED' }));
  const { open } = files;
  vi.spyOn(files, 'open').mockImplementation(async (...given) => Object.assign(await open(...given), { sync }));
  syncBuiltinESMExports();
  await expect(node()).rejects.toMatchObject(refusal(/forbids syncing.*without --permission/));
  expect(await count(await node(inMemory))).toBe(1);
});
