import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { FeedStore } from '../../../src/crdt/feeds/feed-store.ts';
import { FeedJournal, feedsName } from '../../../src/protocols/replication/feed-journal.ts';
import type { LogFiles } from '../../../src/storage/log-files.ts';
import { MemoryFiles } from '../../../src/testing/memory-files.ts';
import { exchange, mesh, storeOf } from '../../crdt/feeds/feed-harness.ts';
import { ManualClock } from '../../manual-clock.ts';
import { CrashingFiles } from '../pbft/driver/crashing-files.ts';
import { SmallDisk } from '../small-disk.ts';

const clock = new ManualClock();
const told: string[] = [];

function open(files: LogFiles): Promise<FeedJournal> {
  const log = (level: string, message: string): void => void told.push(`${level}: ${message}`);
  return FeedJournal.open({ files, path: '/data', mesh, clock, log });
}

async function started(files: MemoryFiles, name = 'ada'): Promise<{ journal: FeedJournal; store: FeedStore }> {
  const journal = await open(files);
  const store = storeOf(name);
  journal.start(store);
  return { journal, store };
}

function write(store: FeedStore, value: number): void {
  store.set('entries', 'key', value);
  store.flush();
}

const valueIn = async (files: MemoryFiles, author?: string): Promise<unknown> =>
  (await open(files.copy())).former.find((feed) => author === undefined || feed.author === author)?.entries.get('key');

