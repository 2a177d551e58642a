/**
 * The state that identifies a node across restarts: its private key, and its start counter (the epoch).
 *
 * The epoch numbers a node's runs. Two runs with the same epoch would look like a node that contradicts itself, and
 * other nodes would quarantine it. So a new epoch is persisted before it is used. The epoch is also at least the wall
 * clock time in milliseconds, so it still increases if a node loses the epoch file but keeps its key. If the clock is
 * behind, the step is random, so that two copies of a disk do not arrive at the same epoch.
 */

import { createHash, createPrivateKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText } from '../base/encoding/text.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import { createIdentity, type Identity } from '../base/identity/identity.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { type Clock, realClock, realRng } from '../base/runtime/clock.ts';
import { isKeyExposed } from '../base/system.ts';
import { checksummed, verified } from './checksum.ts';
import type { Cipher } from './encryption/cipher.ts';
import { openFile } from './file-system.ts';
import { createWhole, ifThere, overwrite, replaceWhole, unusable, whyOfDisk } from './whole-file.ts';

export const keyName = 'node.key';
const epochName = 'node.epoch';
/** About a minute, so that a clock which is corrected soon leads again. */
const maxStep = 2 ** 16;
/** A key file has about 150 bytes. */
const maxKeyFileBytes = 4_096;
/** PKCS #8 header of an Ed25519 private key (RFC 8410); the 32 bytes of the seed follow. */
const pkcs8Header = Buffer.from('302e020100300506032b657004220420', 'hex');

/**
 * Loads the identity in `<dataDir>/node.key`, or creates it if it is missing. The file is PKCS #8 in PEM, mode 0600.
 * With a cipher it is the node's id and the sealed seed. A plain key that was put there is then encrypted.
 * Throws `KEY_INVALID` if the file is damaged or other users can access it, and `DATA_DIR_UNUSABLE` if the directory
 * cannot be used. Concurrent callers all get the first caller's key, so the directory need not be locked.
 */
