import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { errorGroupOf, errorTypeOf } from '../../../src/base/reporting/error-group.ts';
import { describeThrown } from '../../../src/base/thrown.ts';
import { notApproved, stepFailed } from '../../../src/work/workflows/failures.ts';

const groupOf = (error: unknown) => errorGroupOf(describeThrown(error));
const withFields = (fields: object) => Object.assign(new Error('no'), fields);

it.each([
  ['503 from the provider', '503 from the provider', '503'],
  ['HTTP 404 for order 503', 'HTTP 404 for order #', '404'],
  ['the bank answered 503.', 'the bank answered 503.', '503'],
  ['order 404 not found', 'order # not found', 'Error'],
  ['timed out (500 ms)', 'timed out (# ms)', 'Error'],
  ["can't bill 'Ada L' at ada@example.com for cus_NffrFe", "can't bill '#' at # for #", 'Error'],
  ['GET https://api.example.com/users/ada?key=x failed', 'GET https://api.example.com failed', 'Error'],
  ['GET https://ada:secret@example.com failed', 'GET # failed', 'Error'],
  ['400 {"error":"no_funds","to":"Ada","order":7}', '400 {"error":"no_funds","to":"#","order":#}', '400'],
  ['400 {"errors":["\\"Ada\\" is taken"]}', `400 {"errors":["'#' is taken"]}`, '400'],
  ['400 {\n  "type": "too long",\n  "text": "Dear', '400 { "type": "too long", "text": "#"', '400'],
  [`code: 400 - {'message': "can't", 'user': 'ada'}`, `code: 400 - {'message': "can't", 'user': '#'}`, '400'],
  [notApproved('run-1', 'pay', { approved: false, by: 'bo', note: 'late' }), 'not approved', 'NOT_PERMITTED'],
  [new QuorateError('REJECTED', 'sold out', { reason: 'declined' }), 'sold out (declined)', 'REJECTED'],
  [new TypeError("no property 'cents'"), "TypeError: no property 'cents'", 'TypeError'],
  [withFields({ status: 429 }), 'no (429)', '429'],
  [withFields({ cause: withFields({ code: 'ECONNRESET' }) }), 'no (ECONNRESET)', 'ECONNRESET'],
  [withFields({ name: 'user 7', code: 'order-7' }), 'user #: no', '_OTHER'],
  [stepFailed('run-1', 'pay', describeThrown('declined')), 'declined', 'Error'],
])('%s', (error, group, type) => {
  expect([groupOf(error), errorTypeOf(describeThrown(error))]).toEqual([group, type]);
});

it('gives one group whatever the ids and numbers', async () => {
  const property = fc.property(fc.uuid(), fc.integer({ min: -600, max: 600 }), (id, n) => {
    expect(groupOf(`503 for order ${n} of ${id}, ${n / 8} EUR`)).toBe('503 for order # of #, # EUR');
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});

it('gives one short line for any text', async () => {
  const property = fc.property(fc.string({ unit: 'binary', maxLength: 2_000, size: 'max' }), (text) => {
    expect(groupOf(text)).toMatch(/^[^\n\p{Cs}]{1,170}$/u);
  });
  await fc.assert(property, { seed: 1 });
});
