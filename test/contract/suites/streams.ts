/** Conformance suite for `Streams`. */
import assert from 'node:assert/strict';
import { NonRetryableError } from '../../../src/base/thrown.ts';
import {
  type Cases,
  eventually,
  failure,
  longTimeout,
  type MeshSubject,
  numbers,
  suite,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { Stream, StreamEntry, Streams } from '../../../src/work/streams/streams.ts';

export interface StreamsNode {
  readonly streams: Streams;
}
type Subject = MeshSubject<StreamsNode>;

const stored = { ...longTimeout, live: false };

/** The handles of one stream on three nodes. */
const handles = (subject: Subject, name: string) =>
  three(subject).map(({ streams }) => streams.get(name)) as [Stream, Stream, Stream];

async function all<T>(source: AsyncIterable<T>, into: T[] = []): Promise<T[]> {
  for await (const one of source) into.push(one);
  return into;
}

const shown = (entry: StreamEntry): unknown => (entry.type === 'item' ? entry.value : `<${entry.type}>`);
const values = async (entries: AsyncIterable<StreamEntry>): Promise<unknown[]> => (await all(entries)).map(shown);

function* breaking(error: Error): Generator<string> {
  yield 'half';
  throw error;
}

const ofWriters: Cases<Subject> = {
  'a reader that comes first gets each item live, and one that comes later continues behind an offset': async (
    subject,
  ) => {
    const [a, b, c] = handles(subject, 'chat/ada/7');
    const seen: StreamEntry[] = [];
    const reading = all(b.read(longTimeout), seen);
    assert.equal(await b.info(longTimeout), undefined);
    await using writer = await a.open();
    await writer.write(0);
    await eventually('the first item', () => seen.length === 1);
    for (const number of numbers(2_500).slice(1)) void writer.write(number);
    await writer.end();
    assert.deepEqual((await reading).map(shown), numbers(2_500));
    assert.deepEqual(await all(c.read({ ...longTimeout, after: seen[1_499]?.offset })), seen.slice(1_500));
    const { state, items, lastOffset } = (await c.info(longTimeout)) ?? {};
    assert.deepEqual([state, items], ['ended', 2_500]);
    for (const from of [{ after: lastOffset }, { after: seen.at(-1)?.offset }, { from: 'now' } as const])
      assert.deepEqual(await all(c.read({ ...longTimeout, ...from })), []);
    await failure('CONFLICT', () => writer.write('more'), { reason: 'closed' });
  },

  'a later writer fences the earlier, readers learn of it, and later readers skip the abandoned attempt': async (
    subject,
  ) => {
    const [a, b, c] = handles(subject, 'answer');
    const first = await a.open({ token: 5 });
    await first.write('Hel');
    const seen: StreamEntry[] = [];
    const reading = all(c.read(longTimeout), seen);
    await eventually('the first item', () => seen.length === 1);
    await failure('STALE_TOKEN', b.open({ token: 4 }));
    const second = await b.open({ token: 5 });
    await failure('GRANT_LOST', first.write('lo'), { reason: 'replaced' });
    assert.ok(first.signal.aborted);
    await failure('GRANT_LOST', () => first.write('!'));
    await failure('GRANT_LOST', first.end());
    void second.write('Hi');
    await second.end();
    assert.deepEqual((await reading).map(shown), ['Hel', '<restart>', 'Hi']);
    assert.deepEqual(await values(c.read(longTimeout)), ['Hi']);
    await failure('CONFLICT', all(c.items({ ...longTimeout, from: 'oldest' })), { reason: 'restart' });
    await a.pipeFrom(['Again']);
    assert.deepEqual(await values(c.read({ ...longTimeout, from: 'oldest' })), [
      'Hel',
      '<restart>',
      'Hi',
      '<restart>',
      'Again',
    ]);
  },

  'a source that throws fails the stream, unless a token says that the work is retried': async (subject) => {
    const [a, b] = handles(subject, 'answer');
    const error = new RangeError('The model is overloaded.');
    await assert.rejects(a.pipeFrom(breaking(error)), error);
    const seen: StreamEntry[] = [];
    const { cause } = await failure('HANDLER_FAILED', all(b.read(longTimeout), seen));
    assert.ok(cause instanceof RangeError);
    assert.deepEqual([cause.message, seen.map(shown)], [error.message, ['half']]);
    await assert.rejects(a.pipeFrom(breaking(error), { token: 1 }), error);
    const info = await b.info(longTimeout);
    assert.deepEqual([info?.state, info?.error?.message], ['interrupted', error.message]);
    assert.deepEqual(await values(b.read(stored)), ['half', '<interrupted>']);
    await assert.rejects(a.pipeFrom(breaking(new NonRetryableError('No.')), { token: 1 }));
    assert.equal((await b.info(longTimeout))?.state, 'failed');
  },

  'a writer that leaves without an end interrupts the stream, which fails if no other comes': async (subject) => {
    const [a, b] = handles(subject, 'answer');
    {
      await using writer = await a.open({ graceMs: 50 });
      void writer.write('half');
    }
    const seen: StreamEntry[] = [];
    await failure('TIMED_OUT', all(b.read(longTimeout), seen), { reason: 'abandoned' });
    assert.deepEqual(seen.map(shown), ['half', '<interrupted>']);
    const cancel = new AbortController();
    const silent = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => undefined) }) };
    const piping = a.pipeFrom(silent, { signal: cancel.signal });
    await eventually('it is open', async () => (await b.info(longTimeout))?.state === 'open');
    cancel.abort(new Error('Cancelled.'));
    await assert.rejects(piping, /Cancelled/);
    assert.equal((await b.info(longTimeout))?.state, 'interrupted');
  },

  'items keep their order and that of their keys, whatever their size': async (subject) => {
    const [a, b] = handles(subject, 'mixed');
    const sent = [{ z: 1, a: 2 }, 'x'.repeat(300_000), undefined, 'y'.repeat(32_760), new Uint8Array(40_000), 'last'];
    const reading = values(b.read(longTimeout));
    await using writer = await a.open();
    await failure('UNSUPPORTED_VALUE', () => writer.write(Symbol('no value')));
    for (const value of sent) void writer.write(value);
    await writer.end();
    for (const read of [await reading, await values(b.read(longTimeout))]) {
      assert.deepEqual(read, sent);
      assert.deepEqual(Object.keys(read[0] as object), ['z', 'a']);
    }
  },

  'a reader ends with its signal, when it is closed, or after its time': async (subject) => {
    const [a] = handles(subject, 'never');
    const cancel = new AbortController();
    const reading = all(a.read({ signal: cancel.signal }));
    const loop = a.read()[Symbol.asyncIterator]();
    const waiting = loop.next();
    await failure('TIMED_OUT', all(a.read({ timeoutMs: 20 })), { reason: 'silent' });
    cancel.abort();
    await loop.return?.();
    assert.deepEqual([await reading, (await waiting).done, await all(a.read(stored))], [[], true, []]);
    const cutShort = failure('STOPPED', all(a.read()));
    await subject.stop();
    await cutShort;
  },
};

