/** Why values are not read and written by cborg (decision 11). When a group of these fails, try it in our place. */
import { decode, encode, rfc8949EncodeOptions } from 'cborg';
import { describe, expect, it } from 'vitest';
import { decodeAnyForm, encodeValue } from '../../../src/base/encoding/codec.ts';
import { maxItems } from '../../../src/base/encoding/payload-reader.ts';
import { collidingKeys } from '../../colliding-keys.ts';

const bytesOf = (hex: string): Uint8Array => Buffer.from(hex, 'hex');

describe('the reader of cborg', () => {
  it('still refuses texts and byte strings of indefinite length', () => {
    for (const bytes of ['7f6161ff', '5f4101ff'].map(bytesOf)) {
      expect(() => decode(bytes)).toThrow(/not supported/);
      expect(decodeAnyForm(bytes).ok).toBe(true);
    }
  });

  it('still cannot give objects for some maps and Maps for others', () => {
    const bytes = bytesOf('a16161a10102');
    expect(() => decode(bytes)).toThrow(/non-string keys/);
    expect(decode(bytes, { useMaps: true })).toBeInstanceOf(Map);
    expect(decodeAnyForm(bytes)).toEqual({ ok: true, value: { a: new Map([[1, 2]]) } });
  });

  it('still nests until the stack is full, which differs between validators', () => {
    const bytes = bytesOf(`${'81'.repeat(100_000)}00`);
    expect(() => decode(bytes)).toThrow(RangeError);
    expect(decodeAnyForm(bytes)).toMatchObject({ reason: expect.stringContaining('nests deeper') });
  });

  it('still takes any number of items, and keys that are made to collide', () => {
    const many = bytesOf(`9f${'00'.repeat(maxItems)}ff`);
    const colliding = encode(new Map(collidingKeys('integer', 500).map((key) => [key, 0])));
    for (const bytes of [many, colliding]) {
      expect(() => decode(bytes, { useMaps: true })).not.toThrow();
      expect(decodeAnyForm(bytes).ok).toBe(false);
    }
  });
});

describe('the writer of cborg', () => {
  it('still changes half a surrogate pair without a word', () => {
    expect(decode(encode('\ud800'))).toBe('\ufffd');
    expect(() => encodeValue('\ud800')).toThrow(/half a surrogate pair/);
  });

  it('still has no canonical bytes for a Map whose keys are lists', () => {
    const [one, other] = [new Map().set([1], 0).set([2], 0), new Map().set([2], 0).set([1], 0)];
    expect(() => encode(one, rfc8949EncodeOptions)).toThrow(/complex key types/);
    expect(encodeValue(one)).toEqual(encodeValue(other));
  });
});
