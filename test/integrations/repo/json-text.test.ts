/** JSON files of the user: what is added can be taken out again, and nothing else changes. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { withoutAdded, withValue } from '../../../src/integrations/repo/json-text.ts';

const path = ['hooks', 'Stop', ''];
const value = { hooks: [{ type: 'http', url: 'http://127.0.0.1:1/hook' }] };

it('adds a value in the way the file is written', () => {
  const text = '{\n    "model": "x",\n    "hooks": {\n        "Stop": []\n    }\n}\n';
  expect(withValue(text, path, 1).text).toBe(
    '{\n    "model": "x",\n    "hooks": {\n        "Stop": [\n            1\n        ]\n    }\n}\n',
  );
  expect(withValue('{}\n', ['a', 'b'], { c: [1] }).text).toBe(
    `${JSON.stringify({ a: { b: { c: [1] } } }, undefined, 2)}\n`,
  );
});

it('leaves no trace of what it takes out, and the rest as it was', () => {
  const written = fc.tuple(fc.dictionary(fc.string(), fc.jsonValue()), fc.constantFrom('', ' ', '  ', '\t'));
  const hooks = fc.option(fc.dictionary(fc.constantFrom('Stop', 'Start'), fc.array(fc.jsonValue())));
  fc.assert(
    fc.property(written, hooks, fc.constantFrom('', '\n', '\r\n'), ([rest, indent], own, end) => {
      const content = own === null ? { ...rest, hooks: {} } : { ...rest, hooks: own };
      const text = JSON.stringify(content, undefined, indent) + end;
      const { text: now, added } = withValue(text, path, value);
      const stop = own?.['Stop'] ?? [];
      expect(JSON.parse(now)).toEqual(
        JSON.parse(JSON.stringify({ ...content, hooks: { ...own, Stop: [...stop, value] } })),
      );
      expect(withoutAdded(now, added)).toBe(text);
    }),
  );
});

it('takes out its own also when others were added since', () => {
  const first = withValue('{ }', ['mcpServers', 'quorate'], value);
  const second = withValue(first.text, ['mcpServers', 'other'], 1);
  expect(JSON.parse(withoutAdded(second.text, first.added))).toEqual({ mcpServers: { other: 1 } });
  expect(withoutAdded(first.text, first.added)).toBe('{ }');
});

it('takes nothing of what looks alike elsewhere', () => {
  const { text, added } = withValue('{"projects":{"/b":{"mcpServers":{}}}}', ['projects', '/a', 'mcpServers', 'q'], 1);
  const changed = JSON.stringify({ projects: { '/a': { mcpServers: { q: 2 } }, '/b': { mcpServers: {} } } });
  expect(withoutAdded(changed, added)).toBe(changed);
  expect(withoutAdded(text, added)).toBe('{"projects":{"/b":{"mcpServers":{}}}}');
});

it('takes out its own also when another program has written the file anew', () => {
  const { text, added } = withValue('{\n    "model": "x",\n    "hooks": { "Stop": [1] }\n}', path, value);
  const anew = JSON.stringify({ ...JSON.parse(text), permissions: {} }, undefined, 2);
  expect(JSON.parse(withoutAdded(anew, added))).toEqual({ model: 'x', hooks: { Stop: [1] }, permissions: {} });
});