/** Lets all that waits for the disk run. */
const idle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('the feeds on disk', () => {
  it('are rewritten on a system that replaces no open file', async () => {
    const files = new CrashingFiles();
    const opening = open(files);
    await files.settle();
    const [journal, store] = [await opening, storeOf('ada')];
    journal.start(store);
    await files.settle();
    const before = files.content(feedsName);
    write(store, 1);
    clock.turn(60_000);
    clock.turn(250);
    await files.settle();
    expect(journal.failure).toBeUndefined();
    expect(files.content(feedsName)).not.toEqual(before);
    await Promise.all([journal.close(), files.settle()]);
  });

  it('hold what was written before `synced`, and the rest a moment later', async () => {
    const files = new MemoryFiles();
    const { journal, store } = await started(files);
    write(store, 1);
    await journal.synced();
    expect(await valueIn(files)).toBe(1);
    write(store, 2);
    await idle();
    expect(await valueIn(files)).toBe(1);
    clock.turn(250);
    await idle();
    expect(await valueIn(files)).toBe(2);
    await journal.close();
  });

  it('wait for the values that their entries name', async () => {
    const files = new MemoryFiles();
    const [journal, store] = [await open(files), storeOf('ada')];
    let flushed = Promise.resolve();
    journal.start(store, () => flushed);
    write(store, 1);
    await journal.synced();
    const slow = Promise.withResolvers<void>();
    flushed = slow.promise;
    write(store, 2);
    const synced = journal.synced();
    await idle();
    expect(await valueIn(files)).toBe(1);
    slow.resolve();
    await synced;
    expect(await valueIn(files)).toBe(2);
    await journal.close();
  });

  it('are not written after `close`, when the directory may have another owner', async () => {
    const files = new SmallDisk();
    const { journal, store } = await started(files);
    write(store, 1);
    await journal.synced();
    // The last write makes the file so long that the next one would rewrite it.
    for (let key = 0; key < 40; key++) store.set('entries', `key-${key}`, 'x'.repeat(30_000));
    store.flush();
    await journal.close();
    const { written } = files;
    await journal.synced();
    expect(files.written).toBe(written);
  });

  it('do not grow with what was overwritten', { tags: ['large'] }, async () => {
    const files = new SmallDisk();
    const { journal, store } = await started(files);
    for (let value = 0; value < 20_000; value++) {
      store.set('entries', `key-${value % 10}`, { value, text: 'x'.repeat(200) });
      store.flush();
      if (value % 10 === 0) await journal.synced();
    }
    expect(files.written).toBeGreaterThan(2 << 20);
    expect((await files.read(feedsName))?.length).toBeLessThan(1.5 * 2 ** 20);
    await journal.close();
  });

  it('refuse with an error while the disk is full, and have everything when it is not', async () => {
    const files = new SmallDisk();
    const { journal, store } = await started(files);
    write(store, 1);
    await journal.synced();
    files.isFull = true;
    write(store, 2);
    const refused = { code: 'DATA_DIR_UNUSABLE', data: { code: 'ENOSPC' } };
    await expect(journal.synced()).rejects.toMatchObject(refused);
    await expect(journal.synced()).rejects.toThrow('/data cannot be used: the disk is full. Free some space.');
    clock.turn(1_000);
    await idle();
    await expect(journal.synced()).rejects.toMatchObject(refused);
    expect(await valueIn(files)).toBe(1);
    files.isFull = false;
    clock.turn(1_000);
    await idle();
    await journal.synced();
    expect(await valueIn(files)).toBe(2);
    expect(told.splice(0).map((line) => line.split(' ')[0])).toEqual(['error:', 'warn:']);
    await journal.close();
  });

  it('refuse with an error while the disk hangs, and have everything when it answers', async () => {
    const files = new MemoryFiles();
    const disk = Promise.withResolvers<void>();
    files.sync = () => disk.promise;
    const { journal, store } = await started(files);
    await idle();
    write(store, 1);
    const synced = journal.synced();
    clock.turn(60_000); // The process was suspended.
    expect(journal.failure).toBeUndefined();
    for (let second = 0; second < 10; second++) clock.turn(1_000);
    expect(journal.failure?.message).toContain('a write has taken more than 10 s');
    await expect(synced).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
    disk.resolve();
    await idle();
    await journal.synced();
    expect(await valueIn(files)).toBe(1);
    expect(told.splice(0).map((line) => line.split(' ')[0])).toEqual(['error:', 'warn:']);
    await journal.close();
  });

  it('are set aside when they are damaged, and what can be read counts', async () => {
    const files = new MemoryFiles();
    const { journal, store } = await started(files);
    const other = storeOf('bo');
    write(other, 7);
    write(store, 1);
    exchange(store, other);
    await journal.synced();
    await journal.close();
    const content = (await files.read(feedsName)) as Uint8Array;
    content[100] = (content[100] as number) ^ 1;
    await (await files.create(feedsName)).write(content, 0);
    const again = await open(files);
    expect(again.former).toHaveLength(1);
    expect(told.splice(0)).toEqual([expect.stringMatching(/^error: feeds.log in \/data is damaged at byte \d+\./)]);
    expect(await files.read('feeds.damaged')).toEqual(content);
  });

  it('stay until other nodes have had time to take over what counts of them', async () => {
    const files = new MemoryFiles();
    const first = await started(files, 'bo');
    write(first.store, 7);
    await first.journal.close();
    for (const waitMs of [0, 59_000, 60_000]) {
      const { journal } = await started(files);
      clock.turn(waitMs);
      await idle();
      clock.turn(250);
      await journal.close();
      expect(await valueIn(files, first.store.self)).toBe(waitMs < 60_000 ? 7 : undefined);
    }
  });

  it('have all that was acknowledged, whenever the process is killed or the machine stops', async () => {
    const run = async (seed: number): Promise<void> => {
      const rng = seededRng(seed);
      let files = new CrashingFiles();
      let acknowledged = 0;
      let written = 0;
      for (let life = 1; life <= 3; life++) {
        const opening = open(files);
        await files.settle();
        const { former } = await opening;
        const found = former.map(({ entries }) => entries.get('key') as number);
        expect(Math.max(0, ...found)).toBeGreaterThanOrEqual(acknowledged);
        const store = storeOf('ada', { epoch: life });
        store.set('entries', 'key', Math.max(written, acknowledged));
        store.flush();
        (await opening).start(store);
        for (let steps = rng.below(30); steps > 0; steps--) {
          if (rng.below(2) === 0) {
            written += 1;
            const value = written;
            write(store, value);
            (await opening).synced().then(
              () => {
                acknowledged = Math.max(acknowledged, value);
              },
              () => undefined,
            );
          }
          await files.step(rng.below(4));
        }
        files = rng.below(2) === 0 ? files.killed() : files.crashed(rng);
      }
    };
    for (let seed = 1; seed <= 200; seed++) await run(seed);
    expect(told.splice(0).filter((line) => !line.includes('damaged'))).toEqual([]);
  });

  it("leave out a lost node's entries only while others have all that counts of them", async () => {
    const files = new MemoryFiles();
    const [journal, store, lost] = [await open(files), storeOf('ada'), storeOf('bo')];
    let isSuperseded = false;
    journal.start(store, undefined, { isLive: () => false, isSuperseded: () => isSuperseded });
    write(lost, 7);
    exchange(store, lost);
    await journal.synced();
    expect(await valueIn(files, lost.self)).toBe(7);
    isSuperseded = true;
    clock.turn(60_000);
    await journal.synced();
    expect(await valueIn(files, lost.self)).toBeUndefined();
    lost.set('members', 'back', true);
    lost.flush();
    exchange(store, lost);
    await journal.close();
    expect((await open(files)).former.map(({ entries }) => entries.get('key'))).toContain(7);
  });

  it('do not bring back whom the mesh has forgotten', async () => {
    const files = new MemoryFiles();
    const { journal, store } = await started(files);
    const other = storeOf('bo');
    write(other, 7);
    exchange(store, other);
    await journal.synced();
    expect(await valueIn(files, other.self)).toBe(7);
    store.forget(other.self);
    clock.turn(250);
    await idle();
    expect(await valueIn(files, other.self)).toBeUndefined();
    await journal.close();
  });
});
