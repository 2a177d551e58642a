/** The forms in which people type, pipe and save input. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { decodeLines } from '../../src/base/encoding/text.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { readNetworkKey } from '../../src/control/shell/network-key.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { loadOrCreateIdentity } from '../../src/storage/key-file.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { readForms, refusedForms, utf16 } from '../saved-forms.ts';
import { run, runUntil } from './ran.ts';
import { runtimeFolder } from './runtime-folder.ts';

const runtime = runtimeFolder('quorate-input-');
let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh({ name: 'here', logger: quiet });
  await mesh.registry.register('echo', (message) => message);
  await serveControl(mesh);
});
afterEach(() => vi.restoreAllMocks());
afterAll(async () => {
  await mesh.stop();
  runtime.remove();
});

const asStdin = (stream: Readable) => vi.spyOn(process, 'stdin', 'get').mockReturnValue(stream as never);
function piped(bytes: string | Buffer, ...args: string[]) {
  asStdin(Readable.from([Buffer.from(bytes)]));
  return run(...args);
}
function saved(bytes: string | Buffer, name = 'saved') {
  writeFileSync(join(runtime.path, name), bytes, { mode: 0o600 });
  return join(runtime.path, name);
}
let queues = 0;
const newQueue = () => `q${++queues}`;
const tasksOf = async (queue: string) =>
  Object.fromEntries((await Array.fromAsync(mesh.coordination.tasks(queue).list())).map((one) => [one.key, one.input]));

const notUtf8 = (source: string) => new RegExp(`${RegExp.escape(source)} is not UTF-8 text.*Save all of it as UTF-8`);

const texts: [string, unknown][] = [
  ['{\n"a": "Zoë 🐛"\n}\n', { a: 'Zoë 🐛' }],
  ['请稍后再试\n', '请稍后再试\n'],
  ['one\ntwo\n', 'one\ntwo\n'],
  ['7', 7],
];
const plain = [
  ...['[bug] Fix login', '[1] first', '[bug][ui] Fix a[0]', '[bug]: 500', '[ ] to do', '"Login" fails'],
  ...['{name} is missing', '“Hello”', `'{"a":1}'`, ''],
];
/** What is sent, and the value that arrives or the error. A string is also typed as an argument. */
const table = [
  ...readForms
    .slice(0, 4)
    .flatMap(([name, save]) => texts.map(([text, value]) => [`${name}: ${text}`, save(text), value])),
  ...refusedForms.map(([name, save]) => [name, save('Zoë'), notUtf8('')]),
  ...[
    ...plain.map((text) => [text, text]),
    ['"-"', '-'],
    ['"a\\r\\n"', 'a\r\n'],
    ['\ufeff{"a":1}', { a: 1 }],
    ['"a\\u0000\\ufffd"', 'a\0\ufffd'],
    ['{a:1}', /line 1, column 2: Expected property name.* straight double quotes/],
    ['[a,b]', /Unexpected token 'a'\. .* straight double quotes/],
    ['{\\"a\\":1}', /column 2: Expected property name/],
    ['{“a”:1}', /column 2: .* straight double quotes/],
    ['{"a":"b”}', /Unterminated string.* straight double quotes/],
    ["{'a':1}", /column 2: .* double quotes/],
    ['{\n "a": 1,\n}', /line 3, column 1: .* trailing commas/],
    ['[1 // one\n]', /column 4: .* no comments/],
    ['{"a":True}', /Unexpected token 'T'/],
    ['{"a":"C:\\dir"}', /column 10: Bad escaped character/],
    ['{"a":\u00a01}', /Unexpected token '\\u\{a0\}'/],
    ['{"a":12345678901234567891', /column 26: Expected ',' or '\}'/],
    ['"a": 1', /column 4: Unexpected non-whitespace character after JSON/],
    ['{"a":1}\n{"a":2}\n', /line 2, column 1: .* after JSON/],
    ['[1]\n[2]\n', /line 2, column 1: .* after JSON/],
  ].map(([text, expected]) => [text, text, expected]),
  ['a real U+FFFD', Buffer.from('a \ufffd'), 'a \ufffd'],
  ['UTF-32', Buffer.from('fffe000061000000', 'hex'), notUtf8('')],
] as [name: string, sent: string | Buffer, expected: unknown][];

