/** Brings a locked data directory into the form that this process writes. */
import type { Logger } from '../../base/reporting/log.ts';
import { migrateFiles } from '../../migrate/load.ts';
import { checkLayout, encryptedLayout } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { markEncrypted, readDirectoryKey, saveDirectoryKey } from '../../storage/encryption/directory-key.ts';
import type { EncryptionKeys } from '../../storage/encryption/keys.ts';
import { unusable } from '../../storage/whole-file.ts';
import { createReducers } from '../reducers.ts';

export interface Opening {
  readonly mesh?: string;
  readonly logger?: Pick<Logger, 'info' | 'error'>;
  /** The directory is another program's, which must still open it with the key that it has, or with none. */
  readonly isBorrowed?: boolean;
}

/**
 * With keys, encrypts a plain directory, and moves an encrypted one to the first key. Returns its cipher.
 * Throws `KEY_INVALID` before it changes anything, and `DATA_DIR_UNUSABLE`.
 */
export async function openDataDir(
  dataDir: string,
  keys: EncryptionKeys | undefined,
  { mesh, logger, isBorrowed = false }: Opening = {},
): Promise<Cipher | undefined> {
  const stored = await readDirectoryKey(dataDir, keys);
  if (stored === undefined) {
    await migrateFiles(dataDir, mesh, () => createReducers(() => false, []));
    await checkLayout(dataDir);
  }
  if (keys === undefined || (stored === undefined && isBorrowed)) return undefined;
  const { beginEncryption, finishEncryption } = await import('./encrypt-directory.ts');
  try {
    const key = stored ?? (await beginEncryption(dataDir, keys, logger));
    await markEncrypted(dataDir);
    await checkLayout(dataDir, encryptedLayout);
    await finishEncryption(dataDir);
    if (!isBorrowed) await saveDirectoryKey(dataDir, key);
    return key.cipher;
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

/** For a directory that a restore fills. Without keys it writes nothing, so a failed restore leaves nothing behind. */
export async function openNewDataDir(dataDir: string, keys: EncryptionKeys | undefined): Promise<Cipher | undefined> {
  await readDirectoryKey(dataDir, keys);
  return keys && openDataDir(dataDir, keys);
}
