/** Calls, streams, errors and users' values between a node of the last release and one of today. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import * as http from '../../src/http.ts';
import * as today from '../../src/index.ts';
import { addressOf, directory, meet, quiet, stopAfterTest } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { Answer } from '../values.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const versions = { present: today, released: today };
type Version = keyof typeof versions;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage(lastRelease), 'dist/index.js'));
  versions.released = await import(/* @vite-ignore */ entry.href);
}, 900_000);

async function start(version: Version, options: today.MeshOptions) {
  const mesh = await versions[version].createMesh({ mode: 'cluster', logger: quiet, discover: false, ...options });
  stopAfterTest(mesh);
  return mesh;
}

/** Starts a node of that version, and one of the other that joins it. */
async function mixed(version: Version, options: today.MeshOptions = {}) {
  const host = await start(version, options);
  const caller = await start(version === 'present' ? 'released' : 'present', { bootstrap: [addressOf(host)] });
  await meet(host, caller);
  return { host, caller };
}

async function gateway(version: Version, mesh: today.Mesh): Promise<string> {
  const released = pathToFileURL(join(await releasedPackage(lastRelease), 'dist/http.js')).href;
  const { serveClients } = version === 'present' ? http : await import(/* @vite-ignore */ released);
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  serveClients(mesh, { server });
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const each = it.each<Version>(['present', 'released']);

it.each([undefined, 'old'])('a chain passes through a released host in the home %s', async (home) => {
  const present = await start('present', { coordination: { validators: ['self'], durable: false } });
  await present.workflows.list();
  const inHome = home && { home, coordination: { zoneValidators: ['self' as const], durable: false } };
  const released = await start('released', { ...inHome, bootstrap: [addressOf(present)] });
  await meet(present, released);
  const definitionIn = (version: Version) =>
    versions[version].defineAgent({
      name: 'far',
      home: (home && 'byKey') as 'byKey',
      actions: { work: ({ flow }) => flow.child('chore') },
    });
  released.workflows.define('chore', () => 1);
  released.agents.host(definitionIn('released'));
  const far = definitionIn('present');
  const code = async (flow: today.MeshFlow) => [
    await flow.call(far, 'old/a').work(),
    await flow.step('call', () => present.agents.get(far, 'old/a').work()),
    await flow.child('chore'),
  ];
  const run = await present.workflows.define('boss', code, { chain: { maxCalls: 9 } }).start();
  expect(await run.result({ timeoutMs: 60_000 })).toEqual([1, 1, 1]);
  await present.workflows.stopChain(run.id);
  const { runs } = await present.workflows.tree(run.id);
  expect(runs.map(({ workflow }) => workflow)).toEqual(['boss', 'far.work', 'chore', 'far.work', 'chore', 'chore']);
  expect(await released.workflows.get(runs[1]!.id).status()).toMatchObject({ state: 'done' });
});

each('large messages, extended values and streams in lanes reach the %s node, and return', async (version) => {
  const { host, caller } = await mixed(version);
  const allOpen = Promise.withResolvers<void>();
  let open = 0;
  await host.registry.register('echo', (message: unknown) => message);
  const wait = async (): Promise<string> => {
    if (++open === 40) allOpen.resolve();
    return allOpen.promise.then(() => 'done');
  };
  await host.registry.register('waits', wait);
  await pollUntil(() => caller.registry.count() === 2);

  const values = ['x'.repeat(5_000_000), 'cut \ud83d', [new Error('e')], JSON.parse('{"__proto__": 1}')];
  for (const value of values) {
    expect(await caller.call('echo', value)).toEqual(value);
    expect(await Array.fromAsync(caller.stream('echo', value))).toEqual([value]);
  }
  expect((await caller.call<Answer>('echo', new Answer('there and back'))).text).toBe('there and back');
  const streams = Array.from({ length: 40 }, () => Array.fromAsync(caller.stream('waits', null)));
  expect((await Promise.all(streams)).flat()).toEqual(Array(40).fill('done'));
});

it('a released member reads a value that is only in the archive', async () => {
  const archive = { url: await directory(), coldAfterMs: 1_000 };
  const { host, caller } = await mixed('present', {
    archive,
    dataDir: await directory(),
    coordination: { validators: ['self'] },
  });
  const value = 'cold '.repeat(20_000);
  await host.coordination.map('m').set('k', value);
  await pollUntil(() => host.coordination.status().coldBytes !== undefined);
  expect(await caller.coordination.map('m').get('k')).toMatchObject({ value });
});

each('the errors of the %s node are understood', async (version) => {
  const { host, caller } = await mixed(version);
  const fields = { code: 'E_FETCH', body: 'b'.repeat(100_000) };
  const fail = () => Promise.reject(Object.assign(new TypeError('fetch failed', { cause: new Error('why') }), fields));
  await host.registry.register('fails', fail);
  await host.registry.register('inner', () =>
    Promise.reject(new versions[version].QuorateError('RATE_LIMITED', 'spent', { retryAfterMs: 70 })),
  );
  await host.registry.register('outer', () => host.call('inner', 0));
  await pollUntil(() => caller.registry.count() === 3);

  const data = { name: 'TypeError', message: 'fetch failed', code: 'E_FETCH' };
  const failed = { code: 'HANDLER_FAILED', data, cause: { ...data, cause: { message: 'why' } } };
  await expect(caller.call('fails', 0)).rejects.toMatchObject(failed);
  await expect(Array.fromAsync(caller.stream('fails', 0))).rejects.toMatchObject(failed);
  const limited = { code: 'RATE_LIMITED', data: { retryAfterMs: 70 } };
  await expect(caller.call('outer', 0)).rejects.toMatchObject({ cause: { code: 'HANDLER_FAILED', cause: limited } });
});

each(
  'both recognise an input in another order, with the %s validator',
  async (version) => {
    const { host, caller } = await mixed(version, { coordination: { validators: ['self'], durable: false } });
    for (const [id, meshes] of Object.entries({ a: [host, caller], b: [caller, host] })) {
      for (const [at, mesh] of meshes.entries()) {
        const input = at === 0 ? { z: 1, y: 2, x: 3 } : { y: 2, z: 1, x: 3 };
        await mesh.coordination.tasks('q').add({ key: id, input });
        await mesh.workflows.start('w', input, { id });
      }
      await expect(caller.workflows.start('w', { z: 0 }, { id })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
    }
  },
  120_000,
);

each('the %s host takes a message and the question of a round from the other version', async (version) => {
  const { host, caller } = await mixed(version, { coordination: { validators: ['self'], durable: false } });
  const counter = versions[version].defineAgent({
    name: 'counter',
    state: { sum: 0 },
    actions: { add: ({ state }, more: number) => (state.sum += more) },
    answers: { total: ({ state }) => state.sum },
  });
  await host.agents.host(counter).get('a').add(1);
  const asking = caller.workflows.define('asking', async (flow) => {
    await flow.send<typeof counter>('counter', 'a').add(10);
    const sum = await flow.call<typeof counter>('counter', 'a').add(100);
    return { sum, answers: (await flow.ask('total', { participants: ['counter/a'] })).answers };
  });
  expect(await (await asking.start()).result()).toMatchObject({ sum: 111, answers: [{ value: 111 }] });
});

each('a key leads to one run through both versions, with the %s host and validator', async (version) => {
  const { host, caller } = await mixed(version, { coordination: { validators: ['self'], durable: false } });
  const actions = { add: ({ state }: { state: { sum: number } }) => ++state.sum };
  const counter = versions[version].defineAgent({ name: 'counter', state: { sum: 0 }, actions, clients: ['add'] });
  await host.agents.host(counter).get('a').add();
  await pollUntil(() => caller.agents.messagingFor('counter/a') !== undefined);
  const [present, released] = version === 'present' ? [host, caller] : [caller, host];

  expect(await present.agents.get<typeof counter>('counter', 'a').add()).toBe(2);
  const [latest] = await present.workflows.list({ agent: 'counter/a' });
  expect(latest?.id).toMatch(/^counter\/a\/add:auto\.[\da-f]{32}$/);
  const again = { idempotencyKey: `${latest?.id.split(':')[1]}` };
  expect(await released.agents.get<typeof counter>('counter', 'a').add(undefined, again)).toBe(2);

  // The same key gives each user a run of their own, whichever gateway they ask.
  const urls = [await gateway('present', present), await gateway('released', released)];
  for (const [subject, sum] of Object.entries({ ada: 3, bob: 4 })) {
    const token = await host.access.grant({ subject, agents: ['counter/a'] });
    for (const url of urls.reverse()) {
      using client = connect(url, { token });
      expect(await client.agents.get<typeof counter>('counter', 'a').add(undefined, again)).toBe(sum);
    }
  }
  await released.access.erase('ada');
  expect(await released.workflows.list({ agent: 'counter/a' })).toHaveLength(3);
});

each('the %s hub takes the messages of a site of the other version', async (version) => {
  const hub = await start(version, {
    dataDir: await directory(),
    coordination: { validators: ['self'] },
    acceptLinks: ['127.0.0.1:0'],
  });
  const echo = versions[version].defineAgent({
    name: 'echo',
    actions: { say: (_, text: string) => text },
    clients: ['say'],
  });
  hub.agents.host(echo);
  const link = await hub.links.invite('shop', { grant: { agents: ['echo/a'] } });
  const other = version === 'present' ? 'released' : 'present';
  const site = await start(other, { mode: 'hybrid', link, dataDir: await directory() });
  const till = versions[other].defineAgent({
    name: 'till',
    home: 'byKey',
    actions: { sell: ({ flow }) => flow.call<typeof echo>('echo', 'a').say('sold') },
  });
  expect(await site.agents.host(till).get('shop').sell()).toBe('sold');
});
