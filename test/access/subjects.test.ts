/** The limits of a subject, and what an operator can do about one. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as Y from 'yjs';
import { serveControl } from '../../src/admin.ts';
import { runCli } from '../../src/cli/program.ts';
import { toJson } from '../../src/control/json.ts';
import { defineAgent } from '../../src/index.ts';
import { runtimeFolder } from '../cli/runtime-folder.ts';
import { shopOver } from './shop.ts';
import { transports } from './transports.ts';

const textOf = (length: number) => randomBytes(length / 2).toString('hex');
const beyond = (limit: string) => ({ body: { code: 'LIMIT_EXCEEDED', data: { reason: 'client-limit', limit } } });

function typing(text: string): unknown {
  const doc = new Y.Doc();
  doc.getText('body').insert(0, text);
  return JSON.parse(toJson(Y.encodeStateAsUpdate(doc)));
}

/** Each way to store a text under a name. */
const writes = (name: string, text: string) =>
  Object.entries({
    'agents/call': { agent: `chat/${name}/1`, method: 'say', message: text },
    'workflows/start': { workflow: 'report', input: text },
    'tasks/add': { queue: 'jobs', input: text },
    'map/set': { map: 'notes', key: name, value: text },
    'streams/append': { name: `log/${name}`, value: text },
    'documents/edit': { name: `plan/${name}`, update: typing(text) },
  });

describe.each(Object.entries(transports))('over %s', (_, transport) => {
  it.each([20_000, 200_000])('each write of %i bytes counts, and stores nothing if it does not fit', async (bytes) => {
    const { mesh, as, useOf } = await shopOver(transport);
    const ada = await as('ada', { limits: { storedBytes: 10_000 } });
    for (const [route, input] of writes('ada', textOf(bytes)))
      expect(await ada.ask(route, input, route), route).toMatchObject(beyond('storedBytes'));
    expect(await mesh.access.usage()).toEqual([]);
    expect((await mesh.coordination.storage()).usedBytes).toBeLessThan(10_000);

    for (const at of writes('', '').keys()) {
      const [route, input] = writes('bob', textOf(bytes))[at] as [string, object];
      const user = await as(route, { limits: { storedBytes: 1e7 } });
      expect((await user.ask(route, input)).status, route).toBe(200);
      expect((await useOf(route))?.storedBytes, route).toBeGreaterThan(bytes);
    }
  });

  it('work that has begun ends beyond the limit, where Ada can still read and delete', async () => {
    const { mesh, as, useOf } = await shopOver(transport);
    const ada = await as('ada', { limits: { storedBytes: 30_000 } });
    await ada.ask('map/set', { map: 'notes', key: 'ada', value: 1 });
    expect((await ada.call('say', textOf(20_000), 'chat/ada')).status).toBe(200);
    // The input, the state, the list and two streams.
    expect((await useOf('ada'))?.storedBytes).toBeGreaterThan(100_000);
    expect(await ada.call('buy')).toMatchObject(beyond('storedBytes'));
    expect(await ada.ask('counter', { name: 'new', add: 1 })).toMatchObject(beyond('storedBytes'));
    expect((await ada.call('sold')).status).toBe(200);
    expect((await ada.ask('map/delete', { map: 'notes', key: 'ada' }, 'key')).status).toBe(200);
    const appended = ['ada', 'bob'].map((subject) => mesh.streams.get('room').append('hi', { subject }));
    expect(await Promise.allSettled(appended)).toMatchObject([{ status: 'rejected' }, { status: 'fulfilled' }]);
    await mesh.agents.delete('chat/ada');
    expect((await ada.call('buy')).status).toBe(200);
  });

  it('calls, runs and tasks share openWork, which refuses neither a repeat nor Bob', async () => {
    const { as, approve, main } = await shopOver(transport);
    const [ada, bob] = [await as('ada', { limits: { openWork: 3 } }), await as('bob', { limits: { openWork: 3 } })];
    const first = await ada.start('refund');
    const run = { workflow: 'report', id: 'once', input: textOf(100_000) };
    await ada.ask('workflows/start', run);
    await ada.ask('tasks/add', { queue: 'jobs', input: 1 });
    for (const [route, input] of writes('ada', 'hi').slice(0, 3))
      expect(await ada.ask(route, input), route).toMatchObject(beyond('openWork'));
    await expect(main.buy.start('', { subject: 'ada' })).rejects.toMatchObject(beyond('openWork').body);
    expect([(await ada.ask('workflows/start', run)).status, (await bob.call('buy.start')).status]).toEqual([200, 200]);
    await approve(first);
    await main.review();
    expect((await ada.call('buy')).status).toBe(200);
  });
});

it('kept answers cannot grow beyond the limit', async () => {
  const { as, useOf } = await shopOver(transports.HTTP);
  const ada = await as('ada', { limits: { storedBytes: 2_000 } });
  const keys = Array.from({ length: 12 }, (_, at) => `key-${at}`);
  const answers = await Array.fromAsync(keys, (key) => ada.ask('map/delete', { map: 'notes', key }, key));
  expect([answers[0], answers[11]]).toMatchObject([{ status: 404 }, beyond('storedBytes')]);
  expect((await useOf('ada'))?.storedBytes).toBeLessThanOrEqual(2_000);
});

