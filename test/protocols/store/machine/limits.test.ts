/** State that has grown to its bound: what would add to it is refused, everything else goes on, and it can always be stored and read back. */
import * as v from 'valibot';
import { afterEach, describe, expect, it } from 'vitest';
import { decodePayload, encodePayload, encodeValue } from '../../../../src/base/encoding/codec.ts';
import type { Value } from '../../../../src/base/value.ts';
import { MapReducer } from '../../../../src/migrate/format-5/maps.ts';
import { inFormat, loadMigrations } from '../../../../src/migrate/reducers.ts';
import { createReducers } from '../../../../src/node/reducers.ts';
import { defaultParameters } from '../../../../src/protocols/pbft/group.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import type { AnyReducer } from '../../../../src/protocols/store/machine/reducer.ts';
import { Replica } from './everything.ts';

await loadMigrations();

/** `[value]`, or the code and data of a refusal. */
function ask(replica: Replica, command: Value, afterMs = 0, client = 0): readonly Value[] {
  const decoded = decodePayload(replica.step({ client, afterMs, command }).answer);
  if (!decoded.ok) throw new Error(decoded.reason);
  return decoded.value as readonly Value[];
}

const hexId = (n: number): string => n.toString(16).padStart(32, '0');
const long = (n: number): string => `${n} ${'x'.repeat(200)}`;

it('has room for the shares of all parts and for what is kept of clients', () => {
  const { maxStateBytes, maxSessions, sessionWindow, maxSessionBytes } = defaultParameters;
  // Format 5 has the most reducers in memory.
  const today = createReducers(() => true, []);
  const parts = (inFormat(5, today) as AnyReducer[]).reduce((sum, reducer) => sum + reducer.maxStateBytes, 0);
  const replies = maxStateBytes / 4 + maxSessionBytes;
  const sessions = maxSessions * (128 + 2 * sessionWindow * 12);
  expect(parts + replies + sessions).toBeLessThan(maxStateBytes - (1 << 20));
});

it('reads back more entries than a message may have items', { tags: ['large'] }, () => {
  const map = new MapReducer();
  map.restore([['many', 1, Array.from({ length: 200_000 }, (_, n) => [`k${n}`, Uint8Array.of(1), 1])]]);
  const snapshot = new CoordinationMachine([map] as AnyReducer[]).snapshot();
  const heir = new CoordinationMachine([new MapReducer()] as AnyReducer[]);
  heir.restore(snapshot);
  expect(Buffer.compare(heir.snapshot(), snapshot)).toBe(0);
});

describe('a part that is full', () => {
  const cases: Record<
    string,
    {
      readonly add: (n: number) => Value;
      readonly goesOn: (answer: Value) => Value;
      readonly free: (n: number, answer: Value) => Value;
    }
  > = {
    locks: {
      add: (n) => ({
        kind: 'grant.acquire',
        name: long(n),
        id: hexId(n),
        sort: 'lock',
        permits: 1,
        count: 1,
        leaseMs: 3_600_000,
        waitMs: 0,
      }),
      goesOn: (answer) => ({ kind: 'grant.renew', id: hexId(0), token: (answer as { token: number }).token }),
      free: (n, answer) => ({ kind: 'grant.release', id: hexId(n), token: (answer as { token: number }).token }),
    },
    maps: {
      add: (n) => ({ kind: 'map.set', name: 'm', key: long(n), value: encodeValue('y'.repeat(100)) }),
      goesOn: () => ({ kind: 'map.set', name: 'm', key: long(0), value: encodeValue('z'.repeat(100)) }),
      free: (n) => ({ kind: 'map.delete', name: 'm', key: long(n) }),
    },
    'state machines that change in place': {
      add: (n) => ({
        kind: 'machines.submit',
        name: 'texts',
        version: 1,
        command: encodePayload({ key: long(n), add: 'text' }, 1_000),
      }),
      goesOn: () => ({
        kind: 'machines.submit',
        name: 'texts',
        version: 1,
        command: encodePayload({ key: '', add: '' }, 1_000),
      }),
      free: (n) => ({
        kind: 'machines.submit',
        name: 'texts',
        version: 1,
        command: encodePayload({ key: long(n), add: '' }, 1_000),
      }),
    },
  };

  it.each(Object.entries(cases))(
    'refuses what adds to it, and takes what does not: %s',
    (_name, { add, goesOn, free }) => {
      const replica = new Replica(40_000);
      const answers: Value[] = [];
      let refusal: readonly Value[] = [];
      while (refusal.length === 0) {
        const answer = ask(replica, add(answers.length));
        if (answer.length === 1) answers.push(answer[0]);
        else refusal = answer;
      }
      expect(refusal[0]).toBe('LIMIT_EXCEEDED');
      expect(answers.length).toBeGreaterThan(50);
      expect(ask(replica, goesOn(answers[0]))).toHaveLength(1);
      // Others parts are not concerned.
      expect(ask(replica, { kind: 'counter.add', name: 'c', amount: 1 })).toEqual([1]);
      replica.restart();
      expect(ask(replica, add(answers.length))[0]).toBe('LIMIT_EXCEEDED');
      for (const [n, answer] of answers.entries()) if (n > 0) expect(ask(replica, free(n, answer))).toHaveLength(1);
      // Grants remember for two minutes how they ended.
      expect(ask(replica, add(answers.length + 1), 150_000)).toHaveLength(1);
    },
  );
});

describe('answers', () => {
  afterEach(() => v.deleteGlobalMessage());

  it('are the same whatever a schema library says, and in whichever language', () => {
    const wrong: Value[] = [
      { kind: 'counter.add', name: '', amount: 1 },
      { kind: 'counter.add', name: 'a', amount: 'one' },
      { kind: 'map.set', name: 'm', key: 'x'.repeat(300), value: 1 },
      { kind: 'barrier.open', id: 'b', terms: 1, nonce: 2 },
      { kind: 'proposals.open', id: 'p' },
      { kind: 'auction.open', id: 'a', terms: { mechanism: 'none' } },
      { kind: 'read', query: 1 },
      { kind: 'nothing.of the kind' },
    ];
    const said = (): Value[] => {
      const replica = new Replica();
      return wrong.map((command) => ask(replica, command));
    };
    const before = said();
    v.setGlobalMessage((issue) => `ungültig: ${issue.type}`);
    expect(said()).toEqual(before);
    for (const answer of before) expect(answer).toMatchObject(['INVALID_ARGUMENT', { reason: 'malformed' }]);
  });
});
