/** The core with an application whose snapshots refer to state that the driver keeps. */
import { describe, expect, it } from 'vitest';
import { FatalApplicationError } from '../../../src/protocols/pbft/application.ts';
import { digestOf } from '../../../src/protocols/pbft/messages.ts';
import { Ledger } from '../../simulation/pbft/ledger.ts';
import { clientNode, Table, type TableOptions } from './table.ts';

class Referring extends Ledger {
  readonly isIncremental = true;

  referenceOf(snapshot: Uint8Array): string {
    return digestOf(snapshot);
  }
}

const tableOf = (options: Partial<TableOptions> = {}) =>
  new Table({ n: 3, f: 0, application: () => new Referring(), ...options }).open();
type Lost = Parameters<Table['settle']>[0];
const withoutLast: Lost = ({ from, to }) => from === 2 || to === 2;
const lows = (table: Table) => table.states.map(({ log }) => log.low);
const read = { type: 'read', number: 1, query: new Uint8Array() } as const;

/** The drivers of these replicas finish what they were asked for. */
function finishJobs(table: Table, at: readonly number[], lost?: Lost, isComplete = true): void {
  const due = table.jobs.filter((job) => at.includes(job.at));
  table.jobs = table.jobs.filter((job) => !due.includes(job));
  for (const { at: replica, effect } of due) {
    const { seq, reference } = effect;
    table.feed(
      replica,
      effect.type === 'store' ? { type: 'stored', seq, reference } : { type: 'fetched', seq, reference, isComplete },
    );
  }
  table.settle(lost);
}

/** Orders commands up to this sequence. The drivers of `storing` keep up. */
function orderUpTo(table: Table, seq: number, storing: readonly number[], lost?: Lost): void {
  for (let number = table.executed()[0] as number; number < seq; number++) {
    table.order(number, `x${number}`, lost);
    finishJobs(table, storing, lost);
  }
}

describe('a checkpoint that refers to more state', () => {
  it('is not stable before that is stored, even with a proof from a peer, and decisions go on', () => {
    const table = tableOf();
    orderUpTo(table, 7, [0, 1]);
    table.pause(1_100);
    expect([table.executed(), lows(table)]).toEqual([
      [7, 7, 7],
      [4, 4, 0],
    ]);
    expect(table.disks[2]?.map(({ kind }) => kind)).not.toContain('checkpoint');
    expect(table.jobs.map(({ effect }) => effect.type)).toEqual(['store']);
    finishJobs(table, [2], () => true);
    expect(lows(table)).toEqual([4, 4, 4]);
  });

  it('is stored again after a restart', () => {
    const table = tableOf({ n: 1 });
    orderUpTo(table, 4, []);
    table.jobs = [];
    expect(table.restart(0)).toContain('store 4');
    expect(lows(table)).toEqual([0]);
    finishJobs(table, [0]);
    expect(lows(table)).toEqual([4]);
  });

  it.each([true, false])('is fetched before it is installed, and then the latest is (complete: %s)', (isComplete) => {
    const table = tableOf();
    orderUpTo(table, 12, [0, 1], withoutLast);
    table.pause(1_100);
    orderUpTo(table, 20, [0, 1]);
    table.pause(1_000);
    expect(table.jobs).toMatchObject([{ at: 2, effect: { type: 'fetch', seq: 12 } }]);
    expect(table.executed()[2]).toBe(1);
    finishJobs(table, [2], undefined, isComplete);
    expect(lows(table)[2]).toBe(isComplete ? 12 : 0);
    expect(table.jobs).toMatchObject([{ at: 2, effect: { type: 'fetch', seq: 20 } }]);
    finishJobs(table, [2]);
    expect([lows(table), table.chains().size]).toEqual([[20, 20, 20], 1]);
  });
});

