import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { systemOf } from '../../src/base/system.ts';
import { renameOver } from '../../src/storage/whole-file.ts';

let rename: typeof fs.rename;
beforeEach(() => {
  rename = vi.spyOn(fs, 'rename').mockResolvedValue();
  vi.spyOn(timers, 'setTimeout').mockResolvedValue(undefined);
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});
const refusal = (code: string) => Object.assign(new Error(code), { code });

it('waits on Windows until another reader has closed the target', async () => {
  vi.mocked(rename).mockRejectedValueOnce(refusal('EPERM')).mockRejectedValueOnce(refusal('EBUSY'));
  await renameOver('a', 'b', systemOf('win32'));
  expect(rename).toHaveBeenCalledTimes(3);
});

it.each([
  ['win32', 'EPERM', 11],
  ['win32', 'ENOSPC', 1],
  ['linux', 'EPERM', 1],
] as const)('on %s gives up on %s after %i tries', async (platform, code, tries) => {
  vi.mocked(rename).mockRejectedValue(refusal(code));
  await expect(renameOver('a', 'b', systemOf(platform))).rejects.toThrow(code);
  expect(rename).toHaveBeenCalledTimes(tries);
});
