import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { isQuorateError } from '../../src/base/errors.ts';
import { controlDirectory, controlSockets, prepareControlDirectory, socketPath } from '../../src/control/directory.ts';

/** The user id that owns nothing. */
const nobody = 65_534;
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-control-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

describe('the directory of control sockets', () => {
  it('is the one set, else one below the runtime directory, else one of this user', () => {
    expect(controlDirectory({ QUORATE_RUNTIME_DIR: '/a', XDG_RUNTIME_DIR: '/b' })).toBe('/a');
    expect(controlDirectory({ XDG_RUNTIME_DIR: folder })).toBe(join(folder, 'quorate'));
    // It is deleted when the user logs out.
    for (const env of [{}, { XDG_RUNTIME_DIR: join(folder, 'gone') }]) {
      expect(controlDirectory(env, folder)).toMatch(/quorate-\d+$/);
    }
    // A coding agent has not passed the variable on.
    const usual = join(folder, String(process.getuid?.()));
    mkdirSync(usual);
    expect(controlDirectory({}, folder)).toBe(join(usual, 'quorate'));
  });

  it('is made for its owner alone, and closed to others where it was open', () => {
    const made = join(folder, 'made');
    prepareControlDirectory(made);
    expect(statSync(made).mode & 0o777).toBe(0o700);
    const open = join(folder, 'open');
    mkdirSync(open);
    chmodSync(open, 0o777);
    prepareControlDirectory(open);
    expect(statSync(open).mode & 0o777).toBe(0o700);
  });

  it('is not a link or a file that somebody laid there', () => {
    const unavailable = expect.toSatisfy((error) => isQuorateError(error, 'CONTROL_UNAVAILABLE'));
    symlinkSync(folder, join(folder, 'link'));
    writeFileSync(join(folder, 'file'), '');
    expect(() => prepareControlDirectory(join(folder, 'link'))).toThrow(unavailable);
    expect(() => prepareControlDirectory(join(folder, 'file'))).toThrow(unavailable);
  });

  it('holds sockets of its owner alone', () => {
    const own = socketPath(folder, 7, '12D3KooWabcdefgh');
    const planted = socketPath(folder, 8, '12D3KooWabcdefgh');
    for (const path of [own, planted, join(folder, 'other')]) writeFileSync(path, '');
    if (process.getuid?.() === 0) chownSync(planted, nobody, nobody);
    else rmSync(planted);
    expect(controlSockets(folder)).toEqual([own]);
    expect(controlSockets(join(folder, 'none'))).toEqual([]);
  });

  it.runIf(process.getuid?.() === 0)('is trusted by neither end when another user made it', () => {
    chownSync(folder, nobody, nobody);
    const message = expect.objectContaining({ message: expect.stringContaining(`another user (id ${nobody})`) });
    expect(() => prepareControlDirectory(folder)).toThrow(message);
    expect(() => controlSockets(folder)).toThrow(message);
  });
});
