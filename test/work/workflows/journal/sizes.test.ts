/** Many runs and long runs: each command, query and deadline stays small, and what is left for later is not seen. */
import { afterEach, describe, expect, it } from 'vitest';
import { encodeValue } from '../../../../src/base/encoding/codec.ts';
import { encodeReference } from '../../../../src/base/encoding/value-reference.ts';
import type { Value } from '../../../../src/base/value.ts';
import { createJournal } from '../../../../src/features/journal.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { firstTurn } from '../../../../src/work/workflows/journal/rows/large-runs.ts';
import { day, Journals, nodes } from './journals.ts';

const many = 2_400;
const numbers = (count: number): number[] => [...Array(count).keys()];
const input = encodeValue(1);
const attend = (more: object = {}): Value => ({
  ...{ kind: 'journal.attend', session: [1, 0], leaseMs: 60_000, serves: [['release', 1, 1]] },
  ...more,
});
const start = (id: string, more: object = {}): Value => ({
  kind: 'journal.start',
  id,
  workflow: 'release',
  input,
  ...more,
});
const tell = (id: string, what: string, more: object = {}): Value => ({ kind: 'journal.tell', id, what, ...more });

/** The most rows that one call of the reducer has read or written. */
let mostRows = 0;

function counted(): Journals {
  let touched = 0;
  const counting = (rows: object): object =>
    new Proxy(rows, {
      get:
        (target, method) =>
        (...given: unknown[]) => {
          touched += 1;
          const result = Reflect.get(target, method).apply(target, given);
          return method === 'range' ? result.filter(() => ++touched) : result;
        },
    });
  const reducer = createJournal();
  for (const method of ['apply', 'query', 'expire', 'lost'] as const) {
    const act = reducer[method].bind(reducer) as (...given: unknown[]) => never;
    reducer[method] = (...given: unknown[]) => {
      const last = given.pop() as { rows: object };
      touched = 0;
      const result = act(...given, method === 'query' ? counting(last) : { ...last, rows: counting(last.rows) });
      mostRows = Math.max(mostRows, touched);
      return result;
    };
  }
  mostRows = 0;
  return new Journals(new CoordinationMachine([reducer]));
}

afterEach(() => expect(mostRows).toBeLessThan(1_200));

it('a short run touches few rows, and fills few bytes', () => {
  const journals = counted();
  journals.say(0, attend({ session: [1, firstTurn] }));
  const touchedBy = (command: Value): number => {
    mostRows = 0;
    expect(journals.say(0, command)).toHaveLength(1);
    return mostRows;
  };
  const before = journals.usage.bytes;
  const started = touchedBy(start('a', { generated: true, claim: true }));
  const token = journals.owned(0)[0]?.[3];
  const steps = numbers(3).map((call) => ({ kind: 'done', call, name: 'step', value: input, tries: 1, tookMs: 0 }));
  const appended = [...steps, { kind: 'ended', name: 'done', value: input }].map((entry) =>
    touchedBy({ kind: 'journal.append', id: 'a', token, entries: [entry] }),
  );
  expect([started, ...appended]).toEqual([18, 5, 5, 5, 12]);
  expect(journals.usage.bytes - before).toBeLessThan(500);
});

