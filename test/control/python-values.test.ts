import { readFileSync } from 'node:fs';
import { runInThisContext } from 'node:vm';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Decoded, decodeLarge, encodeLarge } from '../../src/base/encoding/codec.ts';
import { copyPayload } from '../../src/base/encoding/payload-copy.ts';
import { decodeInert, isSameStored } from '../../src/base/encoding/same-value.ts';
import { read } from '../../src/client/json.ts';
import { readValue, writeValue } from '../../src/control/json-form.ts';

/** Python writes `sent`, and reads `returned`. */
const vectors: { python: string; javascript: string; sent: string; returned?: string }[] = JSON.parse(
  readFileSync(new URL('../../python/tests/vectors.json', import.meta.url), 'utf8'),
);
const stored = (value: unknown): Uint8Array => encodeLarge('A value', value);
const valueIn = (found: Decoded): unknown => (found.ok ? found.value : expect.fail(found.reason));

it.each(vectors)('$python is natural here, and returns as it was', ({ javascript, sent, returned = sent }) => {
  const natural: unknown = runInThisContext(`(${javascript})`);
  const value = readValue(sent);
  const passedOnAsData = stored(valueIn(decodeInert(stored(value))));
  expect(passedOnAsData).toEqual(stored(value));
  for (const arrived of [value, copyPayload(value), valueIn(decodeLarge(passedOnAsData))]) {
    expect(arrived).toStrictEqual(natural);
    expect(writeValue(arrived)).toBe(returned);
  }
  expect(read(returned)).toStrictEqual(natural);
});

it('compares inputs with notes regardless of the order of keys', () => {
  const input = (fields: string): Uint8Array => stored(readValue(`{${fields},"quorate.note":{"floats":["a"]}}`));
  expect(isSameStored(input('"a":1,"b":2'), input('"b":2,"a":1'))).toBe(true);
});

it('never lets a note change the value, whatever it says', () => {
  const part = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.array(fc.nat(3)), fc.constant('2020-01-01T00:00Z'));
  const note = fc.oneof(part, fc.record({ type: part, time: part, floats: part }));
  const items = fc.array(fc.oneof(fc.double(), fc.integer(), fc.string()));
  const values = fc.oneof(
    items,
    fc.date(),
    items.map((list) => new Map(list.entries())),
  );
  const property = fc.property(values, note, (value, said) => {
    const arrived = readValue(writeValue({ 'quorate.value': value, 'quorate.note': said }));
    expect(read(writeValue(valueIn(decodeLarge(stored(arrived)))))).toEqual(value);
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});
