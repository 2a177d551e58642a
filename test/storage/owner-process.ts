/** Does to a directory what its parent asks. The arguments are the directory, and the URL of a `data-dir` module. */
import { readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { openChunkFile } from '../../src/storage/chunk-file.ts';
import type { ChunkStore } from '../../src/storage/chunk-store.ts';
import { type LogFile, openLogFiles } from '../../src/storage/log-files.ts';

const [dir, source = '../../src/storage/data-dir.ts'] = process.argv.slice(2) as [string, string?];
const { lockDataDir } = await import(source);
let log: LogFile | undefined;
let store: ChunkStore | undefined;
let round = 0;

const acts = {
  lock: () => lockDataDir(dir),
  read() {
    for (const name of readdirSync(dir)) readFileSync(join(dir, name));
  },
  /** Blocks the event loop, and so the renewal, until the standard input ends. */
  readAndBlock() {
    acts.read();
    writeSync(1, 'blocked');
    readFileSync(0);
  },
  async append() {
    log ??= await (await openLogFiles(dir)).create('a.log');
    await log.write(Buffer.from('confirmed'), 0);
  },
  /** Fills the chunks `0` to `99` with the number of this call. That is enough to make the log start again. */
  async fill() {
    store ??= await openChunkFile(join(dir, 'a.db'));
    round++;
    for (let name = 0; name < 100; name++) store.put(`${name}`, new Uint8Array(90_000).fill(round));
    await store.flush();
    // This changes no page, and returns after the checkpoint.
    store.delete('none');
    await store.flush();
  },
};
export type Act = keyof typeof acts;

process.on('disconnect', () => process.exit());
process.on('message', async (act: Act) => {
  try {
    await acts[act]();
    process.send!('done');
  } catch (error) {
    process.send!((error as { code: string }).code);
  }
});
