/** A log with two writes in flight: when it uses them, and what a crash, a failure or a lost write then leaves. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { Overlap } from '../../../../src/protocols/pbft/driver/disk-pace.ts';
import { readLog } from '../../../../src/protocols/pbft/driver/log-frames.ts';
import { logName, openLog } from '../../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { pageBytes } from '../../../../src/storage/disk-page.ts';
import { CrashingFiles, idle, type Operation, sectorBytes, systemError } from './crashing-files.ts';

const groupId = new Uint8Array(32).fill(7);

/** A log on a slow disk that has written records 1 to 3, and has 4 and 5 in flight. */
async function busyLog(recordBytes = 1_200) {
  const files = new CrashingFiles();
  files.writeMs = 5;
  const opening = openLog(files, 'log', groupId, { reserveBytes: 16 * pageBytes });
  await files.settle();
  const log = await opening;
  const failures: unknown[] = [];
  log.listen({ onDurable: () => undefined, onFailed: (error) => failures.push(error.data['code']) });
  let seq = 0;
  const append = async (bytes = recordBytes) => {
    log.append({ kind: 'proposal', epoch: 0, seq: ++seq, view: 0, bytes: new Uint8Array(bytes).fill(seq) });
    await idle();
  };
  await append();
  await files.settle();
  await append();
  await append();
  await files.settle();
  await append();
  await append();
  const [first, second] = files.pending as [Operation, Operation];
  return { files, log, failures, append, first, second };
}

function sequencesIn(content: Uint8Array | undefined): number[] | string {
  const found = readLog(Uint8Array.from(content!), groupId);
  return found.ok ? found.records.map(({ seq }) => seq) : found.why;
}

describe('two writes in flight', () => {
  it('share no page, and a third waits for one of them', async () => {
    const { files, append, first, second } = await busyLog();
    expect([first.offset % pageBytes, first.length, second.offset - first.offset]).toEqual([0, pageBytes, pageBytes]);
    await append();
    await append();
    expect(files.pending).toEqual([first, second]);
    await files.step();
    expect(files.pending.map(({ offset }) => offset - first.offset)).toEqual([pageBytes, 2 * pageBytes]);
  });

  it('are acknowledged in order, whichever ends first', async () => {
    const { files, log } = await busyLog();
    await files.step(1);
    expect(log.durable).toBe(3);
    await files.step();
    expect(log.durable).toBe(5);
  });

  it('leave a prefix with all that was acknowledged, however both are torn', async () => {
    const found = new Set<string>();
    for (const ended of [undefined, 1]) {
      const { files } = await busyLog();
      if (ended !== undefined) await files.step(ended);
      for (let seed = 1; seed <= 200; seed++)
        found.add(`${sequencesIn(files.crashed(seededRng(seed)).content(logName))}`);
    }
    expect([...found].sort()).toEqual(['1,2,3', '1,2,3,4', '1,2,3,4,5']);
  });

  it('show any lost sector of a write that had ended before they began', async () => {
    const { files, append, second } = await busyLog();
    await files.step();
    await append();
    await files.settle();
    // The sixth record was written after the fourth was on disk, and beside the fifth.
    for (let at = sectorBytes; at < second.offset; at += sectorBytes) {
      expect(sequencesIn(files.content(logName)!.fill(0, at, at + sectorBytes))).toMatch(/shows that it was on disk/);
    }
  });

  it.each([0, 1])('acknowledge nothing more once write %i fails, and close only after both', async (failing) => {
    const { files, log, failures } = await busyLog();
    files.take(failing).fail(systemError('EIO'));
    const closing = log.close();
    await idle();
    expect(files.pending.map(({ type }) => type)).not.toContain('close');
    await files.settle();
    await closing;
    expect({ failures, durable: log.durable }).toEqual({ failures: ['EIO'], durable: 3 + failing });
  });

  it('do not begin in the middle of a batch that is written in pieces', async () => {
    const { files, append } = await busyLog();
    await files.settle();
    await append(3 << 20);
    await append();
    expect(files.pending).toHaveLength(1);
    await files.settle();
    expect(sequencesIn(files.content(logName))).toEqual([1, 2, 3, 4, 5, 6, 7]);
  });

  it('pause for a compaction, although the load does not', async () => {
    const { files, log, append } = await busyLog();
    log.append({ kind: 'checkpoint', epoch: 0, seq: 5, view: 0, bytes: new Uint8Array(8) });
    for (let round = 0; round < 40; round++) {
      log.compact();
      await append();
      await files.step();
    }
    expect(sequencesIn(files.content(logName)).slice(0, 3)).toEqual([5, 6, 7]);
  });

  it('end with the load, and so does the filling of pages', async () => {
    const { files, append } = await busyLog(64);
    for (let lone = 0; lone < 20; lone++) {
      await files.settle();
      await append();
    }
    expect(files.pending.map(({ length }) => length)).toEqual([128]);
  });
});

describe('the share of writes that overlap, under constant load', () => {
  /** `endOf` is given the time at which a write begins, and that at which the one before it ends. */
  function shareOn(endOf: (began: number, previousEnded: number) => number): number {
    const overlap = new Overlap();
    let [previous, overlapping] = [{ began: 0, ended: 0 }, 0];
    for (let write = 0; write < 10_000; write++) {
      overlap.noteBusy();
      const began = overlap.isWorthwhile ? (previous.began + previous.ended) / 2 : previous.ended;
      if (began < previous.ended) overlapping++;
      const span = { began, ended: Math.max(previous.ended, endOf(began, previous.ended)) };
      overlap.note(span, previous.ended);
      previous = span;
    }
    return overlapping / 10_000;
  }
  const rng = seededRng(1);
  const jittered = (ms: number): number => ms * (0.7 + 0.6 * rng.float()) + (rng.below(500) === 0 ? 200 : 0);

  it('is large on a slow disk that works on both', () => {
    expect(shareOn((began) => began + jittered(4))).toBeGreaterThan(0.9);
  });

  it('is large there also if a busy event loop notices many ends late', () => {
    expect(shareOn((began) => began + jittered(4) + (rng.below(4) === 0 ? 12 * rng.float() : 0))).toBeGreaterThan(0.9);
  });

  it('is small on one that makes one write at a time', () => {
    expect(shareOn((began, previousEnded) => Math.max(began, previousEnded) + jittered(4))).toBeLessThan(0.05);
  });

  it('is none on a quick disk', () => {
    expect(shareOn((began) => began + 0.3)).toBe(0);
  });
});
