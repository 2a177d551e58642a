import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { QuorateError } from '../../../../src/base/errors.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import type { DocumentCopy } from '../../../../src/protocols/documents/copies/document-copy.ts';
import { DocumentStore } from '../../../../src/protocols/documents/copies/document-store.ts';
import { MemoryChunkStore } from '../../../../src/storage/chunk-store.ts';
import { WriteBehindStore } from '../../../../src/storage/write-behind.ts';
import { pick } from '../../../crdt/documents/edits.ts';
import { ManualClock } from '../../../manual-clock.ts';
import { seeds } from '../../../simulation/seeds.ts';

const unusable = { code: 'DATA_DIR_UNUSABLE' };
const fail = (why: unknown) => expect.unreachable(String(why));
const settled = () => new Promise((resolve) => setImmediate(resolve));
const textOf = (copy: DocumentCopy) => copy.doc.getText('text');
const add = (copy: DocumentCopy, words: string) => textOf(copy).insert(textOf(copy).length, words);

/** A disk that can be full or hang, and that outlives the stores on it. */
class Disk extends MemoryChunkStore {
  isFull = false;
  hang: Promise<void> | undefined;
  writes = 0;
  writtenBytes = 0;

  async write(changes: ReadonlyMap<string, Uint8Array | undefined>): Promise<void> {
    await this.hang;
    if (this.isFull) throw new QuorateError('DATA_DIR_UNUSABLE', 'The disk is full.');
    this.writes++;
    for (const [name, bytes] of changes) {
      this.writtenBytes += bytes?.length ?? 0;
      if (bytes === undefined) this.delete(name);
      else this.put(name, bytes);
    }
  }

  /** Starts a node on this disk. */
  start() {
    const clock = new ManualClock();
    const logged: string[] = [];
    const store = new DocumentStore({
      open: async () => new WriteBehindStore(this),
      clock,
      log: (level, message) => logged.push(`${level}: ${message}`),
      onError: fail,
    });
    return { store, clock, logged, open: (name = 'plan') => store.open(name, new Y.Doc()) };
  }

  /** What a node would find after a crash now. */
  async text(name = 'plan'): Promise<string> {
    return textOf(await this.start().open(name)).toString();
  }
}