describe('many runs', { tags: ['large'] }, () => {
  it('go to a node that comes, and from one that is lost to the others', () => {
    const journals = counted();
    for (const n of numbers(many)) journals.say(3, start(`run ${n}`));
    journals.say(0, attend());
    expect(journals.owned(0).length).toBeLessThan(many);
    journals.catchUp();
    const before = journals.owned(0);
    expect(before).toHaveLength(many);
    journals.say(1, attend());
    // The node starts again. It is not told of its former runs, but a result for one that has not moved yet counts.
    journals.say(0, attend({ session: [2, 0] }));
    expect(journals.owned(0)).toEqual([]);
    const write = ([id, , , token]: (typeof before)[number]) =>
      journals.say(0, { kind: 'journal.append', id, token, entries: [{ kind: 'ended', name: 'done' }] });
    expect([write(before[0] as never)[0], write(before.at(-1) as never).length]).toEqual(['STALE_TOKEN', 1]);
    expect(journals.catchUp()).toBeGreaterThan(1);
    const now = [journals.owned(0), journals.owned(1)];
    expect(now.map(({ length }) => length).sort((a, b) => a - b)).toEqual([many / 2 - 1, many / 2]);
    expect(journals.kindsIn(`run ${many - 2}`)).toEqual(['started', 'taken', 'lost', 'taken']);
    journals.expectNothingLeftInTheEnd();
  });

  it('are listed by any filter, however few match', () => {
    const journals = counted();
    journals.say(0, start('rare', { workflow: 'build' }));
    journals.say(0, start('ended'));
    journals.say(0, tell('ended', 'cancel'));
    for (const n of numbers(many)) journals.say(0, start(`run ${n}`));
    const ids = (filter: object) => journals.list(filter).map(({ id }) => id);
    expect([{ workflow: 'build' }, { workflow: 'build', open: true }].map(ids)).toEqual([['rare'], ['rare']]);
    expect([{ open: false }, { workflow: 'release', open: false }].map(ids)).toEqual([['ended'], ['ended']]);
    expect(ids({})).toEqual([...numbers(many).map((n) => `run ${many - 1 - n}`), 'ended', 'rare']);
  });

  it.each(['wide', 'deep'])('of one %s family are all cancelled, even if its root is deleted at once', (shape) => {
    const journals = counted();
    journals.say(0, attend());
    journals.say(0, start('0'));
    // Each start takes two tokens: the number of the run, and that of its owner.
    for (let n = 1; n < many; n++) {
      const parent = shape === 'wide' ? 0 : n - 1;
      expect(journals.say(0, start(`${n}`, { parent: [`${parent}`, 2 * parent + 2] }))).toHaveLength(1);
    }
    journals.say(1, tell('0', 'cancel'));
    journals.say(0, { kind: 'journal.append', id: '0', token: 2, entries: [{ kind: 'ended', name: 'cancelled' }] });
    expect(journals.say(0, { kind: 'journal.delete', id: '0' })).toHaveLength(1);
    expect(journals.list().some(({ state }) => state === 'running')).toBe(true);
    journals.catchUp();
    expect(journals.list().map(({ state }) => state)).toEqual(Array(many - 1).fill('undoing'));
    journals.expectNothingLeftInTheEnd();
  });
});

describe('a long run', () => {
  const value = encodeValue('x'.repeat(1_000));
  function longRun(): Journals {
    const journals = counted();
    journals.say(0, attend());
    journals.say(0, start('long'));
    for (const batch of numbers(100)) {
      // Backwards, so that each call needs a row.
      const calls = numbers(40).map((n) => 3_999 - 40 * batch - n);
      journals.append('long', ...calls.map((call) => ({ kind: 'done', call, name: 'step', value })));
    }
    return journals;
  }
  const valuesIn = (journals: Journals, kind: string, more = {}) =>
    new Set(
      journals
        .all<Value[]>({ kind, id: 'long', ...more }, 'entries')
        .flatMap(([what, ...rest]) => (what === 'done' ? [String(rest[4])] : [])),
    );

  it('has an outline, and keeps its results, which only a reader that asks for details sees once it has ended', () => {
    const journals = longRun();
    expect(valuesIn(journals, 'journal.read')).toEqual(new Set([String(value)]));
    expect(valuesIn(journals, 'journal.outline')).toEqual(new Set([String(value.length)]));
    journals.append('long', { kind: 'ended', name: 'done' });
    expect(journals.usage.bytes).toBeGreaterThan(4_000_000);
    expect(valuesIn(journals, 'journal.read')).toEqual(new Set(['undefined']));
    journals.catchUp();
    expect(valuesIn(journals, 'journal.read', { details: true })).toEqual(new Set([String(value)]));
    expect(journals.kindsIn('long')).toHaveLength(4_003);
    journals.expectNothingLeftInTheEnd();
  });

  it('is gone when it is deleted, and its id is free', () => {
    const journals = longRun();
    const remove = () => journals.say(1, { kind: 'journal.delete', id: 'long' });
    expect(remove()).toEqual(['NOT_PERMITTED', { id: 'long', reason: 'open' }]);
    journals.append('long', { kind: 'ended', name: 'done' });
    expect([remove(), remove()[0], journals.list()]).toEqual([[undefined], 'NOT_FOUND', []]);
    journals.say(0, start('long'));
    expect(journals.usage.bytes).toBeGreaterThan(1_000_000);
    journals.catchUp();
    expect(journals.kindsIn('long')).toEqual(['started', 'taken']);
    expect(journals.usage.bytes).toBeLessThan(1_000);
  });
});

