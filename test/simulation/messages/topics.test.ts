/** An agent that subscribes to a topic gets each item once and in order. */
import { randomBytes } from 'node:crypto';
import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { defineAgent, type Mesh, type MeshOptions, type SubscribeOptions } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type Following = SubscribeOptions & { readonly topic: string; readonly action?: string };

const reader = defineAgent({
  name: 'reader',
  retryMessages: { retries: 0 },
  idleMs: 1_000,
  state: { seen: [] as unknown[] },
  actions: {
    follow: ({ subscribe }, { topic, action = 'take', ...options }: Following) => subscribe(topic, action, options),
    followAll({ subscribe }, topics: string[]) {
      for (const topic of topics) subscribe(topic, 'take');
    },
    take({ state, subject, unsubscribe }, item: unknown) {
      if (item === 'bad') throw new Error('The item is bad.');
      if (item === 'last') unsubscribe('news');
      state.seen.push(subject ?? (item instanceof Uint8Array ? item.length : item));
    },
    async dawdle({ state, flow }, item: unknown) {
      if (state.seen.length === 0) await flow.sleep(30_000);
      state.seen.push(item);
    },
  },
  queries: { seen: ({ state }) => state.seen },
});

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const listed = (mesh: Mesh) => Array.fromAsync(mesh.streams.subscriptions({ onAbsent() {} }));
const warnings = (mesh: Mesh): string => mesh.health().findings.reduce((all, { found }) => `${all}\n${found}`, '');

/** The topic 'news' is in the office, and the readers are there too or in the shop. */
async function start(where: 'office' | 'shop', ofShop: Pick<MeshOptions, 'coordination'> = {}) {
  const sim = await simulateMesh({
    nodes: [{ logLevel: 'error' }, { mode: 'hybrid', zone: 'shop', logLevel: 'error', ...ofShop }],
    seed: 1,
  });
  onTestFinished(() => sim.stop());
  const [office, shop] = sim.nodes;
  const host = where === 'office' ? office : shop;
  const readers = host.agents.host(reader, where === 'shop' ? { home: 'byKey' } : {});
  await sim.advance(3_000);
  async function publish(items: readonly unknown[], topic = office.streams.get('news')): Promise<void> {
    await Promise.all(items.map((item) => topic.append(item)));
    await sim.advance(4_000);
  }
  return { sim, office, shop, host, publish, ada: readers.get('shop/ada'), bob: readers.get('shop/bob') };
}

describe.each(['office', 'shop'] as const)('a subscriber in the %s', (where) => {
  it('begins where it asks to, follows a new topic of the name, and stops when it unsubscribes', async () => {
    const { office, publish, ada, bob } = await start(where);
    await publish(['old']);
    await bob.follow({ topic: 'news', from: 'start' });
    await ada.follow({ topic: 'news' });
    await publish([1, new Uint8Array(200_000)]);
    await ada.follow({ topic: 'news', from: 'start' });
    await office.streams.get('news').delete();
    await office.streams.get('news').append('hello', { subject: 'eve' });
    await publish(['bad', 'last', 'too late']);
    expect(await ada.seen()).toEqual([1, 200_000, 'eve', 'last']);
    expect(await bob.seen()).toEqual(['old', 1, 200_000, 'eve', 'last']);
    expect(await listed(office)).toEqual([]);
  });

  it('holds up no other while it is slow, and health names what a chosen retention takes from it', async () => {
    const { sim, office, publish, ada, bob } = await start(where);
    await ada.follow({ topic: 'news', action: 'dawdle' });
    await bob.follow({ topic: 'news' });
    await publish([0], office.streams.get('news', { keepMs: 8_000 }));
    await publish(upTo(40).slice(1));
    expect(await bob.seen()).toEqual(upTo(40));
    expect(await listed(office)).toEqual([
      { topic: 'news', agent: ada.id, action: 'dawdle', lag: 40, missed: 0 },
      { topic: 'news', agent: bob.id, action: 'take', lag: 0, missed: 0 },
    ]);
    expect(warnings(office)).not.toContain('news');
    await sim.advance(25_000);
    await publish([40]);
    expect(await ada.seen()).toEqual([0, 40]);
    expect(await listed(office)).toMatchObject([{ lag: 0, missed: 39 }, { missed: 0 }]);
    expect(warnings(office)).toContain(`agent '${ada.id}' has missed items of the topic 'news'`);
  });

  it('loses all its subscriptions when it is deleted', async () => {
    const { sim, office, host, publish, ada } = await start(where);
    await ada.followAll(['news', ...upTo(120).map((at) => `other/${at}`)]);
    await sim.advance(3_000);
    expect(await listed(office)).toHaveLength(121);
    await host.agents.delete(ada.id);
    await publish([1]);
    expect(await listed(office)).toEqual([]);
    expect(await ada.seen()).toEqual([]);
  });
});

