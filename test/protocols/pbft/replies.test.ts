/** Who replies to a client that is a validator. */
import { describe, expect, it } from 'vitest';
import { nodeNumber } from '../../simulation/pbft/keys.ts';
import { Table } from './table.ts';

type Lost = Parameters<Table['settle']>[0];

/** Returns a function that orders a command of the validator, and returns the others that reply. */
function clientAt(table: Table, at: number): (lost?: Lost) => number[] {
  const client = nodeNumber(at);
  table.hand(0, client, table.request(1, { kind: 'open' }, { client }));
  table.settle();
  table.pause(100);
  let number = 0;
  return (lost) => {
    const repliers: number[] = [];
    table.hand(0, client, table.request(++number, 'x', { client }));
    table.settle((letter) => {
      if (letter.message.type === 'reply' && letter.from !== at) repliers.push(letter.from);
      return lost?.(letter) ?? false;
    });
    return repliers.sort();
  };
}

const tableOf = (n: number, f: number): Table => new Table({ n, f, parameters: { checkpointInterval: 8, window: 16 } });

describe('a client that is a validator', () => {
  it.each([0, 1])('gets no reply from the others if validator %i has voted', (at) => {
    const table = tableOf(3, 0);
    expect(clientAt(table, at)()).toEqual([]);
    expect(table.lengths()).toEqual([1, 1, 1]);
  });

  it('gets one from the primary if its vote is late', () => {
    expect(clientAt(tableOf(3, 0), 1)(({ from }) => from === 1)).toEqual([0]);
  });

  it('gets them from the backups if they decide without it as their primary', () => {
    const order = clientAt(tableOf(5, 0), 0);
    expect(order(({ from, message }) => from === 0 && message.type === 'commit')).toEqual([1, 2, 3, 4]);
  });

  it('gets them from all while it votes and does not execute, and no longer once it has caught up', () => {
    const table = tableOf(3, 0);
    const order = clientAt(table, 1);
    table.feed(1, { type: 'congestion', isCongested: true });
    order();
    table.pause(150);
    expect(order()).toEqual([0, 2]);
    table.feed(1, { type: 'congestion', isCongested: false });
    table.pause(100);
    expect(order()).toEqual([]);
  });

  it('gets one from each validator to which it repeats its request', () => {
    const table = tableOf(3, 0);
    const client = nodeNumber(1);
    clientAt(table, 1)();
    for (const at of [0, 2]) expect(table.hand(at, client, table.request(1, 'x', { client }))).toEqual(['reply → r1']);
  });

  it('gets them from all where validators may lie', () => {
    expect(clientAt(tableOf(4, 1), 1)()).toEqual([0, 2, 3]);
  });
});
