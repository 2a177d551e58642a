/** The settings of a project, from files as people save them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { projectSettings } from '../../../src/http.ts';
import { splitOptions } from '../../../src/integrations/process/settings.ts';
import { directory } from '../../mesh/mesh-nodes.ts';
import { readForms, refusedForms, utf16 } from '../../saved-forms.ts';

const key = 'ab'.repeat(32);
const text = 'MESH=shop\n# Schlüssel\nBOOTSTRAP="a:4700, b:4700"\nGREETING=grüß\n';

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

it.each(readForms)('reads a file with %s', (_, save) => {
  expect(settingsIn(save(text))).toMatchObject({ mesh: 'shop', bootstrap: ['a:4700', 'b:4700'] });
  expect(process.env['GREETING']).toBe('grüß');
});

it('reads files that were concatenated with their marks', () => {
  settingsIn('\ufeffMESH=shop\n\ufeffOWN=mine\n');
  expect(process.env['OWN']).toBe('mine');
});

it.each(refusedForms)('refuses a file in %s, and sets nothing', (_, save) => {
  expect(() => settingsIn(save(text))).toThrow(/\.env is not UTF-8 text.*Save all of it as UTF-8/);
  expect(process.env['MESH']).toBeUndefined();
});

it.each([
  // PowerShell 5 adds UTF-16 with `>>`.
  [Buffer.concat([Buffer.from(text), utf16('TAKE_OVER=true\n')]), /\.env is not UTF-8 text: it has NUL characters/],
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
