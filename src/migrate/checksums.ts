/** Earlier releases wrote the small text files of a data directory without a checksum (`storage/checksum.ts`). */
import { lstat, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ignoring, isSystemError } from '../base/catching.ts';
import { checksummed, hasChecksum, verified } from '../storage/checksum.ts';
import { namesInDataDir } from '../storage/data-dir.ts';
import { keyName } from '../storage/key-file.ts';
import { replaceWhole } from '../storage/whole-file.ts';

/** The markers beside a log are left out, because their time says when the validator began. */
const textFile = /^(layout|archive-claims|((mesh|home-[\w%-]+)\/)?(validators|anchor))$/;
/** In an encrypted directory these are sealed instead. */
const secretFiles = [keyName, 'admission.json'];

/** The caller must hold the lock. */
export async function addChecksums(dataDir: string, isEncrypted: boolean): Promise<void> {
  const add = async (): Promise<void> => {
    for (const name of await namesInDataDir(dataDir)) {
      if (textFile.test(name) || (!isEncrypted && secretFiles.includes(name))) await addChecksum(join(dataDir, name));
    }
  };
  // A node must also start on a full disk. The next start tries again.
  await add().catch(ignoring(isSystemError));
}

async function addChecksum(file: string): Promise<void> {
  const content = await readFile(file, 'utf8');
  if (hasChecksum(content) || verified(content) === undefined) return;
  // A link, or a file that is read-only or open to others, is the user's own.
  const found = await lstat(file);
  if (!found.isFile() || (found.mode & 0o777) !== 0o600) return;
  await replaceWhole(file, checksummed(content));
}
