import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { GuardedDocument } from '../../../src/crdt/documents/guarded-document.ts';
import { maxDepth, maxWaiting } from '../../../src/crdt/documents/limits.ts';
import { type Crafted, craft, type Id, loaded, newDoc, updatesOf } from './edits.ts';

const applied = { status: 'applied' };
const text = (words: string) => new Y.ContentString(words);
const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);

function guarded(client: number, maxBytes = 1 << 20) {
  const errors: unknown[] = [];
  const copy = new GuardedDocument(newDoc(client), maxBytes, (error) => errors.push(error));
  return Object.assign(copy, { errors, text: copy.doc.getText('text'), sent: updatesOf(copy.doc) });
}
const sync = (from: GuardedDocument, to: GuardedDocument) =>
  to.apply(from.diff(Y.encodeStateVector(to.doc)) as Uint8Array, 'peer');

describe('a malformed update', () => {
  const good: Crafted = { content: text('good') };
  const withGood = (...structs: Crafted[]): Uint8Array => craft([[[9, 0], good, ...structs]]);
  const types = Array.from({ length: maxDepth + 1 }, (_, depth) => ({
    parent: depth === 0 ? 'array' : ([9, 3 + depth] as Id),
    content: new Y.ContentType(new Y.Array()),
  }));
  const subdocument = Object.assign(new Y.ContentDoc(new Y.Doc()), { opts: { guid: 5 } });
  const cycle = craft([
    [[8, 0], { origin: [9, 0], content: text('a') }],
    [[9, 0], { origin: [8, 0], content: text('b') }],
  ]);
  const twice = craft([
    [[9, 0], good],
    [[9, 2], good],
  ]);

  // Client 1 has written 'hello' (clocks 0 to 4), and a key of a map (5).
  it.each([
    ['is empty', new Uint8Array(), 'cannot be decoded'],
    ['ends early', withGood().subarray(0, -1), 'cannot be decoded'],
    ['announces four billion structs', Uint8Array.of(1, 0xff, 0xff, 0xff, 0xff, 0x0f, 9, 0), 'cannot be decoded'],
    ['has an empty item', withGood({ content: text('') }), 'impossible id or length'],
    ['has an absurd length', withGood({ content: 2 ** 52 }), 'impossible id or length'],
    ['deletes an empty range', craft([], [[1, 2, 0]]), 'impossible id or length'],
    ['refers to itself', withGood({ origin: [9, 4], content: text('a') }), 'a later one'],
    ['has a cycle', cycle, 'build on each other'],
    ['overlaps itself', twice, 'twice'],
    ['joins two types', withGood({ origin: [1, 4], right: [1, 5], content: text('a') }), 'different types'],
    ['has a character for a parent', withGood({ parent: [1, 0], content: text('a') }), 'not a shared type'],
    ['puts a value before that of a key', withGood({ right: [1, 5], content: text('a') }), 'before another'],
    ['nests types too deep', withGood(...types), 'levels'],
    ['nests a value too deep', withGood({ content: new Y.ContentAny([nested(maxDepth + 1)]) }), 'levels'],
    ['nests an embed too deep', withGood({ content: new Y.ContentEmbed(nested(maxDepth + 1) as object) }), 'levels'],
    ['gives a subdocument a number for an id', withGood({ content: subdocument }), 'not text'],
  ])('changes nothing if it %s', (_, update, reason) => {
    const copy = guarded(1);
    copy.text.insert(0, 'hello');
    copy.doc.getMap('map').set('key', 1);
    const before = copy.snapshot();
    expect(copy.apply(update, 'peer')).toEqual({ status: 'malformed', reason: expect.stringContaining(reason) });
    expect([copy.snapshot(), copy.sent.length, copy.errors]).toEqual([before, 2, []]);
  });

  it('cannot leave several living values under one key, which would break the delete of their map', () => {
    const copy = guarded(1);
    copy.doc.getMap('map').set('inner', new Y.Map());
    const values = { parent: [1, 0] as Id, key: 'key', content: new Y.ContentAny([1, 2, 3]) };
    expect(copy.apply(craft([[[9, 0], values, { origin: [9, 0], content: text('x') }]]), 'peer')).toEqual(applied);
    copy.doc.getMap('map').delete('inner');
    expect(loaded(copy.snapshot()).getMap('map').size).toBe(0);
  });

  it('is refused before its many small parts fill the memory', () => {
    const many = 110_000;
    const parts = [
      craft([[[9, 0], ...Array<Crafted>(many / 2).fill({ content: 1 })]]),
      craft([[[9, 0], { content: new Y.ContentAny([Array(many).fill({})]) }]]),
      craft([[[9, 0], { content: new Y.ContentEmbed(Array(many).fill(0)) }]]),
      craft([[[9, 0], { content: new Y.ContentJSON([Array(many).fill(0)]) }]]),
    ];
    const refused = { status: 'too-large', reason: expect.stringContaining('whole document') };
    expect(parts.map((update) => guarded(1).apply(update, 'peer'))).toEqual(parts.map(() => refused));
  });

  it('may be a state vector', () => {
    expect([Uint8Array.of(), Uint8Array.of(200, 1, 1)].map((bytes) => guarded(1).diff(bytes))).toEqual([
      undefined,
      undefined,
    ]);
  });
});

