import { readFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { attempt, ignoring, isSystemError, whenSettled } from '../../src/base/catching.ts';
import { stopped } from '../../src/base/errors.ts';
import { delay, realClock } from '../../src/base/runtime/clock.ts';

const bug = new TypeError('a bug');
const missing = (): Promise<unknown> => readFile(`${import.meta.filename}.missing`);

describe('catching', () => {
  it('ignores the codes, classes and tests that it is given', async () => {
    expect(await Promise.reject(stopped()).catch(ignoring('NO_QUORUM', 'STOPPED'))).toBeUndefined();
    expect(await missing().catch(ignoring('ENOENT'))).toBeUndefined();
    expect(await missing().catch(ignoring(isSystemError))).toBeUndefined();
    expect(attempt(() => JSON.parse('{'), SyntaxError)).toBeUndefined();
    expect(attempt(() => JSON.parse('1'), SyntaxError)).toBe(1);
  });

  it.each([bug, stopped(), undefined, 'ENOENT'])('rethrows %s, which it does not expect', async (thrown) => {
    const handled = Promise.reject(thrown).catch(ignoring('ENOENT', 'NO_QUORUM', SyntaxError, isSystemError));
    await expect(handled).rejects.toBe(thrown);
    expect(() => attempt(() => JSON.parse('{'), TypeError)).toThrow(SyntaxError);
  });

  it('waits for a promise whose rejection somebody else receives', async () => {
    const failing = Promise.reject(bug);
    expect(await whenSettled(failing)).toBeUndefined();
    await expect(failing).rejects.toBe(bug);
  });

  it('ends a delay at its signal, but does not hide a clock that fails', async () => {
    const stop = new AbortController();
    const waiting = delay(realClock, 3_600_000, stop.signal);
    stop.abort();
    expect(await waiting).toBeUndefined();
    const after = (): never => {
      throw bug;
    };
    await expect(delay({ after }, 1, undefined)).rejects.toBe(bug);
  });
});
