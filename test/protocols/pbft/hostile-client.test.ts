/** A client with changed code, against honest validators. */
import { expect, it } from 'vitest';
import { defaultParameters } from '../../../src/protocols/pbft/group.ts';
import { nodeNumber } from '../../simulation/pbft/keys.ts';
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

it('cannot take the room of other clients by acknowledging requests that have not run', () => {
  const table = new Table({ n: 4, f: 1, options: { maxInFlight: 1, maxPending: 100 } }).open();
  for (let number = 1; number <= 200; number++) table.hand(0, clientNode, table.request(number, 'flood'));
  const other = nodeNumber(101);
  table.hand(0, other, table.request(1, { kind: 'open' }, { client: other }));
  table.settle();
  expect(table.toClients.filter(({ to }) => to === other)).toHaveLength(4);
});

it('gets no more room by sending its requests through a node that is not a validator', () => {
  const table = new Table({ n: 4, f: 1, options: { maxInFlight: 1, maxPending: 20 } }).open();
  for (let number = 1; number <= 40; number++) table.hand(0, nodeNumber(102), table.request(number, 'flood'));
  const other = nodeNumber(101);
  table.hand(0, other, table.request(1, { kind: 'open' }, { client: other }));
  table.settle();
  expect(table.toClients.filter(({ to }) => to === other)).toHaveLength(4);
});

it('cannot make the primary drop a request that a backup waits for', () => {
  const table = new Table({ n: 4, f: 1, options: { maxInFlight: 1 } }).open();
  for (let number = 1; number <= 20; number++) table.hand(0, clientNode, table.request(number, 'flood'));
  table.hand(1, clientNode, table.request(21, 'forwarded'));
  table.pass('request', 1, 0);
  table.settle();
  expect(table.toClients.filter(({ message }) => message.type === 'reply' && message.number === 21)).toHaveLength(4);
});

it('cannot make the primary look slow with small requests that wait behind its own large ones', () => {
  const table = start();
  for (let number = 1; number <= 30; number++) {
    const isSmall = number > 10 && number % 2 === 0;
    table.hand(isSmall ? 1 : 0, clientNode, table.request(number, isSmall ? 'small' : large));
    if (isSmall) for (const at of [2, 3]) table.hand(at, clientNode, table.request(number, 'small'));
  }
  // Every message takes a millisecond.
  while (table.letters.length > 0) {
    table.now += 1;
    for (const { from, to, message } of table.letters.splice(0)) table.hand(to, from, message);
  }
  table.pause(1_000);
  expect(table.lengths()).toEqual([30, 30, 30, 30]);
  expect(views(table)).toEqual([0, 0, 0, 0]);
});

it('cannot take the room of other clients for reads that wait for a commit', () => {
  const table = new Table({ n: 4, f: 1, options: { maxWaitingReads: 8 } }).open();
  const modest = nodeNumber(101);
  const commits: typeof table.letters = [];
  table.order(1, 'write', (letter) => letter.message.type === 'commit' && commits.push(letter) > 0);
  for (const client of [clientNode, modest, clientNode]) {
    for (let number = 1; number <= (client === modest ? 3 : 20); number++) {
      table.hand(1, client, { type: 'read', number, query: new Uint8Array() });
    }
  }
  table.letters = commits;
  table.settle();
  const answered = table.toClients.filter(({ message }) => message.type === 'readReply').map(({ to }) => to);
  expect(answered).toEqual([...Array(5).fill(clientNode), modest, modest, modest]);
});
