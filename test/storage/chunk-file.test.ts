import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openChunkFile } from '../../src/storage/chunk-file.ts';
import { MemoryChunkStore } from '../../src/storage/chunk-store.ts';
import { followsContract } from './chunk-contract.ts';

let dir: string;
let file: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-chunks-'));
  file = join(dir, 'validator', 'chunks.db');
});
afterEach(() => rm(dir, { recursive: true, force: true }));

describe('the contract of chunk stores', () => {
  it('holds in memory', async () => {
    const store = new MemoryChunkStore();
    expect(await followsContract(async () => store, 1, 400)).toBeGreaterThan(0);
  });

  it('holds in a file', async () => {
    expect(await followsContract(() => openChunkFile(file), 1, 400)).toBeGreaterThan(0);
  });
});
