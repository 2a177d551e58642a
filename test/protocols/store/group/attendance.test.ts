import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { maxFaulty } from '../../../../src/protocols/pbft/group.ts';
import { Attendance } from '../../../../src/protocols/store/group/attendance.ts';
import type { Seat, Seating } from '../../../../src/protocols/store/group/seats.ts';

type Absence = readonly [away: string, minutes: number];

/** Each letter is a validator. All are there for a minute before and after each absence. Returns the last verdict. */
function verdict(ids: string, absences: readonly Absence[], { isListed = false, keepAtLeast = 1 } = {}): string {
  const attendance = new Attendance();
  let named: readonly NodeId[] = [];
  const pass = (away: string, minutes: number): void => {
    const seats = [...ids].map((id) => ({ id, isListed, state: away.includes(id) ? 'missing' : 'present' }) as Seat);
    const seating: Seating = {
      seats,
      spares: [],
      f: maxFaulty(ids.length),
      upTo: 4,
      keepAtLeast,
      askedF: 0,
      wholeMs: 0,
    };
    for (let second = 0; second < minutes * 60; second++) named = attendance.look(seating);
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
  ['two laptops hold the quorum of three', 'abc', [lunch], 'bc'],
  ['and that of four', 'abcd', [lunch], 'bc'],
  ['one does not', 'abc', [['b', 60]], ''],
  ['slow deploys do not count', 'abc', [...deploy, ...deploy, ...deploy], ''],
  ['nor does one outage of listed hosts', 'abc', [lunch], '', { isListed: true }],
  ['but a second does', 'abc', [lunch, lunch], 'bc', { isListed: true }],
  ['chosen devices may be off', 'abc', [lunch, lunch], '', { isListed: true, keepAtLeast: 3 }],
  ['a week without an absence ends it', 'abc', [lunch, ['', 7 * 24 * 60]], ''],
])('%s', (_, ids, absences, expected, options) => {
  expect(verdict(ids, absences, options)).toBe(expected);
});
