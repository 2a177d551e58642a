/** What is said to those who are behind, cut off, or back. */
import { describe, expect, it, test } from 'vitest';
import { noteRound } from '../../../src/protocols/pbft/adaptive-timeout.ts';
import type { Status } from '../../../src/protocols/pbft/messages.ts';
import type { ReplicaState } from '../../../src/protocols/pbft/state.ts';
import { nodeNumber } from '../../simulation/pbft/keys.ts';
import { clientNode, Table } from './table.ts';

type Letter = Table['letters'][number];
const between =
  (...apart: number[]) =>
  ({ from, to }: Letter): boolean =>
    apart.includes(from) !== apart.includes(to);

const behind: Status = {
  type: 'status',
  epoch: 0,
  view: 0,
  active: true,
  suspects: false,
  stable: 0,
  executed: 1,
  viewChanges: [],
  slots: [],
};

/** Six batches that r3 never heard of, the last of them some time ago. */
function tableWithLaggard(): Table {
  const table = new Table({ n: 4, f: 1, parameters: { checkpointInterval: 8, window: 16 } }).open();
  for (let number = 1; number <= 6; number++) table.order(number, `x${number}`, between(3));
  table.now += 100;
  return table;
}

describe('a validator that is behind', () => {
  it('is told what was decided, and fetches each batch once', () => {
    const table = tableWithLaggard();
    expect(table.hand(0, 3, behind)).toEqual([2, 3, 4, 5, 6, 7].map((seq) => `committed ${seq} → r3`));
    table.hand(1, 3, behind);
    const fetched: string[] = [];
    table.settle((letter) => {
      if (letter.from === 3 && letter.message.type === 'fetchBatch') fetched.push(`${letter.message.seq}`);
      return false;
    });
    expect(table.executed()).toEqual([7, 7, 7, 7]);
    expect(fetched).toEqual(['2', '3', '4', '5', '6', '7']);
  });

  it('asks the next when the one it asked does not give the batch', () => {
    const table = tableWithLaggard();
    for (const from of [0, 1]) table.hand(from, 3, behind);
    const asked = new Set<number>();
    table.pause(500, ({ from, to, message }) => {
      if (from === 3 && message.type === 'fetchBatch') asked.add(to);
      return message.type === 'prePrepare' || (message.type === 'batch' && from === 0);
    });
    expect(table.executed()).toEqual([7, 7, 7, 7]);
    expect(asked.size).toBeGreaterThan(1);
  });

  it('is answered once for all the old words of it that arrive together', () => {
    const table = tableWithLaggard();
    let answered = 0;
    for (let word = 0; word < 200; word++) {
      table.now += 1;
      if (table.hand(0, 3, behind).length > 0) answered += 1;
    }
    expect(answered).toBeLessThanOrEqual(3);
  });

  it('gets a new view from one of the others, from another when that one does not give it', () => {
    const table = new Table({ n: 4, f: 1 }).open();
    for (const backup of [1, 2, 3]) table.hand(backup, clientNode, table.request(1, 'a'));
    table.pause(500, between(0));
    expect(table.states[1]?.view).toBe(1);
    table.letters = [];
    const given = (): string[] =>
      [1, 2, 3].filter((at) => table.hand(at, 0, behind).includes('newView 1 → r0')).map(String);
    table.now += 1_000;
    expect(given()).toEqual(['1']);
    table.now += 1_000;
    expect(given()).toEqual(['1', '2']);
  });
});

describe('a proposal that a peer lacks', () => {
  const resentAfterMs = (roundsMs: readonly number[]): number => {
    const table = new Table({ n: 3, f: 0, options: { statusIntervalMs: 100, requestTimeoutMs: 5_000 } }).open();
    for (const ms of roundsMs) noteRound((table.states[0] as ReplicaState).pace, ms, table.now);
    table.order(1, 'a', () => true);
    const began = table.now;
    while (!table.hand(0, 1, behind).includes('prePrepare 0/2 → r1')) table.now += 10;
    return table.now - began;
  };
  const nine = (ms: number): number[] => Array(9).fill(ms);

  it('is resent later in a slower group, and after a second at most', () => {
    expect([1, 100, 5_000].map((ms) => resentAfterMs(nine(ms)))).toEqual([50, 400, 1_000]);
  });

  it('is resent as soon as ever if only losses have made the rounds long', () => {
    expect(resentAfterMs([1, ...nine(200).slice(1)])).toBe(50);
  });
});

test('a client that asks whether anybody is here is told so, whatever was decided since', () => {
  const table = tableWithLaggard();
  table.toClients = [];
  table.hand(0, clientNode, { ...behind, executed: 0 });
  expect(table.toClients.map(({ to, message }) => `${message.type} → ${to}`)).toContain(`status → ${clientNode}`);
});

describe('a validator that is not heard', () => {
  it('gets a word now and then, and everything again when it is back', () => {
    const table = new Table({ n: 4, f: 1, options: { idleStatusMs: 200 } }).open();
    table.pause(600, between(3));
    let words = 0;
    table.pause(2_000, (letter) => {
      if (letter.to === 3) words += letter.message.type === 'status' ? 1 : 100;
      return between(3)(letter);
    });
    for (let number = 1; number <= 3; number++) {
      table.order(number, `x${number}`, (letter) => {
        if (letter.to === 3) words += 100;
        return between(3)(letter);
      });
    }
    // Three others, for two seconds.
    expect(words).toBeGreaterThan(9);
    expect(words).toBeLessThan(50);
    table.pause(600);
    expect(table.executed()).toEqual([4, 4, 4, 4]);
    expect(table.hand(0, clientNode, table.request(4, 'x4'))).toContain('prePrepare 0/5 → r1 r2 r3');
  });
});

describe('validators that were cut off together', () => {
  it('take their suspicion back, and the others notice nothing', () => {
    const table = new Table({ n: 6, f: 1, options: { idleStatusMs: 200 } }).open();
    for (const cut of [4, 5]) table.feed(cut, { type: 'unreachable', peer: nodeNumber(0) });
    for (const cut of [4, 5]) table.hand(cut, clientNode, table.request(9, 'never sent to the others'));
    for (let number = 1; number <= 3; number++) {
      table.order(number, `x${number}`, between(4, 5));
      table.pause(500, between(4, 5));
    }
    expect(table.states.map(({ suspecting }) => suspecting)).toEqual([false, false, false, false, true, true]);
    table.pause(2_000);
    expect(table.states.map(({ view, suspecting }) => `${view} ${suspecting}`)).toEqual(Array(6).fill('0 false'));
    expect(new Set(table.lengths())).toEqual(new Set([4]));
  });
});

test('a backup drops a request for an unknown session that the primary never got', () => {
  const table = new Table({ n: 4, f: 1 }).open();
  table.hand(1, clientNode, table.request(1, 'a', { session: 99 }));
  expect(table.states[1]?.pending.count).toBe(1);
  for (let second = 0; second < 12; second++) table.pause(1_000);
  expect(table.states[1]?.pending).toEqual({ clients: new Map(), count: 0, bytes: 0 });
});
