/** The user's settings files: our entries go in and out again, and nothing else changes. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import type { Entry } from '../../../src/integrations/repo/files.ts';
import { isEmpty, pathOf, reconciled } from '../../../src/integrations/repo/settings/entries.ts';
import { json } from '../../../src/integrations/repo/settings/json.ts';
import { readSettings, SettingsFiles } from '../../../src/integrations/repo/settings/settings-file.ts';
import type { Syntax } from '../../../src/integrations/repo/settings/syntax.ts';
import { toml } from '../../../src/integrations/repo/settings/toml.ts';
import { refusedForms } from '../../saved-forms.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-settings-'));
afterAll(() => rmSync(folder, { recursive: true }));

const hook = (root: string) => ({ hooks: [{ type: 'command', command: `sh /s/@repositories/hook codex?in=${root}` }] });
const server = (root: string) => ({ url: `http://127.0.0.1:1/mcp/codex?in=${root}`, headers: { 'A-b': 'Bearer "x"' } });
const inJson = (root: string, file = '') => [
  { file, at: ['hooks', 'Stop', ''], value: hook(root) },
  { file, at: ['hooks', 'Start', ''], value: hook(root) },
  { file, at: ['mcpServers', 'quorate'], value: server(root) },
];
const inToml = (root: string, file = '') => [{ file, at: ['mcp_servers', 'quorate'], value: server(root) }];
const never = () => false;

/** Sets up, renames the repository, and removes. Returns the last text. */
function thereAndBack(syntax: Syntax, before: string, entries: (root: string) => Entry[]) {
  let now: ReturnType<typeof reconciled> = {
    text: before,
    traces: { empties: [], extras: [], wasEmpty: isEmpty(syntax.read(before)) },
  };
  for (const root of ['old', 'new']) {
    now = reconciled(syntax, now.text, now.traces, entries(root), never);
    for (const entry of entries(root)) expect(pathOf(syntax.read(now.text), entry)).toBeDefined();
  }
  expect(now.text).not.toContain('in=old');
  return reconciled(syntax, now.text, now.traces, [], never).text;
}

it('gives JSON back byte for byte, with any layout and comments', async () => {
  const gap = fc.constantFrom('', ' ', '\n  ', '\r\n\t', ' // a, }\n', '/* b, ] */', '\n// c\r\n');
  const list = (items: fc.Arbitrary<string[]>, [open, close]: string) =>
    fc.tuple(items, fc.iterator(gap, { minLength: Number.POSITIVE_INFINITY })).map(([some, gaps]) => {
      const next = () => gaps.next().value;
      return `${open}${next()}${some.map((one) => next() + one + next()).join(',')}${close}`;
    });
  const object = (members: Record<string, fc.Arbitrary<string>>) =>
    list(
      fc
        .record(members, { requiredKeys: [] })
        .map((all) => Object.entries(all).map(([key, one]) => `"${key}": ${one}`)),
      '{}',
    );
  const any = fc.jsonValue({ maxDepth: 2 }).map((value) => JSON.stringify(value));
  const groups = list(fc.array(any, { maxLength: 2 }), '[]');
  const settings = object({ a: any, hooks: object({ Stop: groups, Other: groups }), mcpServers: object({ b: any }) });
  await fc.assert(
    fc.property(fc.tuple(gap, settings, gap), (parts) => {
      expect(thereAndBack(json, parts.join(''), inJson)).toBe(parts.join(''));
    }),
    { seed: 31, numRuns: 200 },
  );
});

it('gives TOML back byte for byte, however it defines its servers', async () => {
  const top = fc.subarray([
    '# mine',
    'model = "x" # y',
    'when = 1979-05-27',
    'text = """\n[mcp_servers.quorate]\n"""',
    '',
  ]);
  const servers = fc.constantFrom(
    '',
    'mcp_servers = {}',
    'mcp_servers = { other = { command = "a" } } # z',
    'mcp_servers = {\n  a.command = "a", # z\n}',
    'mcp_servers.other.command = "a"',
    '[mcp_servers]',
    '[mcp_servers]\nother = { command = "a" }',
    '[ "mcp_servers" . other ] # z\nargs = [1, { a = 2 }]',
  );
  const tables = fc.subarray(['[features]\nhooks = true', '[[list]]\na = 1', '[[list]]', '# the end', '']);
  await fc.assert(
    fc.property(top, servers, tables, fc.constantFrom('\n', '\r\n'), (first, second, third, end) => {
      const text = [...first, second, ...third].join('\n').replaceAll('\n', end);
      expect(thereAndBack(toml, text, inToml)).toBe(text);
    }),
    { seed: 31, numRuns: 100 },
  );
});

