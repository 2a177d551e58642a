import * as v from 'valibot';
import { expect, it } from 'vitest';
import { parseForwarded, parseRequest } from '../../../../src/protocols/store/machine/requests.ts';
import { since } from '../../../../src/protocols/store/machine/since.ts';

const count = v.optional(v.number());
const entry = v.variant('is', [
  v.strictObject({ is: v.picklist(['done', 'failed']), at: since(7, count) }),
  since(9, v.strictObject({ is: v.literal('moved') })),
]);
const schema = v.variant('kind', [
  v.strictObject({
    kind: v.literal('a.add'),
    count,
    limit: since(8, count),
    entries: v.optional(v.pipe(v.array(entry), v.maxLength(9))),
    pair: v.optional(v.tuple([count, since(8, count)])),
    mode: v.optional(v.union([v.literal('plain'), since(9, v.literal('fast'))])),
  }),
  v.strictObject({ kind: since(8, v.literal('a.clear')) }),
]);

it.each([
  [{ count: 1, entries: [{ is: 'done' }], pair: [1], mode: 'plain' }, 6],
  [{ kind: 'a.clear' }, 8],
  [{ limit: 1 }, 8],
  [{ limit: undefined }, 8],
  [{ entries: [{ is: 'done' }, { is: 'failed', at: 1 }] }, 7],
  [{ entries: [{ is: 'moved' }] }, 9],
  [{ pair: [1, 2] }, 8],
  [{ mode: 'fast' }, 9],
])('%o is malformed before format %i', (fields, first) => {
  const request = { kind: 'a.add', ...fields };
  const formats = [6, 7, 8, 9];
  const accepting = formats.filter((format) => parseRequest(format, schema, request.kind, request));
  expect(accepting).toEqual(formats.filter((format) => format >= first));
  expect(formats.find((format) => parseForwarded(format, schema, request))).toBe(first === 9 ? 9 : 6);
});
