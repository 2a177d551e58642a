import { expect, it } from 'vitest';
import { encodeMessage, encodeOutcome, type Outcome } from '../../../../src/protocols/pbft/encoding.ts';
import { isBulk } from '../../../../src/protocols/store/group/traffic.ts';
import { clientNode } from '../../pbft/table.ts';

const reply = (outcome: Outcome): Uint8Array =>
  encodeMessage({
    type: 'reply',
    client: clientNode,
    session: 1,
    number: 1,
    epoch: 0,
    view: 0,
    result: encodeOutcome(outcome),
  });
const done = (value: Uint8Array): Outcome => ({ kind: 'done', results: [{ ok: true, value }] });

it('a small reply overtakes large ones, unless it says that one of them is forgotten', () => {
  const outcomes = [
    done(encodeOutcome({ kind: 'forgotten' })),
    done(new Uint8Array(5_000)),
    { kind: 'forgotten' } as const,
  ];
  expect(outcomes.map(reply).map(isBulk)).toEqual([false, true, true]);
});

it('a large question keeps its place', () => {
  expect(isBulk(encodeMessage({ type: 'read', number: 1, query: new Uint8Array(5_000) }))).toBe(false);
});