describe('an update that comes early', () => {
  it('waits outside the document, and is applied with its origin', () => {
    const [writer, copy] = [guarded(1), guarded(2)];
    writer.text.insert(0, 'ab');
    writer.text.insert(2, 'c');
    writer.text.delete(2, 1);
    const origins: unknown[] = [];
    copy.doc.on('update', (_, origin) => origins.push(origin));
    const early = [2, 1].map((index) => copy.apply(writer.sent[index] as Uint8Array, index));
    const states = () => early.map((outcome) => outcome.status === 'waiting' && outcome.isApplied());
    expect([states(), copy.snapshot()]).toEqual([[false, false], Uint8Array.of(0, 0)]);
    copy.apply(writer.sent[0] as Uint8Array, 0);
    expect([states(), origins, copy.text.toString()]).toEqual([[true, true], [0, 1, 2], 'ab']);
  });

  it.each([
    { count: maxWaiting.updates + 1, length: 1 },
    { count: 3, length: maxWaiting.bytes / 2 - 100 },
  ])('pushes out the oldest beyond a limit (%o)', ({ count, length }) => {
    const copy = guarded(1, 8 << 20);
    const early = Array.from({ length: count }, () =>
      copy.apply(craft([[[10, 0], { origin: [9, 0], content: text('x'.repeat(length)) }]]), 'peer'),
    );
    copy.apply(craft([[[9, 0], { content: text('a') }]]), 'peer');
    const states = early.map((outcome) => outcome.status === 'waiting' && outcome.isApplied());
    expect(states).toEqual([false, ...Array(count - 1).fill(true)]);
  });

  it('does not hold up peers if the application gave it to Yjs itself', () => {
    const [copy, peer] = [guarded(1), guarded(2)];
    copy.text.insert(0, 'hello');
    Y.applyUpdate(copy.doc, craft([[[9, 5], { content: text('a') }]], [[8, 0, 1]]));
    expect([sync(copy, peer), peer.text.toString()]).toEqual([applied, 'hello']);
    expect(copy.doc.store.pendingStructs).not.toBeNull();
  });
});

it.each(['observer', 'listener'])('keeps and emits all updates although an %s throws', (kind) => {
  const [writer, copy] = [guarded(1), guarded(2)];
  const error = new Error('mine');
  const fail = (): never => {
    throw error;
  };
  if (kind === 'observer') copy.text.observe(fail);
  else copy.doc.on('update', fail);
  for (const word of ['a', 'b']) {
    writer.text.insert(0, word);
    expect(sync(writer, copy)).toEqual(applied);
  }
  expect([
    loaded(...copy.sent)
      .getText('text')
      .toString(),
    copy.errors,
  ]).toEqual(['ba', [error, error]]);
});

describe('the size', () => {
  const tooLarge = { status: 'too-large', reason: expect.stringContaining('its limit is') };

  it('keeps two halves apart that do not fit together, until one side deletes', () => {
    const [a, b] = [guarded(1, 10_000), guarded(2, 10_000)];
    a.text.insert(0, 'a'.repeat(6_000));
    b.text.insert(0, 'b'.repeat(6_000));
    expect([sync(a, b), sync(b, a)]).toEqual([tooLarge, tooLarge]);
    a.text.delete(0, 4_000);
    expect([sync(a, b), sync(b, a)]).toEqual([applied, applied]);
    expect([a.text.toString(), b.text.toString()]).toEqual(Array(2).fill('a'.repeat(2_000) + 'b'.repeat(6_000)));
  });

  it('counts what an update deletes, but only once', () => {
    const [a, b] = [guarded(1, 10_000), guarded(2, 10_000)];
    a.text.insert(0, 'a'.repeat(9_000));
    sync(a, b);
    const again = Array(5).fill([1, 0, 1_000]);
    expect(b.apply(craft([[[9, 0], { content: text('x'.repeat(3_000)) }]], again), 'peer')).toEqual(tooLarge);
    a.text.delete(0, 9_000);
    a.text.insert(0, 'c'.repeat(9_000));
    expect([sync(a, b), b.text.toString()]).toEqual([applied, 'c'.repeat(9_000)]);
  });

  it('lets others delete from a document that its own edits took over the limit', () => {
    const [a, b] = [guarded(1, 10_000), guarded(2, 10_000)];
    a.text.insert(0, 'hello');
    sync(a, b);
    b.text.insert(5, 'b'.repeat(12_000));
    a.text.delete(2, 1);
    expect([b.bytes > b.maxBytes, sync(a, b), b.text.toString().slice(0, 5)]).toEqual([true, applied, 'helob']);
  });

  it('forgets the keys of a deleted map', () => {
    const [a, b] = [guarded(1, 10_000), guarded(2, 10_000)];
    a.doc.getMap('map').set('inner', new Y.Map([['k'.repeat(8_000), 1]]));
    sync(a, b);
    expect(b.bytes).toBeGreaterThan(8_000);
    a.doc.getMap('map').delete('inner');
    sync(a, b);
    a.text.insert(0, 'a'.repeat(8_000));
    expect(sync(a, b)).toEqual(applied);
  });

  it('leaves out what only an undo manager keeps', () => {
    const [a, b] = [guarded(1, 10_000), guarded(2, 10_000)];
    const undo = new Y.UndoManager(a.text, { captureTimeout: 0 });
    a.text.insert(0, 'a'.repeat(100_000));
    a.text.delete(5, 99_995);
    expect(a.snapshot().length).toBeLessThan(100);
    expect([sync(a, b), b.text.toString()]).toEqual([applied, 'aaaaa']);
    undo.undo();
    expect(a.text.length).toBe(100_000);
  });
});
