import { describe, expect, it } from 'vitest';
import { withFlags } from '../../src/cli/command.ts';
import { reportError } from '../../src/cli/output.ts';
import { ago, milliseconds, plural, table } from '../../src/control/text.ts';
import { asError, asWireError } from '../../src/control/wire.ts';
import { QuorateError } from '../../src/index.ts';
import { handlerFailed } from '../../src/protocols/messaging/outcome.ts';

describe('what commands print', () => {
  it('aligns columns, also under colours', () => {
    const rows = [
      ['\x1b[31ma\x1b[39m', 'x'],
      ['long', 'y'],
    ];
    expect(table(['N', 'V'], rows).split('\n').slice(1)).toEqual(['\x1b[31ma\x1b[39m     x', 'long  y', '']);
  });

  it('says times and numbers as people do', () => {
    expect([ago(0, 5_000), ago(0, 600_000), ago(0, 7_200_000 * 2), ago(9_000, 0)]).toEqual([
      '5 s',
      '10 min',
      '4 h',
      '0 s',
    ]);
    expect([milliseconds(undefined), milliseconds(0.25), milliseconds(41.6)]).toEqual(['–', '0.3 ms', '42 ms']);
    expect([plural(1, 'batch'), plural(2, 'batch'), plural(1_200, 'word')]).toEqual([
      '1 batch',
      '2 batches',
      '1,200 words',
    ]);
  });

  it('reports errors in the form asked for', () => {
    let err = '';
    const write = (text: string): void => {
      err += text;
    };
    const terminal = { out: () => undefined, err: write, isTty: false, columns: 80 };
    const error = new QuorateError('NO_MATCH', 'Nobody can.', { asked: 'x' });
    expect(reportError(terminal, true, error)).toBe(4);
    expect(JSON.parse(err)).toEqual({ error: { code: 'NO_MATCH', message: 'Nobody can.', data: { asked: 'x' } } });
    err = '';
    expect(reportError(terminal, false, new Error('broken'))).toBe(1);
    expect(err).toContain('✗ broken');

    const expired = Object.assign(new Error('certificate has expired\x1b[2J'), { code: 'CERT_HAS_EXPIRED' });
    const failed = asError(asWireError(handlerFailed('a', '', new TypeError('fetch failed', { cause: expired }))));
    err = '';
    reportError(terminal, false, withFlags(failed, { options: [] }));
    expect(err.split('\n')[1]).toBe('  caused by Error: certificate has expired\\u{1b}[2J (CERT_HAS_EXPIRED)');
    err = '';
    reportError(terminal, true, withFlags(failed, { options: [] }));
    expect(JSON.parse(err).error.cause).toMatchObject({ name: 'TypeError', cause: { code: 'CERT_HAS_EXPIRED' } });
  });
});
