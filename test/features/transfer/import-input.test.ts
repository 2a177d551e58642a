/** The ways into an import: files as people save them, the command line, and HTTP. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { importData, serveControl } from '../../../src/admin.ts';
import { ObjectSplitter } from '../../../src/features/transfer/import/splitter.ts';
import { httpHandler } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { readForms, refusedForms, utf16 } from '../../saved-forms.ts';
import { cart, cartLine } from './shop.ts';

const runtime = runtimeFolder('quorate-import-');
let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh({ logLevel: 'silent' });
  mesh.agents.host(cart);
  await serveControl(mesh);
});
afterAll(async () => {
  await mesh.stop();
  runtime.remove();
});

function importFile(content: string | Buffer, ...flags: string[]) {
  const file = join(runtime.path, 'lines');
  writeFileSync(file, content);
  return run('agents', 'import', file, ...flags);
}

const layouts = {
  lines: (all: object[]) => all.map((one) => JSON.stringify(one)).join('\n'),
  indented: (all: object[]) => all.map((one) => JSON.stringify(one, undefined, 2)).join('\n\n'),
  array: (all: object[]) => JSON.stringify(all),
  indentedArray: (all: object[]) => JSON.stringify(all, undefined, '\t'),
};
const forms = {
  ...layouts,
  ...Object.fromEntries(
    readForms.map(([, save], at) => [`saved-${at}`, (all: object[]) => save(layouts.indented(all))]),
  ),
  gzip: (all: object[]) => gzipSync(`\ufeff${layouts.lines(all)}`),
  http: (all: object[]) => layouts.lines([...all.map((item) => ({ type: 'item', item })), { type: 'end' }]),
};

function split(text: string): string[] {
  const splitter = new ObjectSplitter();
  return [...text.split('\n').flatMap((line) => [...splitter.add(line)]), ...splitter.end()].map((one) => one.text);
}

const anyObject = fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 3 }));

it('finds the same objects in each layout', async () => {
  await fc.assert(
    fc.property(fc.array(anyObject, { maxLength: 4 }), fc.constantFrom(...Object.values(layouts)), (all, layout) => {
      expect(JSON.stringify(split(layout(all)).map((text) => JSON.parse(text)))).toBe(JSON.stringify(all));
    }),
  );
});

it('finds the neighbours of an object that is cut off anywhere', async () => {
  await fc.assert(
    fc.property(anyObject, fc.nat(), fc.constantFrom(layouts.lines, layouts.indented), (one, at, layout) => {
      const whole = layout([one]);
      const cut = whole.slice(0, 1 + (at % (whole.length - 1)));
      expect(split([whole, cut, whole].join('\n'))).toEqual([whole, cut.trimEnd(), whole]);
    }),
  );
});

it.each(Object.entries(forms))('reads a file in the form %s', async (key, save) => {
  const added = ['Zoë 🐛 "}\\', { nested: [{}] }];
  const ran = await importFile(save([cartLine(`${key}-1`, []), cartLine(key, added)]));
  expect(ran).toEqual({ code: 0, out: 'Imported: 2 created, 0 replaced, 0 the same already.\n', err: '' });
  expect(await mesh.agents.get(cart, key).read()).toEqual({ count: 2, added });
});

it.each(refusedForms)('refuses a file in %s', async (_, save) => {
  const { code, err } = await importFile(save(layouts.lines([cartLine('refused', ['Zoë'])])));
  expect([code, err]).toEqual([2, expect.stringMatching(/Line 1 of '.*lines' is not UTF-8 text.*Save all of it/)]);
  expect(await mesh.agents.inspect('cart/refused')).toBeUndefined();
});

it('imports the lines before one that is not UTF-8, and says where it has stopped', async () => {
  const line = (key: string) => `${JSON.stringify(cartLine(key, []))}\n`;
  const { code, out, err } = await importFile(Buffer.concat([Buffer.from(line('before')), utf16(line('after'))]));
  expect([code, out]).toEqual([1, expect.stringContaining('1 created')]);
  expect(err).toMatch(/Line 2 of .* is not UTF-8 text.* No later line was read/);
  expect(await mesh.agents.inspect('cart/after')).toBeUndefined();
});

it('names each bad line, writes no part of it, and imports the others', async () => {
  const bad = (more: object = {}) => JSON.stringify({ ...cartLine('bad', ['a']), ...more });
  const lines: [string, RegExp][] = [
    ['{"type":"export","version":1,"mesh":"m","at":{"$date":"2026-01-01T00:00:00Z"}}', /cut off/],
    [bad().slice(0, -9), /not valid JSON/],
    [bad().replace('},"lists"', '}},"lists"'), /not valid JSON/],
    ['Warning: something', /not valid JSON/],
    [bad({ stat: {} }), /'stat' is unknown/],
    [bad({ kind: 'other' }), /kind must be 'cart'/],
    [bad({ id: `cart/${'x'.repeat(300)}` }), /'id' has over 256/],
    [bad({ alarms: [{ name: 'add', cron: 'often' }] }), /alarm 'add' cannot be set/],
    [bad({ alarms: Array.from({ length: 400 }, (_, at) => ({ name: `a${at}`, everyMs: 1e9 })) }), /400 alarms/],
    [bad({ lists: [{ name: 'added', length: 2 }] }), /do not add up/],
    ['{"type":"items","id":"cart/bad","list":"added","from":0,"items":[1]}', /do not follow/],
    ['{"type":"document","name":"plan","update":{"$bytes":"AQID"}}', /not a whole Yjs document/],
    ['{"type":"entry","map":"quorate/access","key":"k","value":1}', /mesh's own/],
  ];
  const text = lines.map(([line], at) => `${line}\n\n${JSON.stringify(cartLine(`good-${at}`, []))}\n`).join('');
  const { code, out } = await importFile(text, '--json');
  const problems = lines.map(([, message], at) => ({ line: 3 * at + 1, message: expect.stringMatching(message) }));
  expect([code, JSON.parse(out)]).toMatchObject([1, { created: lines.length, problems }]);
  expect(await mesh.agents.inspect('cart/bad')).toBeUndefined();
});

it('takes the second reading of an agent whose first is unfinished', async () => {
  const long = { ...cartLine('again', []), lists: [{ name: 'added', length: 2 }] };
  const part = (from: number, item: string) => ({ type: 'items', id: long.id, list: 'added', from, items: [item] });
  expect(await importData(mesh, [long, part(0, 'x'), long, part(0, 'a'), part(1, 'b')])).toMatchObject({ failed: 0 });
  expect((await mesh.agents.get(cart, 'again').read()).added).toEqual(['a', 'b']);
});

it('fails for input that is empty or cut off', async () => {
  for (const empty of ['', '\ufeff\r\n', '[]', gzipSync('')])
    expect(await importFile(empty)).toMatchObject({ code: 2, err: expect.stringContaining('input is empty') });
  const { code, err } = await importFile(forms.gzip([cartLine('cut-1', []), cartLine('cut-2', [])]).subarray(0, -12));
  expect([code === 0, err]).toEqual([false, expect.stringContaining('damaged or cut off')]);
});

it('logs an import of several batches once, and shows it in inspect', async () => {
  const text = layouts.lines(Array.from({ length: 140 }, (_, at) => cartLine(`many-${at}`, [])));
  await importFile(text, '--dry-run', '--reason', 'a move');
  expect((await importFile(text, '--reason', 'a move')).out).toContain('140 created');
  const entries = await Array.fromAsync(mesh.operationsLog.list());
  expect(entries.filter(({ reason }) => reason === 'a move')).toMatchObject([{ verb: 'import' }]);
  expect((await run('log', 'cart/many-139')).out.match(/in an import +a move/g)).toHaveLength(1);
  expect((await run('inspect', 'cart/many-139')).out).toContain('It was imported');
});

it('keeps a client within its grant', async () => {
  const lines = [cartLine('own/1', []), cartLine('foreign', []), { type: 'counter', name: 'sold', value: 1 }];
  const post = async (can: ('manage' | 'serve' | 'call')[], more: object = {}) => {
    const token = await mesh.access.grant({ subject: 'ops', agents: [{ prefix: 'cart/own/', can }], ...more });
    const request = { method: 'POST', headers: { authorization: `Bearer ${token}` }, body: JSON.stringify({ lines }) };
    const response = await httpHandler(mesh, {})(new Request('http://api/v1/import', request));
    return response.ok ? response.json() : response.status;
  };
  expect(await post(['call', 'serve'])).toBe(403);
  expect(await post(['manage'])).toMatchObject({ created: 0, failed: 3 });
  expect(await post(['manage', 'serve'])).toMatchObject({ created: 1, problems: [{ line: 2 }, { line: 3 }] });
  expect(await post(['manage', 'serve'], { limits: { storedBytes: 1e6 } })).toBe(403);
});

it('lets a client charge data to others only with a grant for all names', async () => {
  const alarms = [{ name: 'daily', everyMs: 86_400_000, subject: 'bob' }];
  const lines = [
    { type: 'entry', map: 'of/ada', key: 'hers', value: 1, subject: 'ada' },
    { type: 'entry', map: 'of/ada', key: 'his', value: 1, subject: 'bob' },
    { ...cartLine('of/ada', []), alarms },
  ];
  const post = async (ofMaps: string, ofAgents: string) => {
    const token = await mesh.access.grant({
      subject: 'ada',
      maps: [{ prefix: ofMaps, can: ['manage'] }],
      agents: [{ prefix: ofAgents, can: ['manage', 'serve'] }],
    });
    const request = { method: 'POST', headers: { authorization: `Bearer ${token}` }, body: JSON.stringify({ lines }) };
    return (await httpHandler(mesh, {})(new Request('http://api/v1/import', request))).json();
  };
  const problems = [2, 3].map((line) => ({ line, message: expect.stringContaining('another subject') }));
  expect(await post('of/', 'cart/of/')).toMatchObject({ created: 1, problems });
  expect(await post('', '')).toMatchObject({ created: 2, failed: 0 });
});

it('names the state, lists and alarms that a line lacks, before and after it drops them', async () => {
  const keys = ['whole', 'bare', 'emptied', 'reset'];
  for (const key of keys) {
    await mesh.agents.get(cart, key).add('tea');
    await mesh.agents.get(cart, key).remind(1e9);
  }
  const alarms = [{ name: 'remind', everyMs: 1e9, method: 'add' }];
  // The first request takes 128 agents, so the numbers of the lines must be those of the file.
  const fresh = Array.from({ length: 130 }, (_, at) => cartLine(`fresh-${at}`, []));
  const file = layouts.lines([
    ...fresh,
    { ...cartLine('whole', ['milk']), alarms },
    { type: 'agent', id: 'cart/bare', kind: 'cart', state: { count: 0 } },
    { ...cartLine('emptied', []), alarms },
    { ...cartLine('reset', ['milk']), state: undefined, alarms },
  ]);
  const named = `from 3 agents, because the lines lack them:
  Line 132 (cart/bare): the list 'added', the alarm 'remind'
  Line 133 (cart/emptied): the list 'added'
  Line 134 (cart/reset): its state
`;
  expect((await importFile(file, '--dry-run')).out).toContain(`Would drop ${named}`);
  const { losses, withLosses } = await importData(mesh, file, { dryRun: true });
  expect([withLosses, losses[0]]).toEqual([
    3,
    { line: 132, name: 'cart/bare', state: false, input: false, lists: ['added'], alarms: ['remind'] },
  ]);
  expect(await mesh.agents.get(cart, 'bare').read()).toEqual({ count: 1, added: ['tea'] });

  expect((await importFile(file)).out).toContain(`Dropped ${named}`);
  expect(await mesh.agents.get(cart, 'bare').read()).toEqual({ count: 0, added: [] });
  expect((await importFile(file, '--dry-run')).out).not.toContain('drop');
});
