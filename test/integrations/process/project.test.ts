/** The settings of a project, from files as people save them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { projectSettings } from '../../../src/http.ts';
import { splitOptions } from '../../../src/integrations/process/settings.ts';
import { directory } from '../../mesh/mesh-nodes.ts';

const key = 'ab'.repeat(32);
const text = '# Schlüssel\r\nMESH=shop\r\nBOOTSTRAP="a:4700, b:4700"\r\n';
const utf16 = (written: string): Buffer => Buffer.from(written, 'utf16le');

beforeEach(async () => {
  const [before, known] = [process.cwd(), new Set(Object.keys(process.env))];
  process.chdir(await directory());
  onTestFinished(() => {
    process.chdir(before);
    vi.unstubAllEnvs();
    for (const name of Object.keys(process.env)) if (!known.has(name)) delete process.env[name];
  });
});

function settingsIn(content: string | Buffer) {
  writeFileSync('.env', content);
  return projectSettings('my-app');
}

it('has defaults, also beside a virtual environment named .env', () => {
  mkdirSync('.env');
  const defaults = { mode: 'cluster', mesh: 'my-app', release: 'dev', bootstrap: [], announce: [] };
  expect(projectSettings('my-app')).toEqual(defaults);
});

it('takes each setting from the environment, then from .env.local, then from .env', () => {
  vi.stubEnv('MESH', 'first');
  writeFileSync('.env.local', 'MESH=second\nDATA_DIR=/second');
  const lines = `MESH=third\nDATA_DIR=/third\nLISTEN=0.0.0.0:4700\nexport ANNOUNCE=a:1\nQUORATE_NETWORK_KEY=${key}
TAKE_OVER=True\nQUORATE_ARCHIVE=s3://backups/shop\nSTOP_SECONDS=12\nQUORATE_RELEASE=v7\nOWN=mine`;
  expect(settingsIn(lines)).toEqual({
    mode: 'cluster',
    mesh: 'first',
    release: 'v7',
    dataDir: '/second',
    listen: ['0.0.0.0:4700'],
    announce: ['a:1'],
    bootstrap: [],
    networkKey: key,
    archive: { takeOver: true },
    stopWithinMs: 12_000,
  });
  expect(process.env['OWN']).toBe('mine');
});

it.each([
  ['UTF-8 with a mark', `\ufeff${text.slice(text.indexOf('MESH'))}`],
  ['UTF-16 with a mark', utf16(`\ufeff${text}`)],
  ['UTF-16 without one', utf16(text)],
  ['big-endian UTF-16', utf16(`\ufeff${text}`).swap16()],
  ['Latin-1, if only a comment needs it', Buffer.from(text, 'latin1')],
  ['carriage returns alone', text.replaceAll('\n', '')],
])('reads %s', (_, content) => {
  expect(settingsIn(content)).toMatchObject({ mesh: 'shop', bootstrap: ['a:4700', 'b:4700'] });
});

it.each([
  [Buffer.from('DATA_DIR=/büro', 'latin1'), /\.env cannot be read at line 1/],
  [Buffer.concat([Buffer.from(text), utf16('TAKE_OVER=true\r\n')]), /partly in UTF-8 and partly in UTF-16/],
  [Buffer.concat([utf16(`\ufeff${text}`), Buffer.from('DATA_DIR=/ab\r\n')]), /partly in UTF-8/],
  ['set MESH=shop', /Line 1 of .* does not set MESH/],
  ['A=1\n$env:MESH = "shop"', /Line 2 of .* does not set MESH/],
  ['QUORATE_ARCHIVE: s3://backups/shop', /does not set QUORATE_ARCHIVE/],
  ['DATA_DIR=~/data', /DATA_DIR contains ~/],
  ['TAKE_OVER=ture', /TAKE_OVER must be true or false, but is 'ture'/],
  ['TAKE_OVER=true', /TAKE_OVER needs QUORATE_ARCHIVE/],
  ['STOP_SECONDS=5', /STOP_SECONDS must be a whole number from 10/],
])('refuses what it would misread: %#', (content, message) => {
  expect(() => settingsIn(content)).toThrow(message);
});

it('refuses a file to which an editor has added .txt', () => {
  writeFileSync('.env.txt', text);
  expect(() => projectSettings('my-app')).toThrow('rename the file to .env');
});

it("divides a platform's time for a stop between requests and the node", () => {
  vi.stubEnv('K_SERVICE', 'shop');
  const settings = projectSettings('my-app');
  expect(splitOptions(settings)).toMatchObject({ own: { graceMs: 2_500 }, ofMesh: { stopWithinMs: 7_500 } });
  expect(splitOptions({ ...settings, graceMs: 5_000 }).ofMesh.stopWithinMs).toBe(5_000);
  expect(() => splitOptions({ ...settings, graceMs: 5_001 })).toThrow('must be at most 5000');
});
