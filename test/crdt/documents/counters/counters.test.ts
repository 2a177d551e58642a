import { createRequire } from 'node:module';
import { describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { foldAfter } from '../../../../src/crdt/documents/counters/checkpoint.ts';
import { countersOf } from '../../../../src/crdt/documents/counters/counters.ts';
import { rootName } from '../../../../src/crdt/documents/counters/totals.ts';
import { CounterWriter } from '../../../../src/crdt/documents/counters/writer.ts';
import { updatesOf } from '../edits.ts';
import { type Copy, liveBytesOf, open, send, structsOf, valuesOf } from './copies.ts';

const most = Number.MAX_SAFE_INTEGER;
const start = (id: string, ...from: Y.Doc[]): Copy => open(new CounterWriter(id), ...from);
const refusal = (code: string, text: string) =>
  expect.objectContaining({ code, message: expect.stringContaining(text) });

/** Starts the till so many times, and sells one tea each time. */
function restarted(times: number, from: Y.Doc = new Y.Doc()): Copy {
  const till = start('till', from);
  till.getCounter('tea').add(-1);
  return times === 1 ? till : restarted(times - 1, till);
}

it('merges adds that were made apart, and lists the counters by name', () => {
  const [north, south] = [start('north'), start('south')];
  north.getCounter('tea').add(10);
  north.getCounter('tea').add(-1);
  south.getCounter('tea').add(-2);
  south.getCounter('cake').add(0);
  expect(north.getCounter('unused').value).toBe(0);
  send(north, south);
  send(south, north);
  for (const copy of [north, south])
    expect(Object.entries(valuesOf(copy))).toEqual([
      ['cake', 0],
      ['tea', 7],
    ]);
});

it('leaves a document alone until a counter is used, and writes nothing for a reader', () => {
  const reader = start('reader');
  expect(reader.share.size).toBe(0);
  send(restarted(1), reader);
  const updates = updatesOf(reader);
  expect(valuesOf(reader)).toEqual({ tea: -1 });
  reader.destroy();
  expect(updates).toEqual([]);
});

it('takes part in a transaction, and shows its adds there at once', () => {
  const stock = start('till');
  const tea = stock.getCounter('tea');
  const updates = updatesOf(stock);
  const seen: unknown[] = [];
  tea.observe((value, { origin }) => seen.push([value, origin]));
  stock.transact(() => {
    tea.add(5);
    tea.add(-1);
    stock.getMap('orders').set('first', tea.value);
  }, 'sale');
  expect([updates.length, seen, stock.getMap('orders').get('first')]).toEqual([1, [[4, 'sale']], 4]);
});

it('tells an observer of each change of its value and of nothing else, until it unsubscribes', () => {
  let till = restarted(1);
  const office = start('office', till);
  const seen: unknown[] = [];
  const unsubscribe = office.getCounter('tea').observe((value, { local }) => seen.push([value, local]));
  for (let starts = 0; starts < 2 * foldAfter; starts++) {
    till = start('till', till);
    till.getCounter('cake').add(1);
    send(till, office);
  }
  office.getCounter('tea').add(10);
  send(restarted(1, till), office);
  unsubscribe();
  office.getCounter('tea').add(1);
  expect(seen).toEqual([
    [9, true],
    [8, false],
  ]);
});

it('shows the new value to the observers of other types, and lets them add', () => {
  const till = restarted(1);
  const office = start('office', till);
  const tea = office.getCounter('tea');
  expect(tea.value).toBe(-1);
  office.getMap('orders').observe(() => tea.add(-tea.value));
  till.transact(() => {
    till.getMap('orders').set('first', 1);
    till.getCounter('tea').add(-1);
  });
  send(till, office);
  expect(tea.value).toBe(0);
});

it('can start within an observer of a change that has moved its checkpoint', () => {
  const till = restarted(foldAfter + 1);
  let writer = new CounterWriter('page');
  const doc = start('page', till);
  const tea = countersOf(doc, () => writer).getCounter('tea');
  const startAndAdd = (): void => {
    writer = new CounterWriter('page');
    tea.add(100);
  };
  startAndAdd();
  startAndAdd();
  doc.getMap('orders').observe(startAndAdd);
  const later = start('till', doc);
  later.getMap('orders').set('first', 1);
  later.getCounter('tea').add(-1);
  send(later, doc);
  expect(tea.value).toBe(300 - foldAfter - 2);
});

it('works in a document of the other build of Yjs', () => {
  // Yjs prints a warning when it is loaded twice.
  using _ = vi.spyOn(console, 'error').mockReturnValue();
  const required: typeof Y = createRequire(import.meta.url)('yjs');
  const doc = new required.Doc();
  expect(doc).not.toBeInstanceOf(Y.Doc);
  required.applyUpdate(doc, Y.encodeStateAsUpdate(restarted(foldAfter + 2)));
  const writer = new CounterWriter('till');
  const tea = countersOf(doc, () => writer).getCounter('tea');
  tea.add(100);
  const copy = start('office');
  Y.applyUpdate(copy, required.encodeStateAsUpdate(doc));
  expect([tea.value, valuesOf(copy)]).toEqual([82, { tea: 82 }]);
});

describe('size', () => {
  it('stays the same through restarts, apart from two structs that Yjs keeps for each', () => {
    const young = restarted(3 * foldAfter);
    const old = restarted(100, young);
    expect(valuesOf(old)).toEqual({ tea: -148 });
    // The numbers in it have more digits.
    expect(liveBytesOf(old)).toBeLessThan(1.1 * liveBytesOf(young));
    expect(structsOf(old) - structsOf(young)).toBeLessThanOrEqual(2 * 100);
  });

  it('stays the same when one start opens the document again and again, also twice at a time', () => {
    const writer = new CounterWriter('till');
    const disk = new Y.Doc();
    for (let round = 0; round < 50; round++) {
      for (const handle of [open(writer, disk), open(writer, disk)]) {
        handle.getCounter('tea').add(-1);
        send(handle, disk);
        // The second handle was opened before this add, so it must not take the sheet.
        handle.destroy();
      }
    }
    expect(valuesOf(open(writer, disk))).toEqual({ tea: -100 });
    expect(disk.getArray(rootName).length).toBeLessThanOrEqual(4);
  });

  it('does not follow the number of adds, also where writers take turns', () => {
    const rng = seededRng(1);
    const tills = [start('north'), start('south')] as const;
    for (const [at, till] of tills.entries()) {
      till.on('update', (update, origin) => origin ?? Y.applyUpdate(tills[1 - at] as Copy, update, 'peer'));
    }
    for (let sale = 0; sale < 4_000; sale++) tills[sale % 2]?.getCounter(`item ${rng.below(50)}`).add(1);
    for (const till of tills) {
      expect(Object.values(valuesOf(till)).reduce((sum, value) => sum + value)).toBe(4_000);
      expect(structsOf(till)).toBeLessThanOrEqual(2 * (2 * 50 + 3));
    }
  });
});

describe('a writer whose history forks', () => {
  const merged = (...copies: Y.Doc[]) => valuesOf(start('office', ...copies));

  it('loses nothing when it returns to an old backup, or to no copy at all', () => {
    const backup = restarted(20);
    const latest = restarted(50, backup);
    expect(merged(latest, restarted(foldAfter, backup))).toEqual({ tea: -70 - foldAfter });
    expect(merged(latest, restarted(foldAfter))).toEqual({ tea: -70 - foldAfter });
  });

  it('keeps an add that only a peer had when it crashed, and beyond the limit loses only that one', () => {
    const till = restarted(20);
    const disk = start('till', till);
    till.getCounter('tea').add(-1_000);
    const atLimit = restarted(foldAfter, disk);
    expect(merged(till, atLimit)).toEqual({ tea: -1_020 - foldAfter });
    expect(merged(till, restarted(1, atLimit))).toEqual({ tea: -21 - foldAfter });
  });

  it('keeps the adds of a document that stays open while its writer starts elsewhere', () => {
    const tab = restarted(1);
    for (let starts = 0; starts < 3 * foldAfter; starts++) {
      const other = restarted(1, tab);
      tab.getCounter('tea').add(-1);
      send(other, tab);
    }
    expect(valuesOf(tab)).toEqual({ tea: -1 - 6 * foldAfter });
  });
});

describe('bad input', () => {
  it.each([0.5, Number.NaN, Number.POSITIVE_INFINITY, most + 1, '1', 1n, undefined])('refuses to add %s', (amount) => {
    const stock = start('till');
    const updates = updatesOf(stock);
    expect(() => stock.getCounter('tea').add(amount as number)).toThrow(refusal('INVALID_ARGUMENT', 'an integer'));
    expect(updates).toEqual([]);
  });

  it.each(['', '\ud83c', 7, undefined])('refuses the name %j', (name) => {
    expect(() => start('till').getCounter(name as string)).toThrow(refusal('INVALID_ARGUMENT', 'name of a counter'));
  });

  it('refuses a listener that is no function, and an add to a closed document', () => {
    const stock = restarted(1);
    const tea = stock.getCounter('tea');
    expect(() => tea.observe(undefined as never)).toThrow(refusal('INVALID_ARGUMENT', 'a function'));
    stock.destroy();
    expect(() => tea.add(1)).toThrow(refusal('STOPPED', 'closed'));
    expect(tea.value).toBe(-1);
  });

  it('refuses to leave the exact numbers, and comes back exactly if a merge has left them', () => {
    const [north, south] = [start('north'), start('south')];
    for (const shop of [north, south]) shop.getCounter('tea').add(most);
    expect(() => north.getCounter('tea').add(1)).toThrow(refusal('LIMIT_EXCEEDED', '2^53'));
    send(north, south);
    const office = start('office', south);
    for (const amount of [-most, -most, 3]) office.getCounter('tea').add(amount);
    let later = office;
    for (let starts = 0; starts < foldAfter + 2; starts++) {
      later = start('office', later);
      later.getCounter('tea').add(1);
    }
    expect([valuesOf(office), valuesOf(later)]).toEqual([{ tea: 3 }, { tea: 5 + foldAfter }]);
  });
});