describe('an ended run', () => {
  function ended(keepMs?: number): Journals {
    const journals = counted();
    journals.say(0, attend({ serves: [['release', 1, 1, keepMs]] }));
    journals.say(0, start('a'));
    journals.append('a', { kind: 'ended', name: 'done', value: encodeValue('x'.repeat(30_000)) });
    return journals;
  }

  it.each([
    [undefined, 7 * day],
    [1_000, 1_000],
    [400 * day, 400 * day],
  ])('with the retention %s is kept for %i ms', (keepMs, ms) => {
    const journals = ended(keepMs);
    journals.catchUp(ms - 1);
    expect(journals.list()).toHaveLength(1);
    journals.catchUp(1);
    expect(journals.list()).toEqual([]);
  });

  it('may be kept for ever', () => {
    const journals = ended(Number.MAX_SAFE_INTEGER);
    journals.catchUp(60_000);
    expect([journals.list().length, journals.machine.nextDeadline()]).toEqual([1, undefined]);
  });

  it.each([
    [undefined, 0],
    [7 * day, 1],
  ])('with the retention %s leaves %i after a minute when space is short', (keepMs, left) => {
    const journals = ended(keepMs);
    for (const n of numbers(30)) journals.say(0, start(`${n}`, { input: encodeValue('x'.repeat(30_000)) }));
    expect(journals.say(0, { kind: 'storage.quota', bytes: 1 << 20 })).toHaveLength(1);
    journals.catchUp(59_999);
    expect(journals.list({ open: false })).toHaveLength(1);
    journals.catchUp(1);
    expect(journals.list({ open: false })).toHaveLength(left);
  });
});

describe('a node that knows only format 5', () => {
  function withLargeValue(): { journals: Journals; value: Uint8Array } {
    const journals = counted();
    const reference = { hash: 'ab'.repeat(32), bytes: 100_000 };
    journals.say(0, attend());
    expect(journals.say(1, { kind: 'values.reserve', ...reference, need: 'new' })).toHaveLength(1);
    return { journals, value: encodeReference(reference) };
  }

  it.each(['input', 'signal'])('does not get or keep a run with a large %s', (what) => {
    const { journals, value } = withLargeValue();
    journals.say(1, start('a', what === 'input' ? { input: value } : {}));
    if (what === 'signal') journals.say(1, tell('a', 'signal', { name: 'x', value }));
    journals.say(0, attend());
    expect(journals.list()).toMatchObject([{ state: 'waiting' }]);
    journals.say(1, attend({ session: [1, firstTurn] }));
    expect(journals.list()).toMatchObject([{ node: nodes[1] }]);
    journals.expectNothingLeftInTheEnd();
  });

  it('does not get a run with more calls than it can replay, and lists one with a large question', () => {
    const { journals, value } = withLargeValue();
    journals.say(0, { kind: 'journal.leave' });
    journals.say(1, attend({ session: [1, firstTurn] }));
    for (const id of ['a', 'b']) journals.say(1, start(id));
    journals.append('a', { kind: 'done', call: 10_000, name: 'step' });
    journals.append('b', { kind: 'waits', call: 0, name: 'approval x', value });
    journals.say(0, attend());
    journals.say(1, { kind: 'journal.leave' });
    const waits = [['approval x', 1_000, undefined]];
    expect(journals.list()).toMatchObject([{ state: 'waiting', waits }, { state: 'waiting' }]);
  });
});
