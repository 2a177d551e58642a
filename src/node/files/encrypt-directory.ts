/**
 * Encrypts a plain data directory, all or nothing.
 *
 * 1. Each file gets an encrypted copy beside it. After a crash or on a full disk, the directory is still plain and whole.
 * 2. The file `layout` is replaced. From then on the directory counts as encrypted.
 * 3. The copies replace the files. After a crash, the next start goes on with those that are left.
 */

import { readFile, rm, stat, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Logger } from '../../base/reporting/log.ts';
import { brokenMark } from '../../protocols/store/values/counted-chunks.ts';
import { copyEncrypted } from '../../storage/chunk-salvage.ts';
import { namesInDataDir } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import {
  createDirectoryKey,
  markEncrypted,
  saveDirectoryKey,
  staged,
  stagedIn,
} from '../../storage/encryption/directory-key.ts';
import type { DataKey, EncryptionKeys } from '../../storage/encryption/keys.ts';
import { openFile, syncDirectory } from '../../storage/file-system.ts';
import { keyName, loadOrCreateIdentity } from '../../storage/key-file.ts';
import { createWhole, isTemporary, renameOver } from '../../storage/whole-file.ts';
import { gatekeeperName } from './gatekeeper-file.ts';
import { peersName } from './peers-file.ts';
import { recode } from './recode.ts';
import { isStore } from './store-names.ts';

const recoded = /^(node\.key|feeds\.log|.*\/pbft\.log)$/;
const sealedWhole = [gatekeeperName, peersName];
/** Kept for the operator. Nothing reads them again. */
const keptAside = /(^|\/)((feeds|documents|values)\.damaged(-wal)?|pbft\.log\.format-\d+)$/;
const pieceBytes = 1 << 20;

/** Steps 1 and 2. The caller must hold the lock. */
export async function beginEncryption(
  dataDir: string,
  keys: EncryptionKeys,
  logger: Pick<Logger, 'info' | 'error'> | undefined,
): Promise<DataKey> {
  const key = createDirectoryKey(keys);
  await removeUnfinished(dataDir);
  const names = await namesInDataDir(dataDir);
  if (names.includes(keyName)) {
    // It refuses a key that others can read, which the copy would hide.
    await loadOrCreateIdentity(dataDir);
    logger?.info(`Encrypting the data directory ${dataDir}.`, { path: dataDir });
  }
  try {
    for (const name of names) {
      const path = join(dataDir, name);
      if (await stage(name, path, key.cipher)) continue;
      for (const end of names.includes(`${name}-wal`) ? ['', '-wal'] : ['']) {
        await createWhole(`${path}.damaged${end}${staged}`, sealedPieces(path + end, key.cipher));
      }
      logger?.error(
        `${path} is damaged, and is kept as ${path}.damaged. This node continues with what could be read. Check the disk.`,
        { path },
      );
    }
    await saveDirectoryKey(dataDir, key, staged);
  } catch (error) {
    await removeUnfinished(dataDir);
    throw error;
  }
  await markEncrypted(dataDir);
  return key;
}

/** Step 3. The node's key goes first, because no program starts without it. */
export async function finishEncryption(dataDir: string): Promise<void> {
  const names = (await stagedIn(dataDir)).map((name) => name.slice(0, -staged.length));
  for (const name of names.toSorted((a, b) => Number(b === keyName) - Number(a === keyName))) {
    const path = join(dataDir, name);
    if (isStore(name)) {
      // SQLite would apply the old log to the new file.
      for (const end of ['-wal', '-shm']) await rm(path + end, { force: true });
      await syncDirectory(dirname(path));
    }
    await renameOver(path + staged, path);
    await syncDirectory(dirname(path));
  }
}

/** Writes the copy of a file that needs one. Returns false if parts of the file could not be read. */
async function stage(name: string, path: string, cipher: Cipher): Promise<boolean> {
  const copy = path + staged;
  if (isStore(name)) return copyEncrypted(path, copy, cipher, name.endsWith('values.db') ? brokenMark : undefined);
  let isWhole = true;
  const onDamage = (): void => {
    isWhole = false;
  };
  if (recoded.test(name)) {
    await createWhole(copy, recode(path, await readFile(path), { to: cipher, onDamage }));
    // The time of the feeds tells which node of a machine stopped last.
    const { atime, mtime } = await stat(path);
    await utimes(copy, atime, mtime);
  } else if (sealedWhole.includes(name)) await createWhole(copy, cipher.seal(await readFile(path), name));
  else if (keptAside.test(name)) await createWhole(copy, sealedPieces(path, cipher));
  return isWhole;
}

async function* sealedPieces(path: string, cipher: Cipher): AsyncGenerator<Uint8Array> {
  await using file = await openFile(path, 'r');
  const piece = Buffer.alloc(pieceBytes);
  for (let number = 0; ; number++) {
    const { bytesRead } = await file.read(piece, 0, pieceBytes, null);
    if (bytesRead === 0) return;
    yield cipher.seal(piece.subarray(0, bytesRead), `kept ${number}`);
  }
}

/** Removes what killed processes have left: copies under another data key, and plain files that nothing reads. */
async function removeUnfinished(dataDir: string): Promise<void> {
  const names = await namesInDataDir(dataDir);
  for (const name of names) {
    const [, store = '', end] = /^(.*\.db)(\.rescued|-wal$)/.exec(name) ?? [];
    const isOfStore = isStore(store) && (end === '.rescued' || !names.includes(store));
    if (!(isOfStore || isTemporary(name) || name.includes(staged))) continue;
    await rm(join(dataDir, name), { force: true });
    await syncDirectory(dirname(join(dataDir, name)));
  }
}