const ofTopics: Cases<Subject> = {
  'a topic has many writers, each in its order, and append tells the offset': async (subject) => {
    const topics = handles(subject, 'orders');
    const [a] = topics;
    const sent = topics.flatMap((topic, writer) => numbers(50).map((at) => ({ topic, value: [writer, at] })));
    const offsets = await Promise.all(sent.map(({ topic, value }) => topic.append(value)));
    const items = await all(a.items(stored));
    const byOffset = new Map(items.map(({ offset, value }) => [offset, value]));
    assert.deepEqual([items.length, offsets.map((one) => byOffset.get(one))], [150, sent.map(({ value }) => value)]);
    for (const writer of numbers(3)) {
      const own = items.map(({ value }) => value as number[]).filter(([from]) => from === writer);
      assert.deepEqual(
        own.map(([, at]) => at),
        numbers(50),
      );
    }
    await failure('CONFLICT', a.open(), { reason: 'is-topic' });
    const [other] = handles(subject, 'answer');
    await other.pipeFrom([]);
    await failure('CONFLICT', other.append(1), { reason: 'has-writer' });
  },

  'a named reader continues at the entry that it had not finished, and its lag is visible': async (subject) => {
    const [a, b, c] = handles(subject, 'orders');
    const offsets = await Promise.all(numbers(5).map((number) => a.append(number)));
    for await (const { value } of b.items({ ...longTimeout, as: 'billing' })) if (value === 2) break;
    const lags = async () => (await a.info(longTimeout))?.readers.map(({ name, lag }) => [name, lag]);
    assert.deepEqual(await lags(), [['billing', 3]]);
    assert.deepEqual(await values(c.items({ ...stored, as: 'billing' })), [2, 3, 4]);
    assert.deepEqual(await values(c.items({ ...stored, as: 'mail', from: 'now' })), []);
    await a.append(5);
    assert.deepEqual(await lags(), [
      ['billing', 1],
      ['mail', 1],
    ]);
    assert.deepEqual(await values(c.items({ ...stored, as: 'billing', after: offsets[3] })), [4, 5]);
    assert.deepEqual(
      [await a.deleteReader('billing', longTimeout), await a.deleteReader('billing', longTimeout)],
      [true, false],
    );
    assert.deepEqual(await values(c.items({ ...stored, as: 'billing' })), numbers(6));
  },

  'of two loops with one name, the second waits and then continues behind the first': async (subject) => {
    const [a, b, c] = handles(subject, 'orders');
    const [first, second]: [StreamEntry[], StreamEntry[]] = [[], []];
    const [endFirst, endSecond] = [new AbortController(), new AbortController()];
    const loops = [all(b.items({ as: 'billing', signal: endFirst.signal }), first)];
    await a.append(0);
    await eventually('the first loop reads', () => first.length === 1);
    loops.push(all(c.items({ as: 'billing', signal: endSecond.signal }), second));
    await a.append(1);
    await eventually('its position is stored', async () => (await a.info(longTimeout))?.readers[0]?.lag === 0);
    endFirst.abort();
    await a.append(2);
    await eventually('the second loop reads', () => second.length > 0);
    endSecond.abort();
    assert.deepEqual(
      (await Promise.all(loops)).map((seen) => seen.map(shown)),
      [[0, 1], [2]],
    );
  },
};

