import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { openDataDir } from '../../../src/node/files/open-data-dir.ts';
import { partialsIn, partialsName } from '../../../src/node/files/partials-file.ts';
import { openPeersFile, peersName } from '../../../src/node/files/peers-file.ts';
import type { Cipher } from '../../../src/storage/encryption/cipher.ts';
import { readEncryptionKeys } from '../../../src/storage/encryption/keys.ts';

const truck = {
  id: createIdentity().id,
  addresses: ['/ip4/192.0.2.7/tcp/4001'],
  home: 'truck',
  standing: 'running',
  startedAt: 1,
  incarnation: 1,
} as const;

async function directoryWithPeer() {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-peers-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const warnings: string[] = [];
  const open = async (network: string, cipher?: Cipher) =>
    (await openPeersFile(dir, network, { warn: (text) => void warnings.push(text) }, cipher))!;
  await (await open('fleet')).save([truck]);
  return { dir, open, warnings };
}

it('the peers come back for their own network, and a damaged file only costs them', async () => {
  const { dir, open, warnings } = await directoryWithPeer();
  expect([(await open('fleet')).stored, (await open('shop@fleet')).stored, warnings]).toEqual([[truck], [], []]);
  const path = join(dir, peersName);
  await writeFile(path, (await readFile(path, 'utf8')).replace('4001', '4002'));
  expect([(await open('fleet')).stored, warnings]).toEqual([[], [expect.stringContaining('is damaged')]]);
});

it('encrypting a directory keeps its peers and partial values, and hides both', async () => {
  const { dir, open } = await directoryWithPeer();
  const plain = await partialsIn(dir).open(false);
  plain.put('c/1', Buffer.from('half a film'));
  await plain.close();

  const cipher = await openDataDir(dir, readEncryptionKeys(randomBytes(32).toString('hex')));
  const file = await open('fleet', cipher);
  expect(file.stored).toEqual([truck]);
  await file.save([truck]);
  const sealed = await partialsIn(dir, cipher).open(false);
  expect(Buffer.from(sealed.get('c/1')!).toString()).toBe('half a film');
  await sealed.close();
  for (const name of [peersName, partialsName])
    expect(await readFile(join(dir, name), 'latin1')).not.toMatch(/192\.0\.2\.7|half a film/);
});