it.each(table)('call and tasks add: %j', async (_, sent, expected) => {
  const ways = [
    (...args: string[]) => piped(sent, ...args, '-'),
    ...(typeof sent === 'string' ? [(...args: string[]) => run(...args, sent)] : []),
  ];
  const fromFile = (...args: string[]) => run(...args, saved(sent), '--from-file');
  for (const send of [...ways, fromFile]) {
    const queue = newQueue();
    const added = await send('tasks', 'add', queue, '--key', 'k');
    const called = send === fromFile ? undefined : await send('call', '--json', 'echo');
    if (expected instanceof RegExp) {
      expect(added).toMatchObject({ code: exitCodes.usage, err: expect.stringMatching(expected) });
      if (called) expect(JSON.parse(called.err).error.message).toMatch(expected);
    } else if (called) expect(JSON.parse(called.out)).toEqual(expected);
    expect(await tasksOf(queue)).toEqual(expected instanceof RegExp ? {} : { k: expected });
  }
});

it.each([
  ["'{a:1}'", 'the quotes'],
  ['```json\n{"a":1}\n```\n', 'the Markdown fence'],
  ['// exported\n{"a":1}\n', 'the comment'],
  ['', 'is empty'],
])('%j is sent as plain text, with a warning', async (text, warning) => {
  expect(await piped(text, 'call', 'echo', '-')).toMatchObject({
    out: `${text}\n`,
    err: expect.stringContaining(warning),
  });
});

it('refuses an argument in which Node.js has replaced bytes', async () => {
  const { code, err } = await run('call', 'echo', Buffer.from('Zoë', 'latin1').toString());
  expect([code, err]).toEqual([exitCodes.usage, expect.stringContaining('Argument 3 is not UTF-8')]);
});

describe('a grant file', () => {
  const text = '{\n  "agents": ["Zoë/all"]\n}\n';
  const define = (file: string) => run('links', 'define-grant', 'shop', '--grant', file);

  it.each(readForms)('is read with %s', async (_, save) => {
    const set = vi.spyOn(mesh.links.grants, 'set').mockResolvedValue();
    expect(await define(saved(save(text)))).toMatchObject({ code: exitCodes.ok });
    expect(set.mock.calls[0]?.[1]).toEqual({ agents: ['Zoë/all'] });
  });

  it.each(refusedForms)('is refused in %s', async (_, save) => {
    const file = saved(save(text));
    expect(await define(file)).toMatchObject({
      code: exitCodes.usage,
      err: expect.stringMatching(notUtf8(`'${file}'`)),
    });
  });

  it('is named if its JSON is broken', async () => {
    const file = saved('{\n  "agents": [],\n}');
    expect((await define(file)).err).toContain(`In '${file}': This is not valid JSON at line 3, column 1`);
  });
});

describe('standard input', () => {
  it('carries a message of many MiB', async () => {
    const message = 'page '.repeat(1_000_000);
    expect((await piped(message, 'call', 'echo', '-')).out === `${message}\n`).toBe(true);
  });

  it('gives values, criteria and lists', async () => {
    await piped('{"a":1}', 'map', 'set', 'm', 'k', '-');
    expect((await mesh.coordination.map('m').get('k'))?.value).toEqual({ a: 1 });
    expect((await piped('\ufeffid=echo\r\n', 'call', 'hi', '--where', '-')).out).toBe('hi\n');
    expect((await piped('\n', 'call', 'hi', '--where', '-')).err).toContain('is empty');
    expect((await piped('', 'call', '-', '--where', '-')).err).toContain('only once');
    await mesh.coordination.tasks('list').add(['a', 'b c'].map((key) => ({ key, input: 1 })));
    await piped('\ufeffa\r\nb c\r\n', 'tasks', 'cancel', 'list', '-');
    expect((await mesh.coordination.tasks('list').get('b c'))?.state).toBe('cancelled');
  });

  it('says that it waits for a terminal, and ends on Ctrl-C', async () => {
    asStdin(Object.assign(new PassThrough(), { isTTY: true }));
    const interrupt = new AbortController();
    const ran = await runUntil(interrupt.signal, () => setImmediate(() => interrupt.abort()), 'call', 'echo', '-');
    expect(ran).toMatchObject({ code: exitCodes.interrupted, err: expect.stringContaining('Ctrl-D') });
  });
});

