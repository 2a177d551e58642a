import { describe, expect, it } from 'vitest';
import { parseMessage, toJson } from '../../src/control/json.ts';
import { jsonFault } from '../../src/control/json-faults.ts';

describe('values as JSON', () => {
  it('says what JSON cannot say in the nearest way', () => {
    const value = {
      big: 2n ** 70n,
      bytes: Uint8Array.of(1, 2, 255),
      at: new Date(0),
      map: new Map([['a', 1n]]),
      gone: undefined,
      list: [null, true, 'x'],
    };
    expect(JSON.parse(toJson(value))).toEqual({
      big: { $bigint: '1180591620717411303424' },
      bytes: { $bytes: 'AQL/' },
      at: { $date: '1970-01-01T00:00:00.000Z' },
      map: { $map: [['a', { $bigint: '1' }]] },
      list: [null, true, 'x'],
    });
    expect(toJson(undefined)).toBe('null');
  });
});

describe('JSON on a terminal', () => {
  it('has no character that steers it, and means the same', () => {
    const text = 'a\u001b\u009b\u007f\u202e\u2028\u{e0041}b';
    const json = toJson({ [text]: text });
    expect(json).toMatch(/^[ -~]+$/);
    expect(JSON.parse(json)).toEqual({ [text]: text });
  });

  it('has null for a date that is not valid', () => {
    expect(toJson({ at: new Date(Number.NaN) })).toBe('{"at":{"$date":null}}');
  });
});

describe('a message as typed', () => {
  it.each([
    ['{"a":1}', { a: 1 }],
    ['12', 12],
    ['null', null],
    ['hello mesh', 'hello mesh'],
    ['', ''],
  ])('%s is %j', (typed, value) => {
    expect(parseMessage(typed)).toEqual({ value });
  });

  it.each(['{"a":1', '[1,', '"open'])('%s is a mistake, not text', (typed) => {
    expect(parseMessage(typed)).toBeUndefined();
  });

  it('is text if it only has more brackets than a value may, and is refused if it is such JSON', () => {
    const text = `[log] ${'['.repeat(1_000)} and so on`;
    expect(parseMessage(text)).toEqual({ value: text });
    expect(() => parseMessage(`[[1],2,${'['.repeat(1_000)}${']'.repeat(1_001)}`)).toThrow('nest at most');
    expect(() => parseMessage('[[1],2,{"$date":"soon"}]')).toThrow('"$date" must hold');
  });
});

it.each([
  ['{"key":hunter2}', "Unexpected token 'h'"],
  ['{"first":"hunter2","a":True,"hunter2":"and a long rest"}', "Unexpected token 'T'"],
  ['["hunter2",\n\u001b]', "Unexpected token '\\u{1b}'"],
  ['{"key":"hunter2', 'Unterminated string'],
  ['undefined', 'Unexpected word'],
])('the fault of %j repeats at most one character of it', (text, cause) => {
  expect(jsonFault(text)?.cause.split('. JSON needs')[0]).toBe(cause);
});
