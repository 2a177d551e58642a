/** Pages in a real browser as members of a mesh. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { NodeId } from '../../src/base/identity/node-id.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import type { MeshOptions } from '../../src/node/options.ts';
import { beside, eventsOf, node } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { followsContract } from '../storage/chunk-contract.ts';
import { MeshProcess } from './mesh-process.ts';
import { chromiumProgram, Pages } from './pages.ts';

const listen = ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws'];
const forPages = { listen, discover: false, networkKey: false } as const;
const decides = { validators: ['self'], durable: false } as const;
const addressFor = (mesh: Mesh): string => mesh.status().addresses.find((each) => each.includes('/ws/')) as string;

/** Starts a node in the page, there called `mesh`. */
async function join(page: Page, server: Mesh, options: MeshOptions = {}): Promise<string> {
  const all: MeshOptions = { mode: 'cluster', bootstrap: [addressFor(server)], ...options };
  return page.evaluate(async (given) => {
    globalThis.mesh = await quorate.createMesh(JSON.parse(given));
    return mesh.id;
  }, JSON.stringify(all));
}

/** Chromium is missing on some machines of developers. `.ci/run` installs it. */
describe.skipIf(chromiumProgram === undefined)('a page in a browser', () => {
  let pages: Pages;
  beforeAll(async () => {
    pages = await Pages.open();
    console.log(`A page that is a member loads up to ${Math.round(pages.bytes / 1_024)} KiB, compressed.`);
  });
  afterEach(() => pages.closeAll());
  afterAll(async () => {
    await pages[Symbol.asyncDispose]();
    expect(pages.errors).toEqual([]);
  });

  it('shares its Yjs with the page, without a bundler', async () => {
    const page = await pages.page();
    const isShared = await page.evaluate(`(async () => {
      const plan = await (await quorate.createMesh()).documents.open('plan');
      return plan instanceof (await import('yjs')).Doc;
    })()`);
    expect(isShared).toBe(true);
  });

  it('keeps a document across a reload while it is alone, and merges it when it joins', async () => {
    const server = await node(forPages);
    const plan = await server.documents.open('plan');
    plan.getMap().set('server', 1);
    const page = await pages.page();
    const closed = await node(forPages);
    const bootstrap = [addressFor(closed)];
    await closed.stop();
    await join(page, server, { bootstrap, membership: { joinTimeoutMs: 0 } });
    await page.evaluate(async () => {
      const own = await mesh.documents.open('plan');
      own.getMap().set('page', 2);
      await own.saved();
    });
    await page.reload();
    await page.waitForFunction(() => globalThis.quorate !== undefined);
    await join(page, server);
    const own = await page.evaluateHandle(() => mesh.documents.open('plan'));
    await page.waitForFunction((doc) => doc.getMap().has('server'), own);
    await pollUntil(() => plan.getMap().size === 2 && plan.awareness.getStates().size === 2);
    expect(plan.getMap().toJSON()).toEqual({ server: 1, page: 2 });
  });

  it('reads a durable stream live, and appends to a topic', async () => {
    const server = await node({ ...forPages, coordination: decides });
    const page = await pages.page();
    await join(page, server);
    const copied = page.evaluate(async () => {
      for await (const { value } of mesh.streams.get('answer').items({ as: 'page' }))
        await mesh.streams.get('copy').append(value);
    });
    await using writer = await server.streams.get('answer').open();
    await writer.write('Hello');
    for await (const { value } of server.streams.get('copy').items()) {
      expect(value).toBe('Hello');
      await writer.end();
      break;
    }
    await copied;
  });

  it('calls agents and is called, streams, and sees variables change', async () => {
    const server = await node(forPages);
    await server.registry.register('words', {
      count: (text: string) => text.split(' ').length,
      async *each(text: string) {
        yield* text.split(' ');
      },
    });
    const page = await pages.page();
    const id = await join(page, server);
    expect(server.membership.members().map((member) => member.id)).toContain(id);
    const got = await page.evaluate(async () => {
      const words: string[] = [];
      const count = await mesh.call('words', 'to be or not', { method: 'count' });
      for await (const word of mesh.stream<string>('words', 'to be', { method: 'each' })) words.push(word);
      await mesh.registry.register('page', { greet: (name: string) => `Hello, ${name}!` });
      return { count, words };
    });
    expect(got).toEqual({ count: 4, words: ['to', 'be'] });
    await pollUntil(() => server.registry.lookup('page') !== undefined);
    expect(await server.call('page', 'Ada', { method: 'greet' })).toBe('Hello, Ada!');

    const options = { min: 0, max: 1, default: 0.5 };
    const heard = page.evaluate(async (given) => {
      for await (const { value } of mesh.variables.float('warmth', given).watch()) if (value !== 0.5) return value;
      return undefined;
    }, options);
    await pollUntil(() => server.variables.status().length > 0 || server.variables.announced().length > 0);
    await server.variables.float('warmth', options).set(0.75);
    expect(await heard).toBe(0.75);
  });

  it('takes locks, counts and votes as a client of the validators', async () => {
    const server = await node({ ...forPages, coordination: decides });
    const page = await pages.page();
    await join(page, server);
    const got = await page.evaluate(async () => {
      const lock = await mesh.coordination.lock('till');
      const { token } = lock;
      const count = await mesh.coordination.counter('visits').add(3);
      await mesh.registry.register('voter', () => null);
      mesh.coordination.voter('voter', () => ({ accept: true }));
      return { token, count };
    });
    expect(got).toEqual({ token: 1, count: 3 });
    expect(await server.coordination.counter('visits').get()).toBe(3);
    const refused = server.coordination.lock('till', { timeoutMs: 200 });
    await expect(refused).rejects.toMatchObject({ code: 'TIMED_OUT' });
    await pollUntil(() => server.registry.lookup('voter') !== undefined);
    const decision = await server.coordination.propose({ proposal: 'close', participants: ['voter'] });
    expect(decision).toMatchObject({ accepted: true });
    // The lock of a page that is closed is free again.
    await page.close();
    await using lock = await server.coordination.lock('till', { timeoutMs: 120_000 });
    expect(lock.token).toBeGreaterThan(1);
  });

  it('stores and loads large values', async () => {
    const server = await node({ ...forPages, coordination: decides });
    const page = await pages.page();
    await join(page, server);
    const large = Array.from({ length: 300_000 }, (_, index) => index).join();
    await server.coordination.map('m').set('from the server', large);
    await page.evaluate(async () => {
      const map = mesh.coordination.map<string>('m');
      await map.set('from the page', `${(await map.get('from the server'))?.value}!`);
    });
    expect((await server.coordination.map('m').get('from the page'))?.value === `${large}!`).toBe(true);
  });

  it('calls agents of nodes that listen for TCP only', async () => {
    const server = await node(forPages);
    const other = await beside([server], { discover: false });
    await other.registry.register('far', (text: string) => text.length);
    await pollUntil(() => server.registry.lookup('far') !== undefined);
    const page = await pages.page();
    await join(page, server);
    expect(await page.evaluate(() => mesh.call('far', 'away'))).toBe(4);
  });

  it('reaches another page through the node that both have joined', async () => {
    const server = await node(forPages);
    const [one, other] = [await pages.page(), await pages.page()];
    await join(one, server);
    const id = await join(other, server);
    await other.evaluate(() => mesh.registry.register('other', (text: string) => text.toUpperCase()));
    const answer = await one.evaluate(async () => {
      for await (const event of mesh.registry.watch()) if (event.record.id === 'other') break;
      return mesh.call('other', 'hello');
    });
    expect(answer).toBe('HELLO');
    const members = eventsOf(server, 'member');
    await other.close();
    await pollUntil(() => members.some(({ member }) => member.id === id && member.state !== 'alive'));
  });

  it('goes on answering in the background, where its timers stand still', async () => {
    const server = await node(forPages);
    const page = await pages.page();
    const id = await join(page, server);
    await page.evaluate(async () => {
      await mesh.registry.register('hidden', (number: number) => number + 1);
      Object.assign(globalThis, { setTimeout: () => 0 });
    });
    await pollUntil(() => server.registry.lookup('hidden') !== undefined);
    const members = eventsOf(server, 'member');
    // So long that a process that answers nothing is missed.
    const silent = await MeshProcess.start({ discover: false, bootstrap: [addressFor(server)] });
    silent.signal('SIGSTOP');
    await pollUntil(() => server.membership.get(silent.id as NodeId)?.state === 'unreachable');
    expect(await server.call('hidden', 1)).toBe(2);
    expect(members.filter(({ member }) => member.id === id && member.state === 'unreachable')).toEqual([]);
  });

  it('is the same node when it is loaded again, and another one in a second tab', async () => {
    const server = await node(forPages);
    const browser = await pages.browser();
    const page = await pages.page(browser);
    const first = await join(page, server);
    const second = await join(await pages.page(browser), server);
    expect(second).not.toBe(first);
    await page.close();
    expect(await join(await pages.page(browser), server)).toBe(first);
  });

  it('asks the browser to keep its data directory, and shows the answer', async () => {
    const server = await node(forPages);
    const answerIn = async (page: Page) => {
      await join(page, server, { dataDir: 'kept' });
      await page.waitForFunction(() => mesh.status().persistence !== 'asked');
      return page.evaluate(() => mesh.status().persistence);
    };
    // Chromium denies it to a site that its user has never used.
    expect(await answerIn(await pages.page())).toBe('denied');

    const trusted = await pages.page();
    const tools = await trusted.context().newCDPSession(trusted);
    const { browserContextId = '' } = (await tools.send('Target.getTargetInfo')).targetInfo;
    await tools.send('Browser.grantPermissions', { permissions: ['durableStorage'], browserContextId });
    expect(await answerIn(trusted)).toBe('granted');
  });

  it('does not wait while the user is asked to keep its data, and does not ask without a data directory', async () => {
    const server = await node(forPages);
    const page = await pages.page();
    await page.evaluate(`globalThis.prompts = [];
      navigator.storage.persist = () => new Promise((answer) => prompts.push(answer)); undefined`);
    const seen = () => page.evaluate('[prompts.length, mesh.status().persistence]');
    await join(page, server, { discover: false });
    expect(await seen()).toEqual([0, undefined]);
    await join(page, server);
    expect(await seen()).toEqual([1, 'asked']);
    await page.evaluate('prompts[0](true)');
    expect(await seen()).toEqual([1, 'granted']);
  });

  it('works alone in hybrid mode, keeps what it decided, and sends the rest when it finds the mesh', async () => {
    const server = await node(forPages);
    const bootstrap = [addressFor(server).replace(/\/p2p\/.*/, '')];
    const sales: unknown[] = [];
    await server.registry.register('office', (sale) => void sales.push(sale));
    await server.stop();
    const browser = await pages.browser();
    const first = await pages.page(browser);
    await join(first, server, { mode: 'hybrid', bootstrap });
    const sold = await first.evaluate(async () => {
      // An entry as the outbox of 0.6.0 has stored it.
      const input = { kind: 'cast', to: 'office', value: { sold: 3 }, until: 8.64e15, keepMs: 1_000 };
      await mesh.coordination.tasks(`outbox/${mesh.id}`, { scope: 'zone' }).add({ key: '1.1.x', input });
      return mesh.coordination.counter('sold', { scope: 'zone' }).add(3);
    });
    expect(sold).toBe(3);
    await first.close();
    const second = await pages.page(browser);
    await join(second, server, { mode: 'hybrid', bootstrap });
    expect(await second.evaluate(() => mesh.coordination.counter('sold', { scope: 'zone' }).add(1))).toBe(4);
    const port = Number(/tcp\/(\d+)/.exec(bootstrap[0] as string)?.[1]);
    const back = await node({ ...forPages, listen: [`/ip4/127.0.0.1/tcp/${port}/ws`] });
    await back.registry.register('office', (sale) => void sales.push(sale));
    await pollUntil(() => sales.length > 0);
    expect(sales).toEqual([{ sold: 3 }]);
  });

  it('keeps the rows and large values of its zone past a checkpoint', async () => {
    const server = await node(forPages);
    const browser = await pages.browser();
    const text = Array.from({ length: 100_000 }, (_, index) => index).join();
    const first = await pages.page(browser);
    await join(first, server, { mode: 'hybrid' });
    await first.evaluate(async (large) => {
      const map = mesh.coordination.map('notes', { scope: 'zone' });
      await map.set('large', large);
      for (let index = 0; index < 140; index++) await map.set(`small-${index}`, index);
    }, text);
    await first.close();
    const second = await pages.page(browser);
    await join(second, server, { mode: 'hybrid' });
    const kept = await second.evaluate(() => {
      const map = mesh.coordination.map('notes', { scope: 'zone' });
      return Promise.all(['large', 'small-0', 'small-139'].map(async (key) => (await map.get(key))?.value));
    });
    expect(kept).toEqual([text, 0, 139]);
  });

  it('opens its database again when the browser has closed it, unless the data is gone', async () => {
    const server = await node(forPages);
    const page = await pages.page();
    await page.evaluate(`{
      const { transaction } = IDBDatabase.prototype;
      IDBDatabase.prototype.transaction = function (...given) {
        globalThis.database = this;
        return transaction.apply(this, given);
      };
      undefined;
    }`);
    await join(page, server, { mode: 'hybrid' });
    const sell = () => page.evaluate(() => mesh.coordination.counter('sold', { scope: 'zone' }).add(1));
    await sell();
    await page.evaluate('database.close()');
    expect(await sell()).toBe(2);
    await page.evaluate(() => mesh.stop());
    await page.evaluate('database.close(); void indexedDB.deleteDatabase(database.name)');
    await expect(join(page, server)).rejects.toThrow('has deleted its data');
  });

  it('keeps chunks as a file does, apart from those of other files', async () => {
    const page = await pages.part('storage/chunk-file.ts');
    const follow = (file: string) => page.evaluate(`(${followsContract})(() => part.openChunkFile('${file}'), 1, 400)`);
    const count = (file: string) =>
      page.evaluate(`part.openChunkFile('${file}').then((it) => it.names('', 99).length)`);
    const kept = await follow('a');
    expect(kept).toBeGreaterThan(0);
    expect(await follow('a/b')).toBe(kept);
    await page.evaluate(`part.removeChunkFile('a')`);
    expect([await count('a'), await count('a/b')]).toEqual([0, kept]);
  });

  it('joins with the network key only', async () => {
    const networkKey = 'ab'.repeat(32);
    const server = await node({ ...forPages, networkKey });
    const page = await pages.page();
    await expect(join(page, server)).rejects.toThrow('network key');
    expect(await join(page, server, { networkKey })).toMatch(/^12D3/);
  });

  it('draws with others, and votes with them', async () => {
    const server = await node({ ...forPages, coordination: decides });
    const [one, other] = [await pages.example(addressFor(server)), await pages.example(addressFor(server))];
    for (const page of [one, other]) await page.getByText('Wave').waitFor();
    const sheet = one.locator('#sheet');
    const pixels = (): Promise<string> => other.evaluate('document.getElementById("sheet").toDataURL()');
    const empty = await pixels();
    await sheet.hover({ position: { x: 100, y: 100 } });
    await one.mouse.down();
    await sheet.hover({ position: { x: 300, y: 200 } });
    await one.mouse.up();
    await expect.poll(pixels).not.toBe(empty);
    await one.getByText('Clear the drawing').click();
    await other.getByText('Clear it').click();
    await expect.poll(pixels).toBe(empty);
  });

  it('asks another page for the drawing when the first one has just been closed', async () => {
    const server = await node(forPages);
    const asked = Promise.withResolvers<void>();
    const closed = (): never => {
      asked.resolve();
      throw new Error('Closed.');
    };
    const stroke = {
      hue: 0,
      places: [
        [0.1, 0.1],
        [0.9, 0.9],
      ],
    };
    await server.registry.register('closed', { drawing: closed }, { capabilities: ['paint'] });
    const page = await pages.example(addressFor(server));
    await asked.promise;
    await server.registry.register('open', { drawing: () => [stroke] }, { capabilities: ['paint'] });
    await page.waitForFunction(`(() => {
      const { width, height } = document.getElementById('sheet');
      const context = document.getElementById('sheet').getContext('2d');
      return context.getImageData(0, 0, width, height).data.some((value) => value > 0);
    })()`);
  });

  it('says what a page cannot do', async () => {
    const page = await pages.page();
    const problems = await page.evaluate(async () => {
      const attempts = [
        () => quorate.createMesh({ mode: 'cluster', listen: ['/ip4/0.0.0.0/tcp/4700'] }),
        () => quorate.createMesh({ mode: 'cluster', coordination: { validators: ['self'], durable: false } }),
      ];
      const said = attempts.map((attempt) =>
        attempt().then(
          () => 'nothing',
          (error: Error) => error.message,
        ),
      );
      return Promise.all(said);
    });
    expect(problems).toEqual([
      expect.stringContaining('others reach it through the nodes that it has joined'),
      expect.stringContaining('must not name a page'),
    ]);
  });
});
