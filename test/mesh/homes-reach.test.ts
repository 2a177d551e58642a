/** Real nodes with real directories: who reaches an agent of a zone, and where its data ends up. */
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../src/client.ts';
import { serveClients } from '../../src/http.ts';
import { defineAgent } from '../../src/index.ts';
import { headerBytes, whiten } from '../../src/protocols/pbft/driver/log-frames.ts';
import { beside, directory, meet, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const places = [
  'state',
  'metadata',
  'list',
  'message',
  'step',
  'error',
  'alarm',
  'stream',
  'document',
  'large',
  'wake',
  'view',
] as const;
const secret = (place: (typeof places)[number]): string => `zq7secret${place}xk3`;

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { text: '', tag: '', large: '' },
  local({ key }) {
    if (key.endsWith('broken')) throw new Error(secret('wake'));
  },
  actions: {
    async keep({ state, flow, lists, alarms, streams }, _message: string) {
      Object.assign(state, { text: secret('state'), tag: secret('metadata'), large: secret('large').repeat(10_000) });
      lists.get('items').push(secret('list'));
      await flow.step('result', () => secret('step'));
      await flow.step('show', () => streams.get('display').append(secret('stream')));
      await alarms.set('later', { method: 'keep', delayMs: 86_400_000, input: secret('alarm') });
      await alarms.set('failing', { method: 'refuse', delayMs: 0, attempts: 1 });
      return state.large;
    },
    fail() {
      throw new Error(secret('error'));
    },
  },
  queries: {
    refuse() {
      throw new Error(secret('error'));
    },
  },
  clients: ['keep'],
  metadata: ({ tag }) => ({ tag }),
  publish: ({ text }) => text && secret('view'),
});

/** The forms that a text has in the files: UTF-8 in values and logs, and UTF-16, hexadecimal or base64 in case. */
function formsOf(text: string): Buffer[] {
  const bytes = Buffer.from(text);
  const inBase64 = [0, 1, 2].map((skip) => bytes.subarray(skip, skip + 12).toString('base64'));
  return [
    bytes,
    Buffer.from(text, 'utf16le'),
    ...[bytes.toString('hex'), ...inBase64].map((form) => Buffer.from(form)),
  ];
}

/** A validator masks its log with a pad from the file's header. No file of a data directory is compressed. */
function unmasked(file: Buffer): Buffer {
  if (!file.subarray(0, 16).equals(Buffer.from('quorate-pbft-wal'))) return file;
  const frames = new Uint8Array(file.subarray(headerBytes));
  whiten(frames, file.subarray(92, 156));
  return Buffer.from(frames.buffer);
}

async function placesIn(dataDir: string): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const entry of await readdir(dataDir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const bytes = unmasked(await readFile(join(entry.parentPath, entry.name)));
    for (const place of places)
      if (formsOf(secret(place)).some((form) => bytes.includes(form))) found[place] = entry.name;
  }
  return found;
}

it("a known text in a zone's agent is in no file of another zone", { timeout: 60_000 }, async () => {
  const [ofOffice, ofShop, ofOther] = [await directory(), await directory(), await directory()];
  const office = await node({ dataDir: ofOffice, coordination: { validators: ['self'] } });
  const shop = await beside([office], { mode: 'hybrid', zone: 'shop', dataDir: ofShop, discover: false });
  const other = await beside([office], { mode: 'hybrid', zone: 'other', dataDir: ofOther, discover: false });
  await meet(office, shop, other);
  for (const host of [shop, other]) host.agents.host(till);
  await pollUntil(() => office.homes.list().length >= 2 && other.homes.list().length >= 2);
  const [id, large] = ['till/shop/1', secret('large').repeat(10_000)];

  // A light client at a node of another home.
  await using server = createServer();
  await using _gateway = serveClients(other, { server });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const token = await office.access.grant({
    subject: 'ada',
    agents: [{ prefix: 'till/shop/' }],
    streams: [{ prefix: 'till/shop/' }],
  });
  using client = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, { token });
  const run = await client.agents.get<typeof till>('till', 'shop/1').keep.start(secret('message'));
  expect(await run.result()).toBe(large);
  expect((await client.workflows.list({ agent: id })).map((one) => one.id)).toContain(run.id);
  for await (const view of client.agents.watch(id)) if (view === secret('view')) break;
  const display = client.streams.get(`${id}/display`).items({ live: false });
  expect(await Array.fromAsync(display, ({ value }) => value)).toEqual([secret('stream')]);
  const where = { custom: { tag: secret('metadata') } };
  const page = await client.request('agents/search', { where, prefix: 'till/shop/' });
  expect(page).toMatchObject({ agents: [{ id }] });

  {
    await using doc = await shop.documents.open(`${id}/notes`);
    doc.getText().insert(0, secret('document'));
    await doc.saved();
  }
  const one = office.agents.get(till, 'shop/1');
  expect(await one.keep(secret('message'))).toBe(large);
  await expect(one.fail()).rejects.toThrow(secret('error'));
  await expect(one.refuse()).rejects.toThrow(secret('error'));
  await expect(office.agents.get(till, 'shop/broken').refuse()).rejects.toThrow(secret('wake'));
  // Health tells the whole mesh of both failures.
  for (const mesh of [office, other])
    await pollUntil(() =>
      ['till/shop/broken', 'alarm fails'].every((one) =>
        JSON.stringify([mesh.health(), mesh.homes.list()]).includes(one),
      ),
    );
  expect(
    shop
      .health()
      .findings.map(({ advice }) => advice)
      .join(),
  ).toContain(secret('error'));
  expect((await office.agents.inspect(id))?.state).toMatchObject({ large });
  expect((await office.agents.find(where)).agents).toHaveLength(1);
  for (const { id: each } of await office.workflows.list()) await office.workflows.get(each).history();
  expect(await Array.fromAsync(office.streams.list())).toHaveLength(1);
  expect(await office.schedules.get(`quorate/alarms/${id}#later`)).toMatchObject({ input: secret('alarm') });
  expect((await office.documents.list()).map(({ name }) => name)).toEqual([`${id}/notes`]);

  client.close();
  for (const mesh of [shop, other, office]) await mesh.stop();
  // A view and a failure to wake are stored nowhere.
  expect(Object.keys(await placesIn(ofShop)).sort()).toEqual(
    places.filter((place) => place !== 'wake' && place !== 'view').sort(),
  );
  expect([await placesIn(ofOffice), await placesIn(ofOther)]).toEqual([{}, {}]);
});