describe('a replica whose stored state is damaged', () => {
  it('votes, but executes and answers nothing until it is repaired', () => {
    const table = tableOf();
    orderUpTo(table, 5, [0, 1, 2]);
    expect(table.restart(1, false)).toContain('fetch 4');
    orderUpTo(table, 6, [], withoutLast);
    expect(table.executed()).toEqual([6, 4, 5]);
    expect(table.hand(1, clientNode, read)).toEqual([]);
    finishJobs(table, [1]);
    table.pause(1_100);
    expect([table.executed(), table.chains().size]).toEqual([[6, 6, 6], 1]);
  });

  it('answers no read from before a checkpoint that it has signed', () => {
    const table = tableOf();
    orderUpTo(table, 4, [0, 1, 2]);
    // It learns these decisions without voting for them.
    orderUpTo(table, 8, [], withoutLast);
    table.pause(1_100);
    table.jobs = [];
    table.restart(2, false);
    table.feed(2, { type: 'congestion', isCongested: true });
    finishJobs(table, [2], () => true);
    expect([table.executed()[2], table.hand(2, clientNode, read)]).toEqual([4, []]);
    expect(table.feed(2, { type: 'congestion', isCongested: false })).toContain('readReply → client');
  });

  it('stops at a query that it cannot read', () => {
    const table = tableOf();
    (table.states[0]?.replicated.application as Ledger).query = () => {
      throw new FatalApplicationError('The disk has failed.');
    };
    expect(() => table.hand(0, clientNode, read)).toThrow('The disk has failed.');
  });
});

it('ends an input before the batch whose checkpoint would be slow, and asks to go on at once', () => {
  const table = tableOf({ application: () => Object.assign(new Referring(), { isSnapshotSlow: true }) });
  table.feed(2, { type: 'congestion', isCongested: true });
  orderUpTo(table, 6, [0, 1]);
  table.feed(2, { type: 'congestion', isCongested: false });
  expect([table.executed()[2], table.states[2]?.wakeAt]).toEqual([3, table.now]);
  table.feed(2, { type: 'wake' });
  expect(table.executed()[2]).toBe(6);
});

describe('a primary', () => {
  const parameters = { checkpointInterval: 128, window: 256 };
  const batchesOf = (table: Table) =>
    table.events.flatMap(({ at, event }) => (at === 0 && event.kind === 'executed' ? [event.results] : []));
  class Forgetful extends Referring {
    override apply(): Uint8Array {
      return new Uint8Array();
    }
  }

  it.each([
    { bytes: 1_000, most: 128 },
    { bytes: 250_000, most: 40 },
  ])(
    'orders $most commands of $bytes bytes at most between two checkpoints',
    { tags: ['large'] },
    ({ bytes, most }) => {
      const table = tableOf({ parameters, application: () => new Forgetful() });
      let number = 0;
      while ((table.executed()[0] as number) < 128) {
        table.order(++number, 'x'.repeat(bytes));
        if (bytes > 1_000) table.pause(50);
      }
      const full = batchesOf(table)
        .slice(0, 128)
        .filter((results) => results.length > 0);
      expect(full.length).toBeLessThanOrEqual(most);
      expect(full.length).toBeGreaterThan(most * 0.8);
      expect(table.states.map(({ view }) => view)).toEqual([0, 0, 0]);
    },
  );

  it('cuts heavy requests into several batches, and a replica executes one of them for each input', () => {
    const table = tableOf({ n: 1, parameters, options: { maxInFlight: 1 }, application: () => new Forgetful() });
    table.feed(0, { type: 'congestion', isCongested: true });
    for (let number = 1; number <= 5; number++) table.hand(0, clientNode, table.request(number, 'x'.repeat(100_000)));
    expect(table.executed()).toEqual([1]);
    table.feed(0, { type: 'congestion', isCongested: false });
    expect([table.executed(), table.states[0]?.wakeAt]).toEqual([[3], table.now]);
    table.feed(0, { type: 'wake' });
    expect(batchesOf(table).map(({ length }) => length)).toEqual([1, 1, 2, 2]);
  });
});