const ofRetention: Cases<Subject> = {
  'an offset that retention has passed is an error, which tells where to go on': async (subject) => {
    const [a, b] = three(subject);
    const sized = a.streams.get('sized', { keepBytes: 250 });
    const first = await sized.append('0'.repeat(100));
    for await (const _ of b.streams.get('sized').items({ ...longTimeout, as: 'slow' })) break;
    for (const digit of '1234') await sized.append(digit.repeat(100));
    await eventually('it is cut', async () => (await sized.info(longTimeout))?.items === 3);
    const { data } = await failure('OUT_OF_RANGE', all(sized.read({ ...longTimeout, after: first })), {
      reason: 'removed',
    });
    await failure('OUT_OF_RANGE', all(sized.read({ ...longTimeout, as: 'slow' })));
    assert.equal((await sized.info(longTimeout))?.readers[0]?.missed, 2);
    const rest = await values(sized.read({ ...stored, as: 'slow', after: data['firstOffset'] as string }));
    assert.deepEqual(
      rest,
      [...'234'].map((digit) => digit.repeat(100)),
    );

    const [topic, answer] = [a.streams.get('topic', { keepMs: 20 }), a.streams.get('answer', { keepMs: 20 })];
    const last = await topic.append('old');
    await answer.pipeFrom(['old']);
    await eventually('the answer is gone', async () => (await answer.info(longTimeout)) === undefined);
    await eventually('the topic is empty', async () => (await topic.info(longTimeout))?.items === 0);
    await b.streams.get('topic', { keepMs: Number.POSITIVE_INFINITY }).append('new');
    assert.deepEqual(await values(topic.read({ ...stored, after: last })), ['new']);
  },

  'deleting a stream ends its writer and its readers, and its offsets do not fit the next of its name': async (
    subject,
  ) => {
    const [a, b, c] = handles(subject, 'answer');
    const writer = await a.open();
    await writer.write('old');
    const seen: StreamEntry[] = [];
    const reading = failure('NOT_FOUND', all(b.read(longTimeout), seen), { reason: 'deleted' });
    await eventually('the first item', () => seen.length === 1);
    assert.deepEqual([await c.delete(longTimeout), await c.delete(longTimeout)], [true, false]);
    await reading;
    await failure('GRANT_LOST', writer.write('more'), { reason: 'deleted' });
    await c.pipeFrom(['new', 'newer']);
    await failure('NOT_FOUND', all(b.read({ ...longTimeout, after: seen[0]?.offset })));
  },

  'streams are listed and deleted by prefix': async (subject) => {
    const [{ streams }, b] = three(subject);
    const names = numbers(130).map((number) => `chat/${1_000 + number}`);
    await Promise.all(['chas', ...names, 'chau'].map((name) => streams.get(name).pipeFrom([name])));
    const listed = async (options = {}) =>
      (await all(b.streams.list({ ...longTimeout, ...options }))).map(({ name }) => name);
    assert.deepEqual(await listed({ prefix: 'chat/' }), names);
    assert.deepEqual(await listed({ after: 'chat/1128' }), ['chat/1129', 'chau']);
    assert.equal(await b.streams.deleteAll('chat/', longTimeout), 130);
    assert.deepEqual(await listed(), ['chas', 'chau']);
  },

  'wrong arguments are refused at once': async (subject) => {
    const [{ streams }] = three(subject);
    const fieldsOf = async (action: () => unknown) => wrongFields(await failure('INVALID_ARGUMENT', action));
    assert.deepEqual(await fieldsOf(() => streams.get('', { keepMs: 0, keepBytes: 0.5 })), [
      'keepBytes',
      'keepMs',
      'name',
    ]);
    assert.deepEqual(await fieldsOf(() => streams.get('a').read({ after: '7', as: '' })), ['after', 'as']);
    assert.deepEqual(await fieldsOf(() => streams.get('a').pipeFrom(Promise.resolve([]) as never)), ['source']);
    assert.deepEqual(await fieldsOf(() => streams.deleteAll('')), ['prefix']);
  },
};

/** Declares the tests that every implementation of `Streams` must pass. */
export const streamsConformance = suite<Subject>({ ...ofWriters, ...ofTopics, ...ofRetention });
