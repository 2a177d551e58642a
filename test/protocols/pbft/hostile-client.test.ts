/** A client with changed code, against honest validators. */
import { expect, it } from 'vitest';
import { defaultParameters } from '../../../src/protocols/pbft/group.ts';
import { clientNode, Table } from './table.ts';

const views = (table: Table): number[] => table.states.map(({ view }) => view);
/** A command of which a batch holds only one for each client. */
const large = 'x'.repeat(2_000);
const parameters = { maxBatchBytes: 8_000, sessionWindow: defaultParameters.sessionWindow };
const start = (): Table => new Table({ n: 4, f: 1, parameters, options: { maxInFlight: 1 } }).open();

it('cannot depose the primary by using one number in two sessions', () => {
  const table = start();
  table.hand(0, clientNode, table.request(1, 'keeps the primary busy'));
  table.hand(0, clientNode, table.request(2, large, { session: 99 }));
  for (const at of [0, 1, 2, 3]) table.hand(at, clientNode, table.request(2, large));
  table.pause(5_000);
  expect(views(table)).toEqual([0, 0, 0, 0]);
  expect(table.lengths()).toEqual([2, 2, 2, 2]);
});
