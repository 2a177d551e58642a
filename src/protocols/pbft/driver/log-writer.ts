/** Writes one log file sequentially. Calls must not overlap. */
import { randomBytes } from 'node:crypto';
import type { LogFile, LogFiles } from '../../../storage/log-files.ts';
import { type Entry, encodeHeader, frameParts, granuleBytes, headerBytes, whiten } from './log-frames.ts';

/** The size of the write buffer; larger records are written in pieces. A multiple of the granule. */
const chunkBytes = 1 << 20;

export class LogWriter {
  readonly #file: LogFile;
  readonly #cipher: LogFiles['cipher'];
  readonly #groupId: Uint8Array;
  readonly #pad: Uint8Array = randomBytes(granuleBytes);
  readonly #chunk: Uint8Array = Buffer.allocUnsafeSlow(chunkBytes);
  #ordinal = 0;
  #end = headerBytes;
  #sealedAt = headerBytes;
  #reservedEnd = 0;
  #closed: Promise<void> | undefined;

  private constructor(file: LogFile, groupId: Uint8Array, cipher: LogFiles['cipher']) {
    this.#cipher = cipher;
    this.#file = file;
    this.#groupId = groupId;
  }

  /** Creates a file. It cannot be read as a log until `seal` is called. */
  static async create(files: LogFiles, name: string, groupId: Uint8Array): Promise<LogWriter> {
    return new LogWriter(await files.create(name), groupId, files.cipher);
  }

  /** The size of the file on disk. */
  get bytes(): number {
    return Math.max(this.#end, this.#reservedEnd);
  }

  /** The bytes written since `seal`. */
  get grownBytes(): number {
    return this.#end - this.#sealedAt;
  }

  get canBlock(): boolean {
    return this.#file.writeNow !== undefined;
  }

  /** Appends the entries, and resolves when all are on disk. If `blocks`, this thread writes them. */
  async append(entries: readonly Entry[], blocks = false): Promise<void> {
    const settled = this.#ordinal;
    let filled = 0;
    let offset = this.#end;
    for (const entry of entries) {
      for (const part of frameParts(entry, { ordinal: this.#ordinal, settled }, this.#pad, this.#cipher)) {
        for (let at = 0; at < part.length; ) {
          const piece = part.subarray(at, at + chunkBytes - filled);
          this.#chunk.set(piece, filled);
          at += piece.length;
          filled += piece.length;
          if (filled < chunkBytes) continue;
          await this.#flush(filled, offset, blocks);
          offset += filled;
          filled = 0;
        }
      }
      this.#ordinal++;
      this.#end = offset + filled;
    }
    if (filled > 0) await this.#flush(filled, offset, blocks);
  }

  #flush(length: number, offset: number, blocks: boolean): Promise<void> {
    const bytes = this.#chunk.subarray(0, length);
    whiten(bytes, this.#pad);
    return this.#write(bytes, offset, blocks);
  }

  async #write(bytes: Uint8Array, offset: number, blocks = false): Promise<void> {
    const writeNow = blocks ? this.#file.writeNow : undefined;
    for (let at = 0; at < bytes.length; ) {
      const rest = bytes.subarray(at);
      const written = writeNow?.(rest, offset + at) ?? (await this.#file.write(rest, offset + at));
      if (written <= 0) throw new Error('the system wrote nothing and gave no reason');
      at += written;
    }
  }

  /** Writes zeros after the end, so that syncing later frames need not change the file's length or blocks. */
  async reserve(bytes: number): Promise<void> {
    const zeros = new Uint8Array(Math.min(bytes, chunkBytes));
    const end = this.#end + bytes;
    for (let at = this.#end; at < end; at += zeros.length) {
      await this.#write(zeros.subarray(0, Math.min(zeros.length, end - at)), at);
    }
    this.#reservedEnd = end;
  }

  /** Writes the header, which makes the file readable. Everything appended so far counts as acknowledged. */
  async seal(): Promise<void> {
    await this.#write(
      encodeHeader({
        groupId: this.#groupId,
        pad: this.#pad,
        carried: this.#ordinal,
        length: this.bytes,
        isEncrypted: !!this.#cipher,
      }),
      0,
    );
    this.#sealedAt = this.#end;
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#file.close();
    return this.#closed;
  }
}
