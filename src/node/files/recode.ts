/** Encrypts or decrypts the content of a file that is read whole, for a conversion, a backup or a restore. */
import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { feedFileHead, feedRecord, readFeedRecords } from '../../crdt/feeds/feed-file.ts';
import { damagedLog } from '../../protocols/pbft/driver/log-errors.ts';
import {
  encodeHeader,
  frameParts,
  granuleBytes,
  groupOfLog,
  headerBytes,
  readLog,
  whiten,
} from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { identityIn, keyFileOf, keyName } from '../../storage/key-file.ts';

/** No cipher means plain. */
interface Recoding {
  readonly from?: Cipher | undefined;
  readonly to?: Cipher | undefined;
  /** Called if damaged feeds are left out. Other damage throws. */
  readonly onDamage?: () => void;
}

/** Files that hold only ids, such as the group's, come back as they are. */
export function recode(path: string, content: Uint8Array, recoding: Recoding): Uint8Array {
  const { from, to, onDamage } = recoding;
  if (from === to) return content;
  switch (basename(path)) {
    case keyName:
      return Buffer.from(keyFileOf(identityIn(content, path, from), to));
    case logName:
      return recodeLog(path, content, recoding);
    case feedsName: {
      const parts: Uint8Array[] = [feedFileHead];
      if (readFeedRecords(content, from, (envelope) => parts.push(feedRecord(envelope, to))) !== undefined)
        onDamage?.();
      return Buffer.concat(parts);
    }
    default:
      return content;
  }
}

function recodeLog(path: string, content: Uint8Array, { from, to }: Recoding): Uint8Array {
  const groupId = groupOfLog(content) ?? new Uint8Array(0);
  // `readLog` modifies its input, so pass a copy.
  const found = readLog(new Uint8Array(content), groupId, from);
  if (!found.ok) throw damagedLog(path, found);
  const pad = randomBytes(granuleBytes);
  const frames = found.records.flatMap((record, ordinal) => frameParts(record, { ordinal, settled: 0 }, pad, to));
  const file = Buffer.concat([new Uint8Array(headerBytes), ...frames]);
  whiten(file, pad);
  file.set(
    encodeHeader({ groupId, pad, carried: found.records.length, length: file.length, isEncrypted: to !== undefined }),
  );
  return file;
}