it('lists, opens and removes documents with any name, also without a disk', async () => {
  const store = new DocumentStore({ clock: new ManualClock(), log: fail, onError: fail });
  const many = Array.from({ length: 100 }, (_, index) => `note ${index}`);
  const names = ['', '../plan', 'Plan', 'plan', '\ud800', '\ud801', '\ufeff', '計画'.repeat(500), ...many];
  for (const [index, name] of names.entries()) {
    const copy = await store.open(name, new Y.Doc());
    add(copy, String(index));
    await copy.close();
  }
  await (await store.open('never edited', new Y.Doc())).close();
  expect(await store.list()).toEqual(names.toSorted());
  expect([await store.remove('Plan'), await store.remove('Plan')]).toEqual([true, false]);
  const copies = await Promise.all(names.map((name) => store.open(name, new Y.Doc())));
  expect(copies.map((copy) => textOf(copy).toString())).toEqual(
    names.map((_, index) => (index === 2 ? '' : `${index}`)),
  );
  await expect(store.remove('plan')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await store.close();
  await expect(store.list()).rejects.toMatchObject({ code: 'STOPPED' });
});

it('writes the changes of all documents together, a moment later', async () => {
  const disk = new Disk();
  const { open, clock, store } = disk.start();
  const [plan, notes] = [await open(), await open('notes')];
  for (const copy of [plan, notes, plan]) {
    add(copy, 'a');
    await settled();
  }
  expect(disk.writes).toBe(0);
  clock.turn(100);
  await settled();
  expect([disk.writes, await disk.text(), await disk.text('notes')]).toEqual([1, 'aa', 'a']);
  add(notes, 'b');
  await store.close();
  expect([await disk.text('notes'), clock.pending]).toEqual(['ab', 0]);
});

it.each(['saved', 'close'] as const)('includes the change whose observer calls %s', async (method) => {
  const disk = new Disk();
  const copy = await disk.start().open();
  await new Promise((resolve) => {
    textOf(copy).observe(() => resolve(copy[method]()));
    add(copy, 'a');
  });
  expect(await disk.text()).toBe('a');
});

it('stores and writes in proportion to the document, not its history', async () => {
  const disk = new Disk();
  const copy = await disk.start().open();
  add(copy, 'a'.repeat(100_000));
  let most = 0;
  for (let edits = 0; edits < 2_000; edits++) {
    copy.doc.getMap('map').set('status', `${edits}`.repeat(100));
    await copy.saved();
    most = Math.max(most, disk.bytes);
  }
  expect(most).toBeLessThan(210_000);
  expect(disk.writtenBytes).toBeLessThan(2_000 * 400 * 3);
  textOf(copy).delete(1, 99_999);
  await copy.saved();
  expect([disk.bytes < 1_000, await disk.text()]).toEqual([true, 'a']);
});

describe('a full disk', () => {
  it('is reported, and writing resumes by itself, also for a document that was closed meanwhile', async () => {
    const disk = new Disk();
    const { open, clock, store, logged } = disk.start();
    const [plan, notes] = [await open(), await open('notes')];
    add(plan, 'a');
    await plan.saved();
    disk.isFull = true;
    for (const copy of [plan, notes]) add(copy, 'b');
    await expect(plan.saved()).rejects.toMatchObject(unusable);
    await expect(notes.close()).rejects.toMatchObject(unusable);
    expect([store.problem, await store.list()]).toEqual(['The disk is full.', ['notes', 'plan']]);
    disk.isFull = false;
    clock.turn(8_000);
    await settled();
    expect([store.problem, await disk.text(), await disk.text('notes')]).toEqual([undefined, 'ab', 'b']);
    expect(logged).toEqual([expect.stringMatching(/^error.*is full/), expect.stringMatching(/^info.*again/)]);
  });

  it('is logged when the node stops', async () => {
    const disk = Object.assign(new Disk(), { isFull: true });
    const { open, clock, store, logged } = disk.start();
    add(await open(), 'a');
    await store.close();
    expect([logged.at(-1), clock.pending]).toEqual([expect.stringMatching(/^error.*without having saved/), 0]);
  });
});

it('does not wait for good for a disk that hangs', async () => {
  const disk = new Disk();
  const { open, clock, store } = disk.start();
  const copy = await open();
  const { promise, resolve } = Promise.withResolvers<void>();
  disk.hang = promise;
  add(copy, 'a');
  const saving = copy.saved();
  await settled();
  const waiting = Promise.allSettled([saving, open('notes')]);
  await settled();
  clock.turn(10_000);
  expect(await waiting).toMatchObject([{ reason: unusable }, { reason: unusable }]);
  expect(store.problem).toContain('not answered');
  resolve();
  await copy.saved();
  expect([store.problem, await disk.text(), await store.list()]).toEqual([undefined, 'a', ['plan']]);
});

it.each([0, 1])('keeps the changes after a lost record (%i) until a peer has filled the gap', async (lost) => {
  const disk = new Disk();
  const first = await disk.start().open();
  let ofPeer = first.diff() as Uint8Array;
  for (const word of ['a', 'b', 'c']) {
    ofPeer = first.diff() as Uint8Array;
    add(first, word);
    await first.saved();
  }
  disk.delete(disk.names('u/', 3)[lost] as string);
  const second = disk.start();
  const damaged = await second.open();
  expect([textOf(damaged).toString(), second.logged]).toEqual(['a'.repeat(lost), [expect.stringContaining('is lost')]]);
  await second.store.close();
  const third = await disk.start().open();
  third.apply(ofPeer, 'peer');
  await third.saved();
  expect([textOf(third).toString(), await disk.text()]).toEqual(['abc', 'abc']);
});

it('leaves a document of a newer format alone', async () => {
  const disk = new Disk();
  const copy = await disk.start().open();
  add(copy, 'a');
  await copy.close();
  disk.put(disk.names('u/', 1)[0] as string, Uint8Array.of(2, 99));
  await expect(disk.text()).rejects.toMatchObject({ ...unusable, message: expect.stringContaining('newer version') });
  expect(disk.writes).toBe(1);
});

it.each(seeds(5))('loses nothing saved under closes, removals, a full disk and crashes (seed %i)', async (seed) => {
  const rng = seededRng(seed);
  const disk = new Disk();
  let node = disk.start();
  const documents = ['a', 'b'].map((name) => ({
    name,
    text: '',
    saved: '',
    copy: undefined as DocumentCopy | undefined,
  }));
  const calls: Promise<unknown>[] = [];
  for (let step = 0; step < 600; step++) {
    const it = pick(rng, documents);
    it.copy ??= await node.open(it.name);
    const { copy, text } = it;
    expect(textOf(copy).toString()).toBe(text);
    const note = (call: Promise<void>): void => {
      const succeeded = (): void => {
        if (text.length > it.saved.length) it.saved = text;
      };
      calls.push(call.then(succeeded, (error) => expect(error).toMatchObject(unusable)));
    };
    const action = rng.below(40);
    if (action < 20) {
      add(copy, `${step},`.repeat(pick(rng, [1, 1, 2_000])));
      it.text = textOf(copy).toString();
    } else if (action < 25) note(copy.saved());
    else if (action < 30) {
      note(copy.close());
      it.copy = undefined;
    } else if (action < 33) disk.isFull = rng.below(3) === 0;
    else if (action < 37) node.clock.turn(1_000);
    else if (action === 37) {
      note(copy.close());
      const isRemoved = await node.store.remove(it.name).then(
        () => true,
        () => false,
      );
      await settled();
      Object.assign(it, { copy: undefined }, isRemoved && { text: '', saved: '' });
    } else {
      await settled();
      node = disk.start();
      for (const each of documents) {
        const found = await disk.text(each.name);
        expect([found.startsWith(each.saved), each.text.startsWith(found)]).toEqual([true, true]);
        Object.assign(each, { copy: undefined, text: found, saved: found });
      }
    }
    for (let ticks = rng.below(12); ticks > 0; ticks--) await undefined;
  }
  disk.isFull = false;
  await node.store.close();
  await Promise.all(calls);
  for (const { name, text } of documents) expect(await disk.text(name)).toBe(text);
});
