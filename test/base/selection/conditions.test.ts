import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isQuorateError } from '../../../src/base/errors.ts';
import { conditionsOf, whereOf } from '../../../src/base/selection/conditions.ts';
import { ofAgents, ofRegistry, ofRuns } from '../../../src/base/selection/vocabularies.ts';
import { termFor } from '../../../src/base/terms.ts';
import { recordFields } from '../../../src/crdt/registry/record-fields.ts';
import { states } from '../../../src/work/workflows/journal/commands.ts';
import { runs } from '../../simulation/seeds.ts';

const now = Date.UTC(2026, 2, 1);
const read = (where: unknown, vocabulary = ofRuns) =>
  conditionsOf(where, vocabulary, now).map(([path, value, op]) => [path.join('.'), op, value]);

it.each([
  ['release=1.10', ['release', 'in', ['1.10']]],
  ['depth>=03', ['depth', 'gte', 3]],
  [`kind!=a,"b, c",'d"'`, ['kind', 'notIn', ['a', 'b, c', 'd"']]],
  ['release=null,"null"', ['release', 'in', [null, 'null']]],
  [["error~can't pay, sorry"], ['error', 'contains', "can't pay, sorry"]],
  ['since="2 hours ago"', ['changedAt', 'gte', now - 7_200_000]],
  [{ until: new Date(5) }, ['changedAt', 'lt', 5]],
  [[['endedAt', '2026-03-01T01:00+01:00', 'lt']], ['endedAt', 'lt', now]],
  ['all home=""', ['home', 'in', ['']]],
])('reads %j', (where, condition) => {
  expect(read(where)).toEqual([condition]);
});

it('reads several terms in one word of a shell, and digits by the type of their field', () => {
  expect(read(['key=007 state.zip=007'], ofAgents)).toEqual([
    ['key', 'in', ['007']],
    ['state.zip', 'in', [7, '007']],
  ]);
});

it.each<readonly [unknown, string]>([
  ...[undefined, null, '', ' ', {}, [], [''], [{}], ['kind=a', '']].map((where) => [where, "write 'all'"] as const),
  ...['kind=', 'kind!=', 'kind=a,', 'id~""', { kind: '' }, { id: { notIn: [] } }].map(
    (where) => [where, 'empty value'] as const,
  ),
  ...['kind==a', 'depth=>1', 'kind<>a', 'kind!==a'].map((where) => [where, 'unknown operator'] as const),
  ['knid=a', "Did you mean 'kind'"],
  ['state!=faild', "Did you mean 'failed'"],
  ['state!=null', 'must be one of'],
  ['state>done', 'only be compared'],
  ['kind=a failed', "'failed' is no term"],
  ['id!=order/*', 'no wildcard'],
  ['error="a b', 'quote must end'],
  ['since=5', 'must be a time'],
  ['until=2026-02-30T00:00Z', 'must be a time'],
  ['input.due<2026-02-30', 'a day that does not exist'],
  ['open!=yes', 'true or false'],
  ['constructor=1', 'not a field'],
  [{ kind: undefined }, 'undefined'],
  [{ depth: { gtee: 1 } }, 'nor an operator'],
])('refuses %j', (where, problem) => {
  expect(() => read(where)).toThrow(problem);
});

it('reads back any text that termFor has written', async () => {
  const text = fc.string({ minLength: 1, unit: fc.constantFrom(...'a1 ,"\'\\=~*\n', 'null') });
  const property = fc.property(text, (value) => {
    const term = termFor('error', value);
    const expected = Array(2).fill(['error', 'in', [value]]);
    expect(read(`${term} ${term}`)).toEqual(expected);
    expect(read([term, term])).toEqual(expected);
  });
  await fc.assert(property, { numRuns: runs(300) });
});

it('refuses any input, or gives conditions that mean the same later', async () => {
  const parts = [
    ['kind', 'since', 'depth', 'knid'],
    ['=', '!=', '>', '~', ''],
    ['1h', '3', 'a,b', '"', '', 'null'],
  ];
  const term = fc.tuple(...parts.map((choices) => fc.constantFrom(...choices))).map((all) => all.join(''));
  const field = fc.constantFrom('kind', 'since', 'depth', 'state');
  let accepted = 0;
  const property = fc.property(
    fc.oneof(term, fc.anything(), fc.dictionary(field, fc.anything({ withNullPrototype: true }))),
    (where) => {
      try {
        const conditions = conditionsOf(where, ofRuns, now);
        expect(conditions).not.toEqual([]);
        expect(() => expect(conditionsOf(whereOf(conditions), ofRuns, 0)).toEqual(conditions)).not.toThrow();
        accepted += 1;
      } catch (error) {
        if (!isQuorateError(error, 'INVALID_CRITERIA')) throw error;
      }
    },
  );
  await fc.assert(property, { numRuns: runs(500) });
  expect(accepted).toBeGreaterThan(0);
});

it('knows every field of the registry, and every state of a run', () => {
  expect(Object.keys(ofRegistry.fields).sort()).toEqual(recordFields.toSorted());
  expect(ofRuns.fields['state']).toEqual(states);
});