it.each(readForms.slice(0, 4))('reads keys with %s', async (_, encode) => {
  expect(readNetworkKey(saved(encode(`${'ab'.repeat(32)}\n`)))).toBe('ab'.repeat(32));
  const { id } = await loadOrCreateIdentity(runtime.path);
  const pem = readFileSync(join(runtime.path, 'node.key'), 'utf8');
  saved(encode(pem), 'node.key');
  expect((await loadOrCreateIdentity(runtime.path)).id).toBe(id);
  saved(pem, 'node.key');
});

it('refuses keys in UTF-16, and leaves them as they are', async () => {
  const file = saved(utf16(`\ufeff${'ab'.repeat(32)}\n`));
  expect(() => readNetworkKey(file)).toThrow(notUtf8(file));
  await loadOrCreateIdentity(runtime.path);
  const pem = readFileSync(join(runtime.path, 'node.key'), 'utf8');
  const key = saved(utf16(`\ufeff${pem}`), 'node.key');
  await expect(loadOrCreateIdentity(runtime.path)).rejects.toThrow(/node\.key .* save it as UTF-8/);
  expect(readFileSync(key)).toEqual(utf16(`\ufeff${pem}`));
  saved(pem, 'node.key');
});

describe('tasks add --lines', () => {
  const numbers = (count: number) => Array.from({ length: count }, (_, at) => `${at + 1}\n`).join('');
  const keyed = (key: string, count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`${key}-${at + 1}`, at + 1]));

  const text = '{"a":"上\u2028🐛"}\n\n"Zoë"\n3\n';
  /** Each way provides the bytes, and returns the argument of `--lines`. */
  const ways = [1, 3, 1_000]
    .map((size) => (bytes: Buffer): string => {
      const starts = [...bytes.keys()].filter((at) => at % size === 0);
      asStdin(Readable.from(starts.map((at) => bytes.subarray(at, at + size))));
      return '-';
    })
    .concat(saved, (bytes) => saved(gzipSync(bytes)));

  it.each(readForms)('reads %s from a file, from gzip and in chunks of any size', async (_, save) => {
    for (const provide of ways) {
      const queue = newQueue();
      const { out } = await run('tasks', 'add', queue, '--lines', provide(save(text)), '--key', 'k');
      expect(out).toBe(`Added 3 tasks to '${queue}': lines 1 to 4, keys k-1 to k-4.\n`);
      expect(await tasksOf(queue)).toEqual({ 'k-1': { a: '上\u2028🐛' }, 'k-3': 'Zoë', 'k-4': 3 });
    }
  });

  it.each(refusedForms)('refuses %s, and adds nothing', async (_, save) => {
    for (const provide of ways) {
      const [queue, file] = [newQueue(), provide(save('"Zoë"\n2\n'))];
      const { code, err } = await run('tasks', 'add', queue, '--lines', file);
      expect(err).toMatch(notUtf8(`Line 1 of ${file === '-' ? 'standard input' : `'${file}'`}`));
      expect([code, await tasksOf(queue)]).toEqual([exitCodes.usage, {}]);
      expect(err).toContain('No task was added');
    }
  });

  it('reads files that were concatenated with their marks', async () => {
    await piped('\ufeff1\r\n\ufeff2\r\n', 'tasks', 'add', 'joined', '--lines', '-', '--key', 'k');
    expect(await tasksOf('joined')).toEqual(keyed('k', 2));
  });

  it.each([
    ['{a:1}', /Line 1101 .* column 2/],
    ['"Zoë"', /Line 1101 of .* is not UTF-8/],
  ])('stops at the line %s, and goes on without doubles', async (bad, problem) => {
    const queue = newQueue();
    const file = saved(Buffer.from(`${numbers(1_100)}${bad}\n1102\n`, 'latin1'));
    const { code, err } = await run('tasks', 'add', queue, '--lines', file);
    expect([code, err]).toEqual([exitCodes.usage, expect.stringMatching(problem)]);
    expect(err).toMatch(/Added 1,000 tasks.*Added 1,100 tasks/s);
    const [flags = '', key = ''] = /--key (\w+) --from-line 1101/.exec(err) ?? [];
    expect(await tasksOf(queue)).toEqual(keyed(key, 1_100));
    await run('tasks', 'add', queue, '--lines', saved(numbers(1_102)), ...flags.split(' '));
    expect(await tasksOf(queue)).toEqual(keyed(key, 1_102));
  });

  it('names the line that the queue refuses', async () => {
    await mesh.coordination.tasks('taken').add({ key: 'k-300', input: 'other' });
    const { err } = await piped(numbers(400), 'tasks', 'add', 'taken', '--lines', '-', '--key', 'k', '--json');
    const { code, data } = JSON.parse(err).error;
    expect([code, data]).toMatchObject(['ALREADY_EXISTS', { line: 300, added: 299, nextLine: 300, key: 'k' }]);
    expect(await tasksOf('taken')).toEqual({ ...keyed('k', 299), 'k-300': 'other' });
  });

  it('adds lines as they come, and says after Ctrl-C how far it came', async () => {
    const [stdin, interrupt] = [new PassThrough(), new AbortController()];
    asStdin(stdin);
    const ran = runUntil(interrupt.signal, () => undefined, 'tasks', 'add', 'slow', '--lines', '-', '--key', 'k');
    stdin.write(numbers(2));
    await expect.poll(() => tasksOf('slow'), { timeout: 20_000 }).toEqual(keyed('k', 2));
    interrupt.abort();
    expect(await ran).toMatchObject({ code: exitCodes.interrupted, err: expect.stringContaining('--from-line 3') });
  });

  it('names the lines whose outcome is unknown when the node goes away', async () => {
    await using other = await createMesh({ name: 'other', logger: quiet });
    const [control, stdin] = [await serveControl(other), new PassThrough()];
    asStdin(stdin);
    const onProgress = () => void control.stop();
    const args = ['tasks', 'add', 'q', '--lines', '-', '--node', 'other', '--key', 'k'];
    const ran = runUntil(new AbortController().signal, onProgress, ...args);
    stdin.end(numbers(1_500));
    expect((await ran).err).toMatch(/Lines 1001 to 1500 may have been added.*--key k --from-line 1001/s);
  });

  it('refuses a line without an end before it fills the memory', async () => {
    const endless = Readable.from(
      (function* () {
        for (yield Buffer.from('1234\n'); ;) yield Buffer.alloc(100, 'x');
      })(),
    );
    await expect(Array.fromAsync(decodeLines(endless, 'it', 1_000))).rejects.toThrow('Line 2 of it has over 1000');
  });
});

