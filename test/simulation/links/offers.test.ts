/** What a site opens without an offer, and what no grant or offer opens. */
import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import { defineAgent, type Mesh, PublicError } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const carrier = defineAgent({
  name: 'carrier',
  home: 'byKey',
  state: { floor: 0, rebates: 0 },
  answers: { freight: ({ state }) => state.floor },
  actions: {
    setFloor: ({ state }, floor: number) => (state.floor = floor),
    rebate: ({ state }) => ++state.rebates,
    passOn: ({ flow, key }): Promise<number> => flow.call(carrier, `${key}/2`).rebate(),
  },
  queries: { floor: ({ state }) => state.floor, rebates: ({ state }) => state.rebates },
  clients: ['floor', 'setFloor'],
  serverOnly: ['rebate', 'rebates'],
  publish: ({ floor }) => floor,
});
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const outcomeOf = (work: Promise<unknown>): Promise<unknown> => work.catch(({ code }) => code);

/** Returns a function that sends a message from the hub, and resolves with its result or its error's text. */
function senderAt(hub: Mesh) {
  const workflow = hub.workflows.define('tell', (flow, method: 'rebate' | 'passOn') =>
    flow
      .call(carrier, 'acme')
      [method]()
      .catch(({ message, cause }) => `${message} ${cause?.message}`),
  );
  return async (method: 'rebate' | 'passOn') => (await workflow.start(method)).result();
}

it('opens nothing at a partner without an offer', async () => {
  await using sim = await simulateMesh({ nodes: [{ logger }, { mode: 'cluster', home: 'acme', link: { grant: {} } }] });
  const [hub, acme] = sim.nodes;
  const own = acme.agents.host(carrier).get('acme');
  const { id } = await own.setFloor.start(61);
  await sim.advance(5_000);
  const remote = hub.agents.get(carrier, 'acme');
  await expect(remote.floor()).rejects.toThrow("A site opens its agents in 'link.offer'");
  const tries = [
    remote.setFloor(1),
    hub.workflows.get(id).result(),
    hub.agents.watch('carrier/acme')[Symbol.asyncIterator]().next(),
  ];
  expect(await Promise.all(tries.map(outcomeOf))).toEqual(tries.map(() => 'NOT_PERMITTED'));
  expect(await senderAt(hub)('passOn')).toContain("'link.offer'");
  expect(await Array.fromAsync(hub.agents.all('carrier'))).toEqual([]);
  const ask = hub.workflows.define('ask', (flow) => flow.ask('freight', { participants: ['carrier/acme'] }));
  expect((await (await ask.start()).result()).answers).toMatchObject([{ state: 'gone' }]);
  expect(await own.floor()).toBe(61);
});

const methods = ['rebate', 'rebates', 'passOn'];
it.each([
  ['a device without an offer', {}],
  ['an offer that names them', { offer: { agents: [{ prefix: '', methods, can: ['call', 'operate'] }] } }],
] as const)('keeps serverOnly methods closed at %s', async (_, link) => {
  await using sim = await simulateMesh({ nodes: [{ logger }, { zone: 'acme', logger, link: { grant: {}, ...link } }] });
  const [hub, acme] = sim.nodes;
  const send = senderAt(hub);
  const beforeAnyHost = send('rebate');
  await sim.advance(90_000);
  const own = acme.agents.host(carrier).get('acme');
  expect(await beforeAnyHost).toContain('serverOnly');
  expect(await send('rebate')).toContain('serverOnly');
  const remote = hub.agents.get(carrier, 'acme');
  for (const call of [remote.rebates, remote.rebate, remote.rebate.start])
    expect(await outcomeOf(call())).toBe('NOT_PERMITTED');
  expect(await hub.agents.select('id=carrier/acme').call('rebate')).toMatchObject({ done: 0, failed: 1 });
  expect(await own.rebates()).toBe(0);
  expect(await send('passOn')).toBe(1);
});

it("tells a partner's hub only the errors that are meant for it", async () => {
  const fail = (_: unknown, isPublic: boolean): void => {
    throw isPublic ? new PublicError('No trucks.') : new Error('postgres://acme:sesame@db');
  };
  const depot = defineAgent({ name: 'depot', home: 'byKey', actions: { book: fail }, queries: { quote: fail } });
  const offer = { agents: [{ prefix: 'depot/', methods: ['book', 'quote'] }] };
  const partner = { mode: 'cluster', home: 'acme', logger, link: { grant: {}, offer } } as const;
  await using sim = await simulateMesh({ nodes: [{ logger }, partner] });
  const [hub, acme] = sim.nodes;
  acme.agents.host(depot);
  await sim.advance(5_000);
  const remote = hub.agents.get(depot, 'acme');
  const message = hub.workflows.define('tell', (flow, isPublic: boolean) => flow.call(depot, 'acme').book(isPublic));
  const ways = {
    query: (isPublic: boolean) => remote.quote(isPublic),
    action: (isPublic: boolean) => remote.book(isPublic),
    started: async (isPublic: boolean) => (await remote.book.start(isPublic)).result(),
    message: async (isPublic: boolean) => (await message.start(isPublic)).result(),
  };
  for (const [name, call] of Object.entries(ways)) {
    const told = (isPublic: boolean) => call(isPublic).catch((error) => inspect(error, { depth: 10 }));
    expect(await told(true), name).toContain('No trucks.');
    expect(await told(false), name).not.toContain('sesame');
  }
});