it("export and erasure reach all that is Ada's, and nothing that others share", async () => {
  const { mesh, as, main, chats } = await shopOver(transports.HTTP);
  const [ada, bob] = [await as('ada'), await as('ada2')];
  for (const [route, input] of writes('ada', 'HERS')) await ada.ask(route, input, route);
  for (const [route, input] of writes('ada2', 'SECRET')) await bob.ask(route, input, route);
  await chats.get('ada/greeted').say('HERS');
  await ada.call('buy', 'HERS');
  await mesh.call('shop/ada', 'SECRET', { method: 'buy' });
  for (const [user, value] of [
    [ada, 'HERS'],
    [bob, 'SECRET'],
  ] as const) {
    await user.call('say', value, 'chat/ada/both');
    await user.ask('streams/append', { name: 'room/ada', value });
  }
  await ada.ask('map/set', { map: 'settings', key: 'theme', value: 'dark' });
  const exportOf = (subject: string) => Array.fromAsync(mesh.access.export(subject));
  const [hers, his] = [await exportOf('ada'), await exportOf('ada2')];

  expect(toJson(hers)).not.toContain('SECRET');
  const withText = hers.filter(({ value }) =>
    `${value instanceof Uint8Array ? Buffer.from(value) : toJson(value)}`.includes('HERS'),
  );
  const ofChat = (id: string) => [`agent ${id}`, `list ${id}`, `stream ${id}/answer`, `stream ${id}/news`];
  expect(withText.map(({ type, name }) => `${type} ${name.split(':')[0]}`).sort()).toEqual(
    [
      ...['chat/ada/1', 'chat/ada/greeted'].flatMap(ofChat),
      ...['run chat/ada/1/say', 'run chat/ada/both/say', 'run shop/main/buy', 'run ~ada', 'task jobs'],
      ...['entry notes', 'stream log/ada', 'document plan/ada'],
    ].sort(),
  );
  expect(hers.filter(({ type }) => type === 'answer')).toHaveLength(6);

  const { kept } = await mesh.access.erase('ada');
  const shared = [
    'chat/ada/both',
    'chat/ada/both/answer',
    'chat/ada/both/news',
    'room/ada',
    'settings',
    'shop/ada',
    'shop/main',
  ];
  expect(kept.map(({ name }) => name).sort()).toEqual(shared);
  expect((await exportOf('ada')).filter(({ isShared }) => !isShared)).toEqual([]);
  expect(await mesh.agents.inspect('chat/ada/greeted')).toBeUndefined();
  expect([await main.sold(), await exportOf('ada2'), (await ada.call('sold')).status]).toEqual([['ada'], his, 401]);
});

it('each is one command, and an erased user uses nothing', async () => {
  const { mesh, as, chats } = await shopOver(transports.HTTP);
  const runtime = runtimeFolder('quorate-users-');
  const server = await serveControl(mesh);
  onTestFinished(() => server.stop().then(() => runtime.remove()));
  async function quorate(line: string): Promise<string> {
    const told: string[] = [];
    const write = (text: string): void => void told.push(text);
    const terminal = { out: write, err: write, isTty: false, columns: 200 };
    return `${await runCli(`access ${line}`.split(' '), terminal, new AbortController().signal)} ${told.join('')}`;
  }
  const ada = await as('ada');
  for (const [route, input] of writes('ada', textOf(50_000))) await ada.ask(route, input, route);
  await (await as('bob')).call('buy');
  expect(await quorate('usage')).toMatch(/^0 SUBJECT.*\nada .* 2\nbob .* 0\n$/);
  const lines = (await quorate('export ada')).slice(2).trim().split('\n');
  expect(lines.map((line) => JSON.parse(line).type)).toContain('document');
  expect([await quorate('ban ada'), await quorate('banned')]).toEqual([
    expect.stringMatching(/^0 banned\n/),
    expect.stringContaining('ada'),
  ]);
  expect(await quorate('erase ada')).toMatch(/^0 \d+ items erased\n$/);
  expect(await mesh.access.usage()).toMatchObject([{ subject: 'bob' }]);
  await expect(as('ada')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await quorate('unban ada');
  expect((await (await as('ada')).call('buy')).status).toBe(200);

  for (const key of ['eve', '42']) await chats.get(key).say('from the server');
  expect(await quorate('erase eve --kinds order')).toMatch(/^0 0 items erased\nKEPT.*\nagent +chat\/eve /);
  expect(await quorate('erase eve')).toBe('0 1 item erased\n');
  expect(await quorate('erase 42')).toMatch(/^0 0 items erased\nKEPT.*\nagent +chat\/42 /);
  expect(await quorate('erase 42 --kinds chat')).toBe('0 1 item erased\n');
});

it('nobody pays for the state that another user has grown', async () => {
  const { mesh, as, useOf } = await shopOver(transports.HTTP);
  // A call is stored too. So the text is no message, and only the state is large.
  const pad = defineAgent({
    name: 'pad',
    state: { text: '' },
    actions: {
      add({ state }, length: string) {
        state.text += textOf(Number(length));
      },
    },
    clients: ['add'],
  });
  mesh.agents.host(pad);
  const limits = { storedBytes: 30_000 };
  const [ada, bob] = [await as('ada', { limits }), await as('bob', { limits })];
  await ada.call('add', '20000', 'pad/all');
  expect((await useOf('ada'))?.storedBytes).toBeGreaterThan(20_000);
  await bob.call('add', '2', 'pad/all');
  for (const user of ['ada', 'bob']) expect((await useOf(user))?.storedBytes).toBeLessThan(2_000);
  // The second call begins within the limit, and so may end beyond it.
  for (const _ of [1, 2]) expect((await ada.call('add', '20000', 'pad/ada')).status).toBe(200);
  expect(await ada.call('add', '2', 'pad/ada')).toMatchObject(beyond('storedBytes'));
});