const traces = { empties: [], extras: [], wasEmpty: false };
const cleaned = (syntax: Syntax, text: string) => reconciled(syntax, text, traces, [], never).text;

it('keeps what the user has put next to our entries, and into them', () => {
  const [ours] = hook('a').hooks.map((one) => JSON.stringify(one));
  expect(cleaned(json, `{"hooks": {"Stop": [{"hooks": [ // mine\n${ours}, {"command": "x"}]}]}}`)).toBe(
    '{"hooks": {"Stop": [{"hooks": [ // mine\n {"command": "x"}]}]}}',
  );
  const url = `url = "${server('a').url}"`;
  expect(cleaned(toml, `[mcp_servers.quorate] # a\n${url}\n# b\n[x]\n[mcp_servers.quorate.tools.y]\nz = 1\n`)).toBe(
    ' # a\n# b\n[x]\n',
  );
  expect(cleaned(toml, `mcp_servers.quorate.${url}\na = 1\n`)).toBe('a = 1\n');
});

it('mends the two tables that an earlier release wrote after a rename', () => {
  const table = (root: string) =>
    `[mcp_servers.quorate]\nurl = "${server(root).url}"\nhttp_headers = { Authorization = "Bearer a-b" }\n`;
  expect(cleaned(toml, `a = 1\n${table('old')}${table('new')}`)).toBe('a = 1\n');
});

it('writes nothing if the result is not what was meant', () => {
  const twice = `{"mcpServers": {"quorate": 1, "quorate": ${JSON.stringify(server('a'))}}}`;
  expect(() => cleaned(json, twice)).toThrow('would change other settings');
});

it('lets no key of a file reach the prototype of objects', () => {
  expect(Object.keys(toml.read('__proto__.polluted = 1'))).toEqual(['__proto__']);
  expect({}).not.toHaveProperty('polluted');
});

it.each([
  ['a.json', ''],
  ['a.json', ' \r\n'],
  ['a.json', '// only this'],
  ['a.json', '\ufeff{}\r\n'],
  ['a.toml', ''],
  ['a.toml', '\ufeffa = 1\r\n'],
])('sets up %s with %j, and gives it back', (name, before) => {
  const file = join(folder, name);
  writeFileSync(file, before);
  const entries = (name.endsWith('.toml') ? inToml : inJson)('a', file);
  const put = (wanted: Entry[]) => new SettingsFiles(join(folder, 'origins')).put(file, wanted, never);
  expect([put(entries), put(entries)]).toEqual([true, false]);
  const text = readFileSync(file, 'utf8');
  expect(text).toMatch(/^[^\ufeff].*in=a/s);
  if (before.includes('\r')) expect(text).not.toMatch(/[^\r]\n/);
  put([]);
  expect(readFileSync(file, 'utf8')).toBe(before);
});

it.each([
  ['b.json', '{\n  // mine\n}', 'line 2, column 3: a comment, which its agent does not accept'],
  ['b.json', '{"a": 1,}', 'a comma before the closing bracket'],
  ['b.json', '[]', 'holds a JSON array'],
  ['b.toml', 'a = 1\na = 2', 'not valid TOML (line 2'],
])('refuses %s with %j for its real cause', (name, content, cause) => {
  writeFileSync(join(folder, name), content);
  expect(() => readSettings(join(folder, name))).toThrow(cause);
});

it.each(refusedForms)('refuses a file in %s, and leaves it as it is', (_, save) => {
  const [file, before] = [join(folder, 'c.json'), save('{"é":1}\n')];
  writeFileSync(file, before);
  const refusal = /c\.json is not changed: it is not UTF-8 text.*Save all of it as UTF-8/;
  expect(() => readSettings(file)).toThrow(refusal);
  expect(() => new SettingsFiles(join(folder, 'origins')).put(file, inJson('a', file), never)).toThrow(refusal);
  expect(readFileSync(file)).toEqual(before);
});
