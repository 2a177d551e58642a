/** When a client leaves a silent node, and when it stays. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client.ts';
import { defineAgent } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { pollUntil } from '../mesh/poll.ts';
import { plain, serve, served } from './served.ts';

/** The heartbeat ends no connection during a test. */
const options = { pulseMs: 200, heartbeatMs: 600_000 };

/** A load balancer that takes the gateways in turn, and can hold back what the first of them sends. */
async function balancer(...urls: string[]) {
  const clients: Socket[] = [];
  const ofFirst: Socket[] = [];
  let isHung = false;
  const server = createServer((client) => {
    const url = urls[(clients.push(client) - 1) % urls.length] as string;
    const node = createConnection(Number(new URL(url).port), '127.0.0.1');
    client.on('error', () => node.destroy()).pipe(node);
    node.on('error', () => client.destroy()).pipe(client);
    if (url !== urls[0]) return;
    ofFirst.push(client);
    if (isHung) client.cork();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    for (const client of clients) client.destroy();
    server.close();
  });
  const stallOpen = (): void => {
    for (const client of ofFirst) client.cork();
  };
  return {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
    clients,
    stallOpen,
    hang(): void {
      isHung = true;
      stallOpen();
    },
    recover(): void {
      isHung = false;
      for (const client of ofFirst) client.uncork();
    },
  };
}

const account = defineAgent({
  name: 'account',
  state: { total: 0 },
  actions: { pay: ({ state }) => ++state.total },
  queries: { name: ({ key }) => key, total: ({ state }) => state.total },
  clients: ['pay', 'name', 'total'],
  retryQueries: ['name'],
});

it.each(['another address', 'the same address'])('leaves a hung node for one at %s', async (where) => {
  const { mesh, url, token } = await served(options);
  mesh.agents.host(account);
  const other = await serve(mesh, options);
  const isSame = where === 'the same address';
  const way = await (isSame ? balancer(url, other.url) : balancer(url));
  using client = connect(isSame ? way.url : [way.url, other.url], { token });
  const ada = client.agents.get<typeof account>('account', 'ada');
  await ada.pay();
  way.hang();
  expect(await Promise.allSettled([ada.pay(), ada.name(), ada.total()])).toMatchObject([
    { value: 2 },
    { value: 'ada' },
    { reason: { code: 'UNKNOWN_OUTCOME' } },
  ]);
  expect(await ada.total()).toBe(2);
  await pollUntil(() => other.gateway.connections === 1);
});

it('leaves a node that is cut off from its quorum', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [validator, member] = sim.nodes;
  const token = 'the-token-of-both-gateways';
  const cut = await serve(member, { ...options, token });
  const other = await serve(validator, { ...options, token });
  await member.coordination.map('prices').set('tea', 3);
  using client = connect([cut.url, other.url], { token });
  await new Promise(client.onStatus);
  sim.partition([member]);
  await pollUntil(() => cut.gateway.connections === 0);
  expect(await client.map('prices').get('tea')).toMatchObject({ value: 3 });
});

it('waits for its only node, and loses no call', async () => {
  const { url, token, gateway } = await served(options);
  const way = await balancer(url);
  using client = connect(way.url, { token });
  await client.call('echo');
  way.hang();
  const echo = client.call('echo', 1);
  await pollUntil(() => way.clients.length > 5);
  way.recover();
  expect(await echo).toBe(1);
  await pollUntil(() => gateway.connections === 1);
});

it('keeps a slow connection to a node that answers new ones', async () => {
  const { mesh, url, token } = await served({ ...options, pulseMs: 600 });
  const other = await serve(mesh, options);
  const way = await balancer(url);
  using client = connect([way.url, other.url], { token });
  await client.call('echo');
  way.stallOpen();
  const echo = client.call('echo', 1);
  await pollUntil(() => way.clients.length > 2);
  way.recover();
  expect(await echo).toBe(1);
});

it('is served until its turn when a gateway closes', async () => {
  const { url, token, gateway } = await served(options);
  const first = await plain(url, token);
  const last = await plain(url, token);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const closed = gateway.close();
  await once(first.ws, 'close');
  last.ask(1, 'agents/call', { agent: 'echo', message: 1 });
  await once(last.ws, 'message');
  expect(last.frames.at(-1)).toMatchObject({ type: 'end' });
  await vi.advanceTimersByTimeAsync(50);
  await closed;
});

it('gets pulses, and a long reply in parts that a slow link carries between two of them', async () => {
  const { url, token } = await served(options);
  const { ws, ask, frames } = await plain(url, token);
  const sizes: number[] = [];
  ws.on('message', (data: Buffer) => sizes.push(data.length)).send('{"type":"pulse"}');
  ask(1, 'agents/call', { agent: 'echo', message: 'x'.repeat(1e5) });
  await pollUntil(() => ['heartbeat', 'end'].every((type) => frames.some((frame) => frame.type === type)));
  expect(Math.max(...sizes)).toBe(8_193);
});