export async function loadOrCreateIdentity(dataDir: string, cipher?: Cipher): Promise<Identity> {
  const file = join(dataDir, keyName);
  try {
    const kept = await readKey(file);
    if (kept !== undefined) {
      const identity = identityIn(kept, file, cipher);
      if (cipher !== undefined && !sealedIdIn(kept.toString())) await replaceIdentity(dataDir, identity, cipher);
      return identity;
    }
    const fresh = createIdentity();
    if (await createWhole(file, keyFileOf(fresh, cipher))) return fresh;
    // Another process created a key in the meantime. Use that one.
    return (await readIdentity(dataDir, cipher)) ?? fresh;
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

/** Gives the directory another identity. The caller must hold its lock. */
export const replaceIdentity = (dataDir: string, identity: Identity, cipher?: Cipher): Promise<void> =>
  replaceWhole(join(dataDir, keyName), keyFileOf(identity, cipher));

export async function readIdentity(dataDir: string, cipher: Cipher | undefined): Promise<Identity | undefined> {
  const file = join(dataDir, keyName);
  const kept = await readKey(file);
  return kept && identityIn(kept, file, cipher);
}

/** Needs no cipher. Returns undefined if the directory has no key. */
export async function readNodeId(dataDir: string): Promise<NodeId | undefined> {
  const file = join(dataDir, keyName);
  const kept = await readKey(file).catch((error: unknown) => Promise.reject(unusable(dataDir, error)));
  return kept && (sealedIdIn(kept.toString()) ?? identityIn(kept, file).id);
}

const sealedKey = /^encrypted key of node (\w+)\n(\S+)\n$/;

/** Returns the id in the text of an encrypted key file. */
export const sealedIdIn = (text = ''): NodeId | undefined => sealedKey.exec(text)?.[1] as NodeId | undefined;

async function readKey(file: string): Promise<Buffer | undefined> {
  await using handle = await ifThere(openFile(file, 'r'));
  if (handle === undefined) return undefined;
  const { mode, uid, size } = await handle.stat();
  if (isKeyExposed({ mode, uid })) {
    const text = `The key file ${file} can be read or written by other users (mode ${(mode & 0o777).toString(8)}). Run: chmod 600 ${file}. If others may have read it, delete it instead: the node then gets a new key and id.`;
    throw new QuorateError('KEY_INVALID', text, { file, mode: mode & 0o777 });
  }
  if (size > maxKeyFileBytes) throw damaged(file);
  return await handle.readFile();
}

export function keyFileOf({ id, seed }: Identity, cipher: Cipher | undefined): string {
  const sealed = cipher?.seal(seed, `${keyName} ${id}`);
  if (sealed !== undefined) return `encrypted key of node ${id}\n${sealed.toBase64()}\n`;
  const body = Buffer.concat([pkcs8Header, seed]).toString('base64');
  return checksummed(`-----BEGIN PRIVATE KEY-----\n${body}\n-----END PRIVATE KEY-----\n`);
}

/** Parses a key file. Throws `KEY_INVALID`. */
export function identityIn(content: Uint8Array, file: string, cipher?: Cipher): Identity {
  const [, id, sealed] = sealedKey.exec(Buffer.from(content).toString()) ?? [];
  if (sealed !== undefined) {
    const seed = cipher?.open(Buffer.from(sealed, 'base64'), `${keyName} ${id}`);
    if (seed !== undefined) return createIdentity(seed);
    const text = `The encrypted key file ${file} is damaged, or belongs to the data.key of another directory. Restore a backup, or delete it to give the node a new key and id.`;
    throw new QuorateError('KEY_INVALID', text, { file });
  }
  let der: Buffer;
  try {
    // Any 32 bytes are a key, so only the checksum keeps damage from giving the node another identity.
    der = createPrivateKey(verified(decodeText(content, file)) ?? '').export({ format: 'der', type: 'pkcs8' });
  } catch (cause) {
    throw damaged(file, cause);
  }
  const isEd25519 = der.length === pkcs8Header.length + 32 && der.subarray(0, pkcs8Header.length).equals(pkcs8Header);
  if (!isEd25519) throw damaged(file);
  return createIdentity(new Uint8Array(der.subarray(pkcs8Header.length)));
}

function damaged(file: string, cause?: unknown): QuorateError {
  const why = isQuorateError(cause)
    ? 'it is not UTF-8 text. If an editor has saved it, save it as UTF-8. Otherwise it is damaged'
    : 'it is damaged, or another kind of file';
  const text = `The key file ${file} is not a valid Ed25519 private key in PEM format: ${why}. Restore it from a backup, or delete it to give the node a new key and id.`;
  return new QuorateError('KEY_INVALID', text, { file }, { cause });
}

/**
 * Persists and returns the epoch of this run. It is higher than all earlier epochs, even after a crash.
 * Throws `DATA_DIR_UNUSABLE` if the file is damaged or cannot be written.
 */
export async function nextEpoch(dataDir: string, clock: Pick<Clock, 'wallNow'> = realClock): Promise<number> {
  const file = join(dataDir, epochName);
  try {
    const last = await readEpoch(file);
    const now = Math.floor(clock.wallNow());
    const epoch = now > last ? now : last + 1 + realRng.below(maxStep);
    const content = `${epoch} ${checksum(epoch)}\n`;
    await replaceWhole(file, content).catch(async (error: unknown) => {
      // A device with a full disk must still start, because it may have no operator to free space.
      const isAsLong = `${epoch}`.length === `${last}`.length;
      if (whyOfDisk(error) === undefined || !isAsLong) throw error;
      await overwrite(file, content);
    });
    return epoch;
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

/** Returns the last epoch used, or 0 if there is none. */
export async function readEpoch(file: string): Promise<number> {
  const text = await ifThere(readFile(file, 'utf8'));
  if (text === undefined) return 0;
  const match = /^(\d{1,16}) ([0-9a-f]{16})\n$/.exec(text);
  const epoch = Number(match?.[1]);
  // Only a wrong clock or a tampered file can produce an epoch above half the safe integer range.
  if (match !== null && epoch <= Number.MAX_SAFE_INTEGER / 2 && match[2] === checksum(epoch)) return epoch;
  const message = `The epoch file ${file} is damaged. A wrong epoch would get this node quarantined, so it is not guessed. Restore the file from a backup; or delete it if this machine's clock has never been ahead; or delete ${keyName} too, and the node gets a new id.`;
  throw new QuorateError('DATA_DIR_UNUSABLE', message, { file });
}

function checksum(epoch: number): string {
  return createHash('sha256').update(`quorate epoch ${epoch}`).digest('hex').slice(0, 16);
}
