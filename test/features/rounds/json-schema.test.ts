import { expect, it } from 'vitest';
import { misfitOf } from '../../../src/features/rounds/records/schemas.ts';

const withField = (field: object): object => ({ type: 'object', properties: { field }, required: ['field'] });

it.each([
  [{ enum: ['yes', 'no'] }, 'no', 'maybe', 'field: Instance does not match any of ["yes","no"]'],
  [{ const: 1 }, 1, 2, 'field: Instance does not match 1'],
  [{ format: 'time' }, '12:30:00', '25:00:00', 'field: String does not match format "time"'],
  [{ format: 'duration' }, 'PT1.5S', 'PT', 'field: String does not match format "duration"'],
  [{ format: 'email' }, 'ada@example.com', 'ada', 'field: String does not match format "email"'],
])('judges a field by %j, and says what is wrong with it', async (rule, good, bad, said) => {
  expect(await misfitOf(withField(rule), { field: good })).toBeUndefined();
  expect(await misfitOf(withField(rule), { field: bad })).toBe(said);
});

it('reads a schema that declares an unknown draft as one of 2020-12', async () => {
  const schema = { $schema: 'http://json-schema.org/draft-06/schema#', prefixItems: [{ type: 'string' }] };
  expect(await misfitOf(schema, ['a'])).toBeUndefined();
  expect(await misfitOf(schema, [1])).toContain('Expected "string"');
});

it('leaves a pattern that JavaScript cannot compile to the asker', async () => {
  expect(await misfitOf({ pattern: '(?P<name>a)' }, 'b')).toBeUndefined();
});
