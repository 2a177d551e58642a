/**
 * The file format of a validator's log, and the rules for reading it after a crash. Pure.
 *
 * A file is a 512-byte header followed by frames. A frame is a 64-byte head and a body, padded to a multiple of
 * 64 bytes (a granule), so no head spans two sectors. Frames are written in batches, at most two at a time. A batch's
 * records are acknowledged once it and all earlier batches are on disk.
 *
 * So a crash can tear only the last two batches. Any of their sectors may be missing, because a disk may reorder the
 * sectors of its writes. At a missing sector the file has zeros or ends, since frames only overwrite zeros or extend the file.
 *
 * Recovery must never truncate an acknowledged record, and a torn batch must not stop a validator. Hence:
 *
 * 1. Written granules are never zero. Everything is XORed with 64 random bytes chosen for the file. So zeros mean
 *    "never reached the disk", whatever the record contains, and no peer can craft a record that changes this.
 * 2. The first unreadable frame ends the log only if one of its granules is zero or beyond the end of the file.
 *    A complete frame with a wrong checksum was corrupted after it was written, and the log is rejected.
 * 3. Every head records how many frames were on disk, without a gap, before it was written (`settled`). The header
 *    records how many were on disk before the file was renamed (`carried`), and a closed file ends with a filler.
 *    If any of these counts includes the unreadable frame, that frame was acknowledged, and the log is rejected.
 * 4. Head checksums are seeded with the file's random bytes, and heads carry their number. So neither a block of an
 *    older file nor a misplaced block passes for a frame.
 *
 * This assumes that the disk writes a sector, or at least a granule, atomically. It also assumes that newly allocated
 * space reads as zeros, as on ext4, XFS and others by default. Otherwise a torn batch is rejected rather than
 * truncated, which errs on the safe side.
 *
 * One case is undetectable: the disk loses sectors of a batch after reporting them durable, and no frame was written
 * after that report. That looks like a crash before the acknowledgement, so the log is truncated there.
 *
 * Sources: torn and lost writes in Pillai et al., "All File Systems Are Not Created Equal" (OSDI '14); the
 * difference between a torn and a damaged log in Alagappan et al., "Protocol-Aware Recovery" (FAST '18).
 */
import { crc32 } from 'node:zlib';
import type { Sealing } from '../../../base/encoding/sealing.ts';
import { pageBytes } from '../../../storage/disk-page.ts';
import type { LogRecord } from '../effects.ts';

export const headerBytes = 512;
export const granuleBytes = 64;
/** A checkpoint holds the whole state of the application. No valid record is larger. */
export const maxRecordBytes = 1 << 30;

const version = 2;
/** The same frames, with sealed bodies. Checksums cover the sealed bytes, so the rules above need no key. */
const encryptedVersion = 102;
const magic = Buffer.from('quorate-pbft-wal');
const headMagic = 0x314c4157;
const maxGroupIdBytes = 64;
/** These codes are stored in the file. Never reuse one. */
const kindCodes: Readonly<Record<Entry['kind'], number>> = {
  filler: 0,
  proposal: 1,
  prepared: 2,
  viewChange: 3,
  newView: 4,
  checkpoint: 5,
  executed: 6,
};
const kindsByCode = new Map(Object.entries(kindCodes).map(([kind, code]) => [code, kind as Entry['kind']]));

/** A record, or a frame without one, which fills a page or ends a cleanly closed file. */
export type Entry = LogRecord | { readonly kind: 'filler'; readonly bytes: Uint8Array };

export const endOfFile: Entry = { kind: 'filler', bytes: new Uint8Array(0) };

const zeros = new Uint8Array(pageBytes);

/** Returns the frame that reaches from this offset to the end of its page, or undefined if a page begins here. */
export function fillerFrom(offset: number): Entry | undefined {
  const used = offset % pageBytes;
  return used === 0 ? undefined : { kind: 'filler', bytes: zeros.subarray(used + granuleBytes) };
}

export interface Header {
  readonly groupId: Uint8Array;
  /** 64 random bytes of this file, see (1) above. */
  readonly pad: Uint8Array;
  /** The number of frames that were on disk before the file was renamed into place. */
  readonly carried: number;
  /** The file's size when it was renamed, including reserved zeros. A shorter file was truncated by something else. */
  readonly length: number;
  readonly isEncrypted?: boolean;
}

export function encodeHeader({ groupId, pad, carried, length, isEncrypted }: Header): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.set(magic);
  header.writeUInt32LE(isEncrypted ? encryptedVersion : version, 16);
  header.writeUInt32LE(carried, 20);
  header.writeUInt32LE(groupId.length, 24);
  header.set(groupId.subarray(0, maxGroupIdBytes), 28);
  header.set(pad, 92);
  header.writeUIntLE(length, 156, 6);
  header.writeUInt32LE(crc32(header.subarray(0, 508)), 508);
  return header;
}

