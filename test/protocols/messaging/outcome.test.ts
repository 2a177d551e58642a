import { expect, it } from 'vitest';
import { encodePayload } from '../../../src/base/encoding/payload.ts';
import { describeThrown } from '../../../src/protocols/messaging/outcome.ts';

it('what a handler throws can travel, also when it is cut within a character', () => {
  const told = describeThrown(new Error(`${'x'.repeat(1_022)}😀😀`));
  expect(() => encodePayload(told, 10_000)).not.toThrow();
});

it('an AggregateError without a message, as from a refused connection, is told by its errors', () => {
  const refused = new AggregateError([new Error('refused at ::1'), new Error('refused at 127.0.0.1')]);
  expect(describeThrown(refused).message).toBe('refused at ::1; refused at 127.0.0.1');
});

it('of a thrown object, the caller gets only the fields that give the reason', () => {
  const request = { headers: { authorization: 'Bearer secret' } };
  expect(describeThrown({ status: 401, request }).message).toBe('{"status":401}');
  expect(describeThrown([request]).message).not.toContain('secret');
});
