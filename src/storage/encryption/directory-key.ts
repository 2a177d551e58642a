/**
 * The data key of an encrypted directory. Everything depends on it, so it is kept twice, each copy with a checksum that
 * tells damage from a wrong key.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { ignoring } from '../../base/catching.ts';
import { checksummed } from '../checksum.ts';
import { encryptedLayout, layoutName, namesInDataDir } from '../data-dir.ts';
import { keyName, sealedIdIn } from '../key-file.ts';
import { replaceWhole, unusable } from '../whole-file.ts';
import type { Cipher } from './cipher.ts';
import { type DataKey, type EncryptionKeys, keyRefused } from './keys.ts';

const copies = ['data.key', 'data.key.copy'];
const context = 'data directory';
/** Ends the name of an encrypted file that will replace a plain one. */
export const staged = '.encrypting';

export const createDirectoryKey = (keys: EncryptionKeys): DataKey => keys.createDataKey(context);

export const withChecksum = (wrapped: Uint8Array): string => `${wrapped.toBase64()} ${crc32(wrapped)}\n`;

/** Returns undefined if the text is damaged. */
export function wrappedIn(text: string): Uint8Array | undefined {
  const wrapped = Buffer.from(text.split(' ')[0] ?? '', 'base64');
  return withChecksum(wrapped) === text ? wrapped : undefined;
}

const read = (dataDir: string, name: string): Promise<string | undefined> =>
  readFile(join(dataDir, name), 'latin1').catch(ignoring('ENOENT', 'ENOTDIR'));

/** Returns undefined for a plain directory. Changes nothing. Throws `KEY_INVALID` and `DATA_DIR_UNUSABLE`. */
export async function readDirectoryKey(
  dataDir: string,
  keys: EncryptionKeys | undefined,
): Promise<DataKey | undefined> {
  try {
    const isMarked = Number(await read(dataDir, layoutName)) === encryptedLayout;
    const texts: string[] = [];
    for (const name of isMarked ? [...copies.map((copy) => copy + staged), ...copies] : copies) {
      const text = await read(dataDir, name);
      if (text !== undefined) texts.push(text);
    }
    if (texts.length === 0 && !(isMarked && sealedIdIn(await read(dataDir, keyName)))) return undefined;
    const whole = texts.map(wrappedIn).filter((wrapped) => wrapped !== undefined);
    if (whole.length === 0) {
      throw new Error(
        `it is encrypted, and ${copies.join(' and ')} in it are both missing or damaged. Put one back, or restore a backup`,
      );
    }
    const key = whole.map((wrapped) => keys?.unwrap(wrapped, context)).find((found) => found !== undefined);
    if (key === undefined) throw keyRefused(`The data directory ${dataDir}`, keys);
    return key;
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

/** Writes each copy that differs, which changes the user's key and mends damage. The caller must hold the lock. */
export async function saveDirectoryKey(dataDir: string, { wrapped }: DataKey, end = ''): Promise<void> {
  const text = withChecksum(wrapped);
  for (const name of copies) {
    if ((await read(dataDir, name + end)) !== text) await replaceWhole(join(dataDir, name + end), text);
  }
}

/** Writes the layout that says so, unless a newer one is there. The caller must hold the lock. */
export async function markEncrypted(dataDir: string): Promise<void> {
  if (Number(await read(dataDir, layoutName)) >= encryptedLayout) return;
  await replaceWhole(join(dataDir, layoutName), checksummed(`${encryptedLayout}\n`));
}

export const stagedIn = async (dataDir: string): Promise<string[]> =>
  (await namesInDataDir(dataDir)).filter((name) => name.endsWith(staged));

/** For those who only read a directory. Throws `KEY_INVALID` and `DATA_DIR_UNUSABLE`. */
export async function cipherOfDirectory(
  dataDir: string,
  keys: EncryptionKeys | undefined,
): Promise<Cipher | undefined> {
  const key = await readDirectoryKey(dataDir, keys);
  if (key === undefined || (await stagedIn(dataDir)).length === 0) return key?.cipher;
  throw unusable(dataDir, new Error('its encryption is not finished. Start its node with the key, which finishes it'));
}