/** Returns the size of a whole frame in a plain file. */
export function frameBytes(entry: Entry): number {
  return granuleBytes + roundUp(entry.bytes.length);
}

const roundUp = (length: number): number => Math.ceil(length / granuleBytes) * granuleBytes;

/** Number of the frame in its file, and how many were on disk before it was written. */
export interface FramePosition {
  readonly ordinal: number;
  readonly settled: number;
}

/** Binds a sealed body to its file, its position and its head. */
const placeOf = ({ kind, epoch, seq, view }: Head | LogRecord, ordinal: number, pad: Uint8Array): string =>
  `log ${pad.subarray(0, 12).join()} ${ordinal} ${kind} ${epoch} ${seq} ${view}`;

/** Returns the parts of a frame in order. Copy them before `whiten`. */
export function frameParts(
  entry: Entry,
  { ordinal, settled }: FramePosition,
  pad: Uint8Array,
  cipher?: Sealing,
): Uint8Array[] {
  // From the pool: a small array of its own is moved off the heap for its checksum, which costs more than the rest.
  const head = Buffer.allocUnsafe(granuleBytes).fill(0);
  const body =
    entry.kind === 'filler' || !cipher ? entry.bytes : cipher.seal(entry.bytes, placeOf(entry, ordinal, pad));
  const padding = zeros.subarray(0, roundUp(body.length) - body.length);
  head.writeUInt32LE(headMagic, 0);
  head.writeUInt32LE(body.length, 4);
  head.writeUInt32LE(ordinal, 8);
  head.writeUInt32LE(settled, 12);
  head.writeUInt32LE(kindCodes[entry.kind], 16);
  head.writeUInt32LE(crc32(padding, crc32(body)), 20);
  if (entry.kind !== 'filler') {
    writeUint(head, entry.epoch, 24);
    writeUint(head, entry.seq, 32);
    writeUint(head, entry.view, 40);
  }
  head.writeUInt32LE(crc32(head.subarray(0, 60), crc32(pad)), 60);
  return [head, body, padding];
}

const mask = new Int32Array(granuleBytes / 4);
const maskBytes = new Uint8Array(mask.buffer);

/** XORs whole granules with the pad in place; a second call restores them. `bytes` must be 4-byte aligned. */
export function whiten(bytes: Uint8Array, pad: Uint8Array): void {
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);
  maskBytes.set(pad);
  for (let at = 0; at < words.length; at++) words[at] = (words[at] as number) ^ (mask[at & 15] as number);
}

function writeUint(target: Buffer, value: number, at: number): void {
  target.writeUInt32LE(value % 0x1_0000_0000, at);
  target.writeUInt32LE(Math.floor(value / 0x1_0000_0000), at + 4);
}

const readUint = (source: Buffer, at: number): number =>
  source.readUInt32LE(at) + source.readUInt32LE(at + 4) * 0x1_0000_0000;

/** The records of a file, or where and how it is damaged. */
export type LogContent =
  | { readonly ok: true; readonly records: LogRecord[] }
  | { readonly ok: false; readonly offset: number; readonly why: string };

/**
 * Reads a file by the rules above. The records are views of `content`, which is changed in place. Never
 * throws, whatever the bytes are.
 */
export function readLog(content: Uint8Array, groupId: Uint8Array, cipher?: Sealing): LogContent {
  const aligned = content.byteOffset % 4 === 0 ? content : Uint8Array.from(content);
  const file = Buffer.from(aligned.buffer, aligned.byteOffset, aligned.length);
  const header = readHeader(file, groupId);
  if ('why' in header) return damaged(0, header.why);
  return !header.isEncrypted === !cipher
    ? readFrames(file, header, cipher)
    : damaged(0, `it is ${cipher ? 'not ' : ''}encrypted`);
}

const damaged = (offset: number, why: string): LogContent => ({ ok: false, offset, why });

/** Returns the group id from the first `headerBytes` bytes of a log, or undefined if they are not a valid header. */
export function groupOfLog(start: Uint8Array): Uint8Array | undefined {
  const header = validHeader(Buffer.from(start.buffer, start.byteOffset, start.length));
  return 'why' in header ? undefined : header.groupId;
}

function readHeader(file: Buffer, groupId: Uint8Array): Header | { readonly why: string } {
  const header = validHeader(file);
  if ('why' in header) return header;
  if (Buffer.compare(header.groupId, groupId) !== 0) {
    return { why: `it is the log of another group, ${header.groupId.toHex()}` };
  }
  return file.length >= header.length ? header : { why: `the file ends, and it had ${header.length} bytes` };
}

