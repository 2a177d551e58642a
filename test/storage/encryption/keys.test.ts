import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Cipher, sealBytes } from '../../../src/storage/encryption/cipher.ts';
import { EncryptionKeys, readEncryptionKeys } from '../../../src/storage/encryption/keys.ts';
import { temporaryFolder } from '../../releases/folders.ts';

const [key, other] = [Buffer.alloc(32, 0xfb), Buffer.alloc(32, 2)];
const { wrapped } = new EncryptionKeys(key).createDataKey('test');

it('opens only the same bytes, in the same place, with the same key', () => {
  const cipher = new Cipher(key);
  for (const length of [0, 1, 50]) {
    const plain = new Uint8Array(randomBytes(length));
    const sealed = cipher.seal(plain, 'here');
    expect(sealed).toHaveLength(length + sealBytes);
    expect(new Cipher(key).open(sealed, 'here')).toEqual(plain);
    expect(cipher.open(sealed, 'there')).toBeUndefined();
    expect(new Cipher(other).open(sealed, 'here')).toBeUndefined();
    for (const [at, byte] of sealed.entries()) {
      expect(cipher.open(sealed.with(at, byte ^ 1), 'here')).toBeUndefined();
      expect(cipher.open(sealed.subarray(0, at), 'here')).toBeUndefined();
    }
  }
  expect(new Set(Array.from({ length: 600 }, () => cipher.seal(key, '').join())).size).toBe(600);
});

it.each(['hex', 'base64', 'base64url'] as const)('takes a key in %s, and prefers the option', (encoding) => {
  const keys = readEncryptionKeys(key.toString(encoding), { QUORATE_ENCRYPTION_KEY: other.toString('hex') });
  expect(keys?.unwrap(wrapped, 'test')).toMatchObject({ isStale: false });
});

it('reads a key file that Windows has saved', () => {
  using place = temporaryFolder();
  const file = join(place.folder, 'key');
  writeFileSync(file, `\ufeff${other.toString('hex')}\r\n\r\n# until May\r\n${key.toString('base64')} \r\n`);
  const found = readEncryptionKeys(undefined, { QUORATE_ENCRYPTION_KEY_FILE: file })?.unwrap(wrapped, 'test');
  expect(found?.isStale).toBe(true);
  expect(new EncryptionKeys(other).unwrap(found?.wrapped ?? wrapped, 'test')).toBeDefined();
});

it.each([
  { QUORATE_ENCRYPTION_KEY: '' },
  { QUORATE_ENCRYPTION_KEY_FILE: '' },
  { QUORATE_ENCRYPTION_KEY: 'fbfb' },
  { QUORATE_ENCRYPTION_KEY_FILE: key.toString('hex') },
  { QUORATE_ENCRYPTION_KEY: key.toString('hex'), QUORATE_ENCRYPTION_KEY_FILE: 'key' },
])('refuses %j without quoting it', (env) => {
  const refusal = { code: 'KEY_INVALID', message: expect.not.stringContaining('fbfb') };
  expect(() => readEncryptionKeys(undefined, env)).toThrow(expect.objectContaining(refusal));
});
