import type { LogFile } from '../../src/storage/log-files.ts';
import { MemoryFiles } from '../../src/testing/memory-files.ts';

/** A disk that can be full, or fail. */
export class SmallDisk extends MemoryFiles {
  isFull = false;
  written = 0;
  /** The code of the error with which a write fails, after its bytes have reached the page cache. */
  writeError: string | undefined;
  /** The code of the error with which a sync of the directory fails. It needs a file descriptor. */
  syncError: string | undefined;

  override async sync(): Promise<void> {
    if (this.syncError !== undefined) throw Object.assign(new Error(this.syncError), { code: this.syncError });
    await super.sync();
  }

  override async create(name: string): Promise<LogFile> {
    const file = await super.create(name);
    return {
      close: () => file.close(),
      write: async (bytes, offset) => {
        if (this.isFull) throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
        this.written += bytes.length;
        const count = await file.write(bytes, offset);
        if (this.writeError !== undefined) throw Object.assign(new Error(this.writeError), { code: this.writeError });
        return count;
      },
    };
  }
}