function validHeader(file: Buffer): Header | { readonly why: string } {
  if (file.length < headerBytes || !file.subarray(0, magic.length).equals(magic)) {
    return { why: 'it does not begin like the log of a validator' };
  }
  const found = file.readUInt32LE(16);
  // Version 1 lacks only the length, which reads as 0.
  if (found !== version && found !== 1 && found !== encryptedVersion)
    return { why: `it says format ${found}, and this program reads format ${version} only` };
  if (crc32(file.subarray(0, 508)) !== file.readUInt32LE(508)) return { why: 'the checksum of its header is wrong' };
  const length = file.readUInt32LE(24);
  const groupId = Uint8Array.from(file.subarray(28, 28 + Math.min(length, maxGroupIdBytes)));
  // Copy the pad: a view would keep the whole file in memory.
  return {
    groupId,
    pad: Uint8Array.from(file.subarray(92, 156)),
    carried: file.readUInt32LE(20),
    length: file.readUIntLE(156, 6),
    isEncrypted: found === encryptedVersion,
  };
}

interface Head extends FramePosition {
  readonly kind: Entry['kind'];
  readonly length: number;
  readonly bodyCrc: number;
  readonly epoch: number;
  readonly seq: number;
  readonly view: number;
}

function readHead(file: Buffer, at: number, pad: Buffer): Head | undefined {
  if (at + granuleBytes > file.length) return undefined;
  if ((file.readUInt32LE(at) ^ pad.readUInt32LE(0)) >>> 0 !== headMagic) return undefined;
  const head = Buffer.from(file.subarray(at, at + granuleBytes));
  for (let index = 0; index < granuleBytes; index++) head[index] = (head[index] as number) ^ (pad[index] as number);
  if (crc32(head.subarray(0, 60), crc32(pad)) !== head.readUInt32LE(60)) return undefined;
  const kind = kindsByCode.get(head.readUInt32LE(16));
  if (kind === undefined) return undefined;
  return {
    kind,
    length: head.readUInt32LE(4),
    ordinal: head.readUInt32LE(8),
    settled: head.readUInt32LE(12),
    bodyCrc: head.readUInt32LE(20),
    epoch: readUint(head, 24),
    seq: readUint(head, 32),
    view: readUint(head, 40),
  };
}

function readFrames(file: Buffer, header: Header, cipher: Sealing | undefined): LogContent {
  const pad = Buffer.from(header.pad);
  const records: LogRecord[] = [];
  let at = headerBytes;
  let ordinal = 0;
  for (;;) {
    const head = readHead(file, at, pad);
    if (head === undefined) {
      if (!isMissing(file, at, at + granuleBytes))
        return damaged(at, `record ${ordinal} was changed after it was written`);
      break;
    }
    if (head.ordinal !== ordinal || head.settled > ordinal) {
      return damaged(at, `record ${head.ordinal} stands where record ${ordinal} belongs`);
    }
    const start = at + granuleBytes;
    const end = start + roundUp(head.length);
    if (!unwhitenBody(file, start, end, head, pad)) {
      if (!isMissing(file, start, end)) return damaged(at, `record ${ordinal} was changed after it was written`);
      break;
    }
    if (head.kind !== 'filler') {
      const { kind, epoch, seq, view } = head;
      const body = file.subarray(start, start + head.length);
      const bytes = cipher ? cipher.open(body, placeOf(head, ordinal, pad)) : body;
      if (!bytes) return damaged(at, `record ${ordinal} was changed after it was written`);
      records.push({ kind, epoch, seq, view, bytes });
    }
    at = end;
    ordinal++;
  }
  const witness = findWitness(file, at, ordinal, header);
  return witness === undefined ? { ok: true, records } : damaged(at, witness);
}

/** Restores a body in place and returns true if its checksum matches. Otherwise leaves the bytes unchanged. */
function unwhitenBody(file: Buffer, start: number, end: number, head: Head, pad: Buffer): boolean {
  if (end > file.length) return false;
  const body = file.subarray(start, end);
  whiten(body, pad);
  if (crc32(body) === head.bodyCrc) return true;
  whiten(body, pad);
  return false;
}

/** Returns true if part of this range never reached the disk (rule 2). */
function isMissing(file: Buffer, start: number, end: number): boolean {
  if (end > file.length) return true;
  for (let at = start; at < end; at += granuleBytes) {
    if (isZero(file.subarray(at, at + granuleBytes))) return true;
  }
  return false;
}

const isZero = (bytes: Uint8Array): boolean => bytes.every((byte) => byte === 0);

/** Returns evidence that the unreadable frame `missing` was acknowledged, if there is any (rule 3). */
function findWitness(file: Buffer, from: number, missing: number, { carried, pad }: Header): string | undefined {
  if (missing < carried) return `record ${missing} is missing, and ${carried} were on disk when the file was made`;
  const padBuffer = Buffer.from(pad);
  for (let at = from; at + granuleBytes <= file.length; at += granuleBytes) {
    const head = readHead(file, at, padBuffer);
    // A frame with a lower number than the missing one cannot legitimately follow it.
    if (head !== undefined && (head.settled > missing || head.ordinal < missing)) {
      return `record ${missing} is missing or cut, and record ${head.ordinal} at byte ${at} shows that it was on disk`;
    }
  }
  return undefined;
}
