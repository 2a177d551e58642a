/** What holds for every operation of the table, also for those that come. */
import { describe, expect, it } from 'vitest';
import { isQuorateError } from '../../src/base/errors.ts';
import { checkInput } from '../../src/control/operation.ts';
import { groups, operationsByHeading } from '../../src/control/operations.ts';

const all = Object.values(operationsByHeading).flat();
const names = all.map(({ name }) => name);

describe('the table of operations', () => {
  it('has each name once, and a line of help on each group', () => {
    expect(new Set(names).size).toBe(names.length);
    const grouped = names.filter((name) => name.includes(' ')).map((name) => name.split(' ')[0] ?? '');
    for (const group of grouped) expect(names.includes(group) || groups[group] !== undefined).toBe(true);
  });

  it.each(all.map((operation) => [operation.name, operation] as const))(
    '%s refuses a field it lacks',
    (_, operation) => {
      expect(() => checkInput(operation, { colour: 'red' })).toThrow(
        expect.toSatisfy((error) => isQuorateError(error, 'INVALID_ARGUMENT') && error.message.includes('colour')),
      );
    },
  );
});
