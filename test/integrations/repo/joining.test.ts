/** What the background process is started with, after what a user has said now and before. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { joiningAfter } from '../../../src/integrations/repo/join-settings.ts';

let folder: string;
let networkKeyFile: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-joining-'));
  networkKeyFile = join(folder, 'mesh.key');
  writeFileSync(networkKeyFile, 'a'.repeat(64), { mode: 0o600 });
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const listen = ['/ip4/0.0.0.0/tcp/4700'];
const bootstrap = ['/ip4/10.0.0.1/tcp/4700'];

it('has the addresses that were named last, and the key', () => {
  const before = { listen, networkKeyFile };
  expect(joiningAfter(before, {})).toEqual(before);
  expect(joiningAfter(before, { bootstrap })).toEqual({ bootstrap, networkKeyFile });
  expect(joiningAfter({ listen: ['/ip4/127.0.0.1/tcp/4700'] }, { networkKeyFile })).toEqual({
    listen: ['/ip4/127.0.0.1/tcp/4700'],
    networkKeyFile,
  });
});

it('refuses what strangers could join, and what cannot start', () => {
  for (const open of [{ listen }, { bootstrap }]) expect(() => joiningAfter({}, open)).toThrow('strangers could join');
  expect(joiningAfter({}, { listen: ['/ip4/127.0.0.1/tcp/0'] })).toEqual({ listen: ['/ip4/127.0.0.1/tcp/0'] });
  expect(() => joiningAfter({}, { bootstrap: ['10.0.0.1'], networkKeyFile })).toThrow('bootstrap');
  expect(() => joiningAfter({ networkKeyFile: join(folder, 'gone') }, {})).toThrow('cannot be read');
});
