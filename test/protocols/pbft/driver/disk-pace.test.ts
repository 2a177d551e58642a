import { describe, expect, it } from 'vitest';
import { DiskPace, maxBlockingBytes } from '../../../../src/protocols/pbft/driver/disk-pace.ts';
import { openLog } from '../../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { MemoryFiles } from '../../../../src/testing/memory-files.ts';

/** Returns for how long these writes block, each. */
function blocked(durations: number[], pace = new DiskPace()): number[] {
  return durations.flatMap((ms) => {
    const blocks = pace.mayBlock;
    pace.note(ms, blocks);
    return blocks ? [ms] : [];
  });
}
const times = (count: number, ms: number): number[] => Array(count).fill(ms);

describe('the pace of a disk', () => {
  it('never lets a slow disk block, and a quick one after it has proved itself', () => {
    expect(blocked(times(1_000, 1.5))).toEqual([]);
    expect(blocked(times(100, 0.25))).toHaveLength(78);
  });

  it('stops blocking when the disk becomes slow', () => {
    const pace = new DiskPace();
    blocked(times(1_000, 0.25), pace);
    expect(blocked(times(1_000, 10), pace)).toEqual([10, 10]);
  });

  it('blocks for about a millisecond a write if the disk stalls again and again', () => {
    const durations = Array.from({ length: 100_000 }, (_, at) => (at % 100 === 99 ? 500 : 0.25));
    expect(blocked(durations).reduce((sum, ms) => sum + ms)).toBeLessThan(durations.length + 500);
  });

  it('soon forgets a time in which the event loop was busy', () => {
    expect(blocked([...times(10_000, 50), ...times(100, 0.25)])).toHaveLength(78);
  });
});

describe('a log on a quick disk', () => {
  async function quickLog() {
    const disk = { now: 0, tookMs: 0.1, isBroken: false, writes: [] as string[] };
    const files = new MemoryFiles(undefined, { now: () => disk.now });
    const create = files.create.bind(files);
    files.create = async (name) => {
      const file = await create(name);
      const write = (how: string, bytes: Uint8Array, offset: number) => {
        if (disk.isBroken) throw Object.assign(new Error('EIO'), { code: 'EIO' });
        disk.writes.push(how);
        disk.now += disk.tookMs;
        void file.write(Uint8Array.from(bytes), offset);
        return bytes.length;
      };
      return {
        close: () => file.close(),
        write: async (bytes, offset) => write('pool', bytes, offset),
        writeNow: (bytes, offset) => write('blocking', bytes, offset),
      };
    };
    const open = () => openLog(files, 'log', new Uint8Array(32), { reserveBytes: 4_096 });
    const log = await open();
    let next = Promise.withResolvers<number>();
    log.listen({ onDurable: (position) => next.resolve(position), onFailed: (error) => next.reject(error) });
    let seq = 0;
    const append = (bytes = 100) => {
      next = Promise.withResolvers();
      log.append({ kind: 'proposal', epoch: 0, seq: ++seq, view: 0, bytes: new Uint8Array(bytes) });
      return next.promise;
    };
    while (seq < 20) await append();
    disk.writes.length = 0;
    return { disk, log, append, open };
  }

  it('writes the records of one round of the event loop together, without the pool', async () => {
    const { disk, log, append, open } = await quickLog();
    void append();
    for (let hop = 0; hop < 20; hop++) await undefined;
    expect(log.durable).toBe(20);
    expect(await append()).toBe(22);
    expect(disk.writes).toEqual(['blocking']);
    await log.close();
    expect((await open()).recovered).toHaveLength(22);
  });

  it('gives the pool a large batch, and everything after a stall', async () => {
    const { disk, append } = await quickLog();
    await append(maxBlockingBytes + 1);
    disk.tookMs = 100;
    await append();
    await append();
    expect(disk.writes).toEqual(['pool', 'blocking', 'pool']);
  });

  it('fails, and acknowledges nothing, when a blocking write fails', async () => {
    const { disk, log, append } = await quickLog();
    disk.isBroken = true;
    await expect(append()).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE', data: { code: 'EIO' } });
    expect(log.durable).toBe(20);
  });
});