it('a shop subscribes while it is cut off, and its subscriptions end when it is forgotten', async () => {
  const { sim, office, shop, publish, ada } = await start('shop');
  sim.partition([shop]);
  await publish(['before']);
  await ada.follow({ topic: 'news' });
  await publish([1, 2]);
  sim.heal();
  await sim.advance(30_000);
  expect(await ada.seen()).toEqual([1, 2]);
  sim.partition([shop]);
  await sim.advance(40_000);
  expect(await listed(office)).toHaveLength(1);
  await office.homes.forget('shop');
  await sim.advance(20_000);
  expect(await listed(office)).toEqual([]);
});

it('a shop that is full gets its items when it has room again', async () => {
  const { sim, office, publish, ada } = await start('shop', { coordination: { quotaBytes: 2 ** 20 } });
  await ada.follow({ topic: 'news' });
  // The last tenth of a quota is left to other nodes, so the node that delivers must be the one that fills it.
  const ballast = office.streams.get('reader/shop/bob/ballast', { keepMs: Number.POSITIVE_INFINITY });
  const fill = async (): Promise<never> => {
    for (;;) await ballast.append(new Uint8Array(randomBytes(20_000)));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await publish([new Uint8Array(30_000), ...upTo(40)]);
  expect(await listed(office)).toMatchObject([{ lag: 41 }]);
  await ballast.delete();
  await sim.advance(30_000);
  expect(await ada.seen()).toEqual([30_000, ...upTo(40)]);
});

it('a subscription finds a topic whose kind gets its home later', async () => {
  const { sim, office, shop, publish, ada } = await start('office');
  await ada.followAll([...upTo(60).map((at) => `till/shop/${at}`), 'till/shop/sales']);
  shop.agents.host(defineAgent({ name: 'till', home: 'byKey', actions: { sell() {} } }));
  await publish([1], shop.streams.get('till/shop/sales'));
  await sim.advance(15_000);
  await publish([2], shop.streams.get('till/shop/sales'));
  expect(await ada.seen()).toEqual([1, 2]);
  expect(await listed(office)).toHaveLength(61);
});

it('a mistake fails the action, which then subscribes to nothing', async () => {
  const { office, ada } = await start('office');
  await expect(ada.follow({ topic: 'news', action: 'seen' })).rejects.toThrow('needs the name of an action');
  await expect(ada.follow({ topic: 'news', from: 'end' as never })).rejects.toThrow('one of now, start');
  await expect(ada.followAll(['news', ''])).rejects.toThrow('needs the name of a topic');
  expect(await listed(office)).toEqual([]);
});

it('a kind with hosts reads any stream, also one that has ended, but believes only the subjects in its own', async () => {
  await using sim = await simulateMesh({ nodes: 1, seed: 1 });
  const [mesh] = sim.nodes;
  const ada = mesh.agents.host(reader, { hosts: [mesh.id] }).get('ada');
  await mesh.streams.get('reader/bob/report').pipeFrom([1, 2]);
  await ada.follow({ topic: 'reader/bob/report', from: 'start' });
  await sim.advance(1_000);
  expect(await ada.seen()).toEqual([1, 2]);
  expect(await listed(mesh)).toMatchObject([{ lag: 0 }]);
  await ada.followAll(['reader/bob/news', 'news']);
  await mesh.streams.get('reader/bob/news').append(3, { subject: 'eve' });
  await mesh.streams.get('news').append(4, { subject: 'eve' });
  await sim.advance(1_000);
  expect(await ada.seen()).toEqual([1, 2, 'eve', 4]);
});

it('an item that the code refuses holds up only its own subscription, until a deploy takes it', async () => {
  const picky = (input: v.GenericSchema<unknown>) =>
    defineAgent({
      name: 'picky',
      eager: true,
      state: { seen: [] as unknown[] },
      methods: { take: { input } },
      actions: {
        follow: ({ subscribe }, topic: string) => subscribe(topic, 'take'),
        take: ({ state }, item: unknown) => state.seen.push(item),
      },
      queries: { seen: ({ state }) => state.seen },
    });
  const { sim, office, publish } = await start('office');
  const ada = office.agents.host(picky(v.number())).get('ada');
  await Promise.all([ada.follow('news'), ada.follow('other')]);
  await publish(['text', ...upTo(40)]);
  await publish([-1], office.streams.get('other'));
  expect(await ada.seen()).toEqual([-1]);
  office.agents.host(picky(v.unknown()), { replace: true });
  await sim.advance(30_000);
  expect(await ada.seen()).toEqual([-1, 'text', ...upTo(40)]);
});