describe('values that JSON lacks', () => {
  const value = { bytes: Uint8Array.of(1), id: 5n, map: new Map([[1, 2]]), at: new Date(0), most: Infinity };

  it('are read as they are printed', async () => {
    const map = mesh.coordination.map('copies');
    await map.set('first', { ...value, lookalike: { $date: 'tomorrow' } });
    const { out } = await run('map', 'get', 'copies', 'first', '--json');
    await run('map', 'set', 'copies', 'second', JSON.stringify(JSON.parse(out).value));
    expect((await map.get('second'))?.value).toEqual((await map.get('first'))?.value);
  });

  it('have plain dates, and are read without tags, with QUORATE_JSON=plain', async () => {
    vi.stubEnv('QUORATE_JSON', 'plain');
    onTestFinished(() => void vi.unstubAllEnvs());
    const map = mesh.coordination.map('plain');
    await map.set('printed', value);
    expect(JSON.parse((await run('map', 'get', 'plain', 'printed', '--json')).out).value).toEqual({
      bytes: { $bytes: 'AQ==' },
      id: { $bigint: '5' },
      map: { $map: [[1, 2]] },
      at: '1970-01-01T00:00:00.000Z',
      most: null,
    });
    await run('map', 'set', 'plain', 'typed', '{"$date":"tomorrow"}');
    expect((await map.get('typed'))?.value).toEqual({ $date: 'tomorrow' });
  });

  it('keep all digits in each line, and a broken tag names its line', async () => {
    const queue = newQueue();
    const lines = '{"id":1234567890123456789}\n{"$date":"2026-02-30T00:00Z"}\n';
    const { err } = await piped(lines, 'tasks', 'add', queue, '--lines', '-', '--key', 'k');
    expect(err).toContain('Line 2 was refused: "$date" must hold');
    expect(await tasksOf(queue)).toEqual({ 'k-1': { id: 1234567890123456789n } });
  });
});
