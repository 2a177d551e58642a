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

/** More than a node sends without credit. */
const lines = Array.from({ length: 300 }, () => 'x'.repeat(4_000));
const account = defineAgent({
  name: 'account',
  state: { total: 0 },
  actions: { pay: ({ state }) => ++state.total },
  queries: {
    name: ({ key }) => key,
    total: ({ state }) => state.total,
    fail: (): number => expect.unreachable(),
    async *lines() {
      yield* lines;
    },
  },
  clients: ['pay', 'name', 'total', 'fail', 'lines'],
  retryQueries: ['name'],
});

it.each(['another address', 'the same address'])('leaves a hung node for one at %s', async (where) => {
  const { mesh, url, token } = await served(options);
  mesh.agents.host(account);
  const other = await serve(mesh, options);
  const isSame = where === 'the same address';
  const way = await (isSame ? balancer(url, other.url) : balancer(url));
  using client = connect(isSame ? way.url : [way.url, other.url], { token, failFast: true });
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

/** Returns a client whose node has begun to hang, and which knows another. */
async function atHungNode(heartbeatMs = options.heartbeatMs) {
  const { mesh, url, token, gateway } = await served({ ...options, heartbeatMs });
  mesh.agents.host(account);
  const other = await serve(mesh, options);
  const way = await balancer(url);
  const client = connect([way.url, other.url], { token });
  onTestFinished(client.close);
  const ada = client.agents.get<typeof account>('account', 'ada');
  await ada.pay();
  way.hang();
  return { client, ada, way, gateway };
}

it('goes on with another node, and still gets the answers that only the first has', async () => {
  const { client, ada, way, gateway } = await atHungNode();
  const long = 'x'.repeat(200_000);
  const late = Promise.allSettled([
    ada.fail(),
    Array.fromAsync(client.stream('account/ada', undefined, { method: 'lines' })),
    client.call('echo', long),
  ]);
  expect(await ada.pay()).toBe(2);
  expect(await ada.total()).toBe(2);
  way.recover();
  expect(await late).toMatchObject([{ reason: { code: 'HANDLER_FAILED' } }, { value: lines }, { value: long }]);
  await pollUntil(() => gateway.connections === 0);
  expect(await ada.total()).toBe(2);
});

it.each(['silence', 'close', 'signal'])('stops waiting for a node that it has left: %s', async (end) => {
  const { client, ada } = await atHungNode(end === 'silence' ? 600 : undefined);
  const caller = new AbortController();
  const failure = client.call('echo', 1, { signal: caller.signal }).catch((error: unknown) => error);
  await ada.pay();
  if (end === 'close') client.close();
  if (end === 'signal') caller.abort();
  expect(await failure).toMatchObject(end === 'signal' ? { name: 'AbortError' } : { code: 'UNKNOWN_OUTCOME' });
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
