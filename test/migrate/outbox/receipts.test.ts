import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Value } from '../../../src/base/value.ts';
import { maxReceiptBytes, maxSenderBytes, SharedReceipts } from '../../../src/migrate/outbox/receipts.ts';
import {
  compareNumbers,
  type MessageNumber,
  type Numbered,
  readTicket,
  ticketText,
} from '../../../src/protocols/messaging/receipts.ts';
import { LocalEntries } from '../../../src/protocols/sharing/local-entries.ts';
import type { Liveness } from '../../../src/protocols/sharing/shared-entries.ts';

const [self, other, till] = ['office', 'other', 'till'] as [NodeId, NodeId, NodeId];
const rethrow = (error: unknown): void => {
  throw error;
};

/** The entries of one node, that sees what others are said to have written. */
class Seen extends LocalEntries {
  liveness: Liveness = 'live';
  constructor() {
    super({ self, zone: 'z', nameOf: String, onError: rethrow });
  }
  say(author: NodeId, key: string, value: Value): void {
    this.apply([{ author, key, value }]);
  }
  override livenessOf(): Liveness {
    return this.liveness;
  }
}

const receiptsOver = (entries: Seen, former: readonly [string, Value][] = []): SharedReceipts =>
  new SharedReceipts({
    entries,
    former: [{ author: self, store: 'entries', epoch: 1, entries: new Map(former), envelopes: [] }],
    flush: () => undefined,
    onError: rethrow,
  });

const message = (number: MessageNumber, { from = till, agent = 'a', former = [] as NodeId[] } = {}): Numbered => ({
  agent,
  callerNode: from,
  idempotencyKey: ticketText({ number, former }),
});

const numbers = fc.tuple(fc.nat(3), fc.nat(5));
const senders = fc.constantFrom(till, other);
const agents = fc.constantFrom('a', 'b');

test('a receipt confirms the earlier messages of its epoch, and refuses those of earlier epochs, also after a restart', async () => {
  const step = fc.record({ number: numbers, from: senders, agent: agents, restarts: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const ended: (typeof steps)[number][] = [];
      let entries = new Seen();
      let receipts = receiptsOver(entries);
      for (const one of steps) {
        const { number, from, agent, restarts } = one;
        const later = ended.filter(
          (former) => former.from === from && former.agent === agent && compareNumbers(number, former.number) <= 0,
        );
        const found = receipts.find(message(number, one));
        if (later.some((former) => former.number[0] > number[0]))
          expect(found).toHaveProperty('error.code', 'HANDLER_FAILED');
        else expect(found).toEqual(later.length > 0 ? { value: undefined } : undefined);
        receipts.keep(message(number, one), { value: 'a reply' });
        ended.push(one);
        if (!restarts) continue;
        const written = [...entries.keys()].map((key): [string, Value] => [key, entries.own(key)]);
        entries = new Seen();
        receipts = receiptsOver(entries, written);
      }
    }),
  );
});

test('what went wrong is told again for the last message', () => {
  const receipts = receiptsOver(new Seen());
  receipts.keep(message([1, 1]), { error: new QuorateError('HANDLER_FAILED', 'no paper') });
  expect(receipts.find(message([1, 1]))).toMatchObject({ error: { code: 'HANDLER_FAILED', message: 'no paper' } });
});

test('other nodes are believed only where the sender names them', () => {
  const entries = new Seen();
  const receipts = receiptsOver(entries);
  entries.say(other, `applied ${till} a`, [1, 9]);
  expect(receipts.find(message([1, 1]))).toBeUndefined();
  expect(receipts.find(message([1, 1], { former: [other] }))).toEqual({ value: undefined });
  expect(receipts.find(message([10, 1], { former: [other] }))).toBeUndefined();
  entries.liveness = 'silent';
  const unknown = { error: { code: 'UNKNOWN_OUTCOME', data: { reason: 'moved' } } };
  expect(receipts.find(message([10, 1], { former: [other] }))).toMatchObject(unknown);
});

const bytesIn = (entries: Seen): number =>
  [...entries.keys()].reduce((sum, key) => sum + Buffer.byteLength(key + JSON.stringify(entries.own(key))), 0);
const long = { error: new QuorateError('HANDLER_FAILED', '€'.repeat(300)) };

test('no sender fills the entries of a node, and the one that has most receipts loses its oldest', () => {
  const entries = new Seen();
  const receipts = receiptsOver(entries);
  receipts.keep(message([1, 1]), { value: 1 });
  for (let agent = 0; agent < 1_000; agent++) receipts.keep(message([1, 1], { from: other, agent: `${agent}` }), long);
  expect(bytesIn(entries)).toBeLessThan(maxSenderBytes);
  expect(receipts.find(message([1, 1], { from: other, agent: '0' }))).toBeUndefined();
  expect(receipts.find(message([1, 1], { from: other, agent: '999' }))).toBeDefined();
  for (let sender = 0; sender < 8; sender++) {
    const from = `s-${sender}` as NodeId;
    for (let agent = 0; agent < 250; agent++) receipts.keep(message([1, 1], { from, agent: `${agent}` }), long);
  }
  expect(bytesIn(entries)).toBeLessThan(maxReceiptBytes);
  expect(receipts.find(message([1, 1]))).toBeDefined();
});

test('a node that starts again takes no more receipts over than it may have', () => {
  const entries = new Seen();
  receiptsOver(
    entries,
    Array.from({ length: 5_000 }, (_, agent) => [`applied ${other} ${agent}`, [1, 1, '€'.repeat(300)]]),
  );
  expect(bytesIn(entries)).toBeLessThan(maxSenderBytes);
});

test('a message can be sent for a node, and for nothing else', () => {
  const { id } = createIdentity();
  expect(readTicket(`outbox 1.1 of ${id}`)).toEqual({ number: [1, 1], owner: id, former: [] });
  expect(readTicket('outbox 1.1 of a1')).toBeUndefined();
});

test('a receipt keeps the cause of a failure', () => {
  const receipts = receiptsOver(new Seen());
  const cause = Object.assign(new Error('declined'), { amount: 5n, body: 'b'.repeat(9_000) });
  receipts.keep(message([1, 1]), { error: new QuorateError('HANDLER_FAILED', 'failed', {}, { cause }) });
  expect(receipts.find(message([1, 1]))).toMatchObject({ error: { cause: { message: 'declined', amount: 5n } } });
});
