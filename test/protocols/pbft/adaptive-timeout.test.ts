/** How long the others wait for a primary, and which primary they keep. */
import { describe, expect, it } from 'vitest';
import {
  adaptiveTimeout,
  createPace,
  isTooSlow,
  noteProposalDelay,
  noteRound,
} from '../../../src/protocols/pbft/adaptive-timeout.ts';
import { clientNode, Table } from './table.ts';

const shortest = 500;
const learnt = (...rounds: number[]): ReturnType<typeof createPace> => {
  const pace = createPace();
  rounds.forEach((ms, index) => {
    noteRound(pace, ms, index * 1_000);
  });
  return pace;
};

describe('patience', () => {
  it('is the shortest in a quick group, and seconds where a round of votes takes as long as a far link', () => {
    expect(adaptiveTimeout(learnt(2, 2, 2, 2, 2), shortest, 0)).toBe(shortest);
    expect(adaptiveTimeout(learnt(300, 300, 300, 300, 300), shortest, 0)).toBe(4_800);
  });

  it('bears links of half a second before anything is known of them', () => {
    expect(adaptiveTimeout(createPace(), shortest, 0)).toBe(2_000);
  });

  it('grows with what is to be ordered', () => {
    const pace = learnt(2, 2, 2, 2, 2);
    expect(adaptiveTimeout(pace, shortest, 1 << 20)).toBe(shortest + 1_024);
  });

  it('is not forgotten in a quiet hour, nor at the first quick round; a minute halves it', () => {
    const pace = learnt(300, 300, 300, 300, 300);
    noteRound(pace, 300, 3_600_000);
    expect(pace.roundMs).toBe(300);
    for (let round = 1; round <= 9; round++) noteRound(pace, 2, 3_600_000 + round);
    expect(pace.roundMs).toBeCloseTo(300, 0);
    noteRound(pace, 2, 3_660_009);
    expect(pace.roundMs).toBeCloseTo(150, 0);
  });

  it('is not stretched by single slow rounds, which a primary can bring about', () => {
    const pace = learnt(2, 2, 2, 400, 2, 2, 400, 2, 400);
    expect(adaptiveTimeout(pace, shortest, 0)).toBe(shortest);
  });
});

describe('service', () => {
  const serve = (pace: ReturnType<typeof createPace>, waitedMs: number, bytes = 100, tolerance = 1): void =>
    noteProposalDelay(pace, shortest, { waitedMs, bytes, tolerance });

  it('is too slow when it is late for long, compared with what the votes take', () => {
    const [near, far] = [learnt(2, 2, 2, 2, 2), learnt(300, 300, 300, 300, 300)];
    for (let batch = 0; batch < 8; batch++) {
      expect(isTooSlow(near)).toBe(false);
      for (const pace of [near, far]) serve(pace, 300);
    }
    expect([isTooSlow(near), isTooSlow(far)]).toEqual([true, false]);
    for (let batch = 0; batch < 8; batch++) serve(near, 1);
    expect(isTooSlow(near)).toBe(true);
  });

  it('may be late now and then, with large batches, or after views that were no better', () => {
    const pace = learnt(2, 2, 2, 2, 2);
    for (let batch = 0; batch < 50; batch++) serve(pace, batch % 2 === 0 ? 300 : 1);
    for (let batch = 0; batch < 50; batch++) serve(pace, 300, 1 << 20);
    for (let batch = 0; batch < 50; batch++) serve(pace, 300, 100, 8);
    expect(isTooSlow(pace)).toBe(false);
  });
});

