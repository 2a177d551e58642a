import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { Attendance } from '../../../../src/protocols/store/group/attendance.ts';
import type { Seat } from '../../../../src/protocols/store/group/seats.ts';

type Absence = readonly [away: string, minutes: number];

/** Each letter is a validator. All are there for a minute before and after each absence. Returns the last verdict. */
function verdict(ids: string, absences: readonly Absence[], { isListed = false } = {}): string {
  const attendance = new Attendance();
  let named: readonly NodeId[] = [];
  const pass = (away: string, minutes: number): void => {
    const seats = [...ids].map((id) => ({ id, isListed, state: away.includes(id) ? 'missing' : 'present' }) as Seat);
    for (let second = 0; second < minutes * 60; second++) named = attendance.look({ seats, spares: [] });
  };
  pass('', 1);
  for (const absence of absences) {
    pass(...absence);
    pass('', 1);
  }
  return named.join('');
}

const lunch: Absence = ['bc', 60];
const deploy = [...'bc'].map((id): Absence => [id, 5]);

test.each<[string, string, readonly Absence[], string, object?]>([
  ['a return from a long absence counts', 'abc', [lunch], 'bc'],
  ['slow deploys do not count', 'abc', [...deploy, ...deploy, ...deploy], ''],
  ['nor does one outage of listed hosts', 'abc', [lunch], '', { isListed: true }],
  ['but a second does', 'abc', [lunch, lunch], 'bc', { isListed: true }],
  ['a week without an absence ends it', 'abc', [lunch, ['', 7 * 24 * 60]], ''],
])('%s', (_, ids, absences, expected, options) => {
  expect(verdict(ids, absences, options)).toBe(expected);
});