describe('a primary that serves everything, just below the patience of the others', () => {
  /** Clients tell everybody what they want; the proposals of r0 are on their way for so long. Gives the view in which that ends. */
  function viewAfterService(delayMs: number, requests = 20): number | undefined {
    const table = new Table({ n: 4, f: 1 }).open();
    for (let number = 1; number <= requests; number++) {
      for (const replica of [0, 1, 2, 3]) table.hand(replica, clientNode, table.request(number, `x${number}`));
      const late = table.letters.filter(({ from, message }) => from === 0 && message.type === 'prePrepare');
      table.letters = table.letters.filter((letter) => !late.includes(letter));
      table.settle();
      table.pause(delayMs, ({ from, message }) => from === 0 && message.type === 'prePrepare');
      table.letters.push(...late);
      table.settle();
    }
    expect(new Set(table.lengths())).toEqual(new Set([requests]));
    return table.states[2]?.view;
  }

  it('is replaced, and an honest one is not', () => {
    expect(viewAfterService(0)).toBe(0);
    expect(viewAfterService(150)).toBe(1);
  });
});

describe('a primary that starves a backup and withholds its votes, so that each decision waits for that backup', () => {
  it('is replaced', () => {
    const table = new Table({ n: 4, f: 1, parameters: { checkpointInterval: 128, window: 256 } }).open();
    const isWithheld = ({ from, to, message }: { from: number; to: number; message: { type: string } }): boolean =>
      from === 0 && (message.type === 'commit' || (to === 3 && message.type === 'prePrepare'));
    for (let number = 1; number <= 40 && table.states[1]?.view === 0; number++) {
      table.hand(0, clientNode, table.request(number + 1, `x${number}`));
      table.pause(400, isWithheld);
    }
    expect(table.states[1]?.view).toBe(1);
  });
});

describe('rounds that an outage held up', () => {
  const split = ({ from, to }: { from: number; to: number }): boolean => from < 2 !== to < 2;
  const paces = (table: Table): number => Math.max(...table.states.map(({ pace }) => pace.roundMs));
  const opened = (): Table =>
    new Table({ n: 4, f: 1, parameters: { window: 16 }, options: { requestTimeoutMs: 60_000 } }).open();

  it('count once, however many batches were in flight', () => {
    const table = opened();
    for (let number = 2; number <= 7; number++) table.order(number, `x${number}`, split);
    table.pause(2_000, split);
    table.pause(2_000);
    expect(table.lengths()).toEqual([6, 6, 6, 6]);
    expect(paces(table)).toBeLessThan(100);
  });

  // Rounds also overlap when the network has become slow, and the group would then change its view again and again.
  it('all excuse a primary whose proposals are as late', () => {
    const table = opened();
    for (let number = 2; number <= 7; number++) table.order(number, `x${number}`, split);
    table.pause(2_000, split);
    table.pause(2_000);
    for (let number = 8; number <= 11; number++) table.order(number, `x${number}`);
    // Only the primary's side of the split had the proposals during the outage.
    const pace = table.states[1]?.pace ?? learnt(2, 2, 2, 2, 2);
    for (let batch = 0; batch < 8; batch++)
      noteProposalDelay(pace, shortest, { waitedMs: 1_000, bytes: 0, tolerance: 1 });
    expect(isTooSlow(pace)).toBe(false);
  });

  it('do not stretch the timeouts and the retransmissions of a group whose links flap', () => {
    const table = opened();
    for (let number = 2; number <= 9; number++) {
      table.order(number, `x${number}`, split);
      table.pause(3_500, split);
      table.pause(1_500);
      expect(new Set(table.lengths())).toEqual(new Set([number - 1]));
    }
    expect(paces(table)).toBeLessThan(100);
  });
});

describe('a proposal that an outage made too old to accept', () => {
  it('ends its view soon, however long the timeouts have become', () => {
    const table = new Table({ n: 4, f: 1, options: { requestTimeoutMs: 500 } }).open();
    // As after several view changes in quick succession.
    for (const state of table.states) state.attempt = 7;
    const cutOff = ({ from, to }: { from: number; to: number }): boolean => from === 0 || to === 0;
    table.order(2, 'x', cutOff);
    table.pause(6_000, cutOff);
    table.pause(4_000);
    expect(table.states.map(({ view }) => view)).toEqual([1, 1, 1, 1]);
    expect(table.lengths()).toEqual([1, 1, 1, 1]);
  });
});
