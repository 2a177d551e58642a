/** What a grant without `can` and `methods` keeps from a user of things that others use too. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { type AccessGrant, createMesh, defineAgent, type Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { served } from '../client/served.ts';
import { transports } from './transports.ts';

async function setUp() {
  const mesh = await createMesh();
  onTestFinished(() => mesh.stop());
  const http = await transports.HTTP(mesh);
  const as = async (subject: string, grant: Omit<AccessGrant, 'subject'>) =>
    http.as(await mesh.access.grant({ subject, ...grant }));
  return { mesh, as };
}

const all = [{ prefix: '' }];

describe('the methods of an agent without a definition', () => {
  class Library {
    find() {
      return 'a book';
    }
    apiKey() {
      return 'SECRET';
    }
  }
  const methods = { find: {} };
  const sorts: Record<string, (mesh: Mesh) => Promise<string>> = {
    registered: async ({ registry }) => (await registry.register('library', new Library(), { methods })).id,
    supervised: async ({ agents }) => (await agents.define('library', () => new Library(), { methods }).start()).id,
    replicas: async ({ agents, registry }) => {
      agents.define('library', () => new Library(), { methods, count: 1 });
      await expect.poll(() => registry.query({ kind: 'library' })).toHaveLength(1);
      return 'library@*';
    },
  };

  it.each(Object.entries(sorts))(
    'are closed unless it describes them, or the grant names them: %s',
    async (_, make) => {
      const { mesh, as } = await setUp();
      const agent = await make(mesh);
      const ada = await as('ada', { agents: [agent] });
      for (const route of ['agents/call', 'agents/stream'])
        expect((await ada(route, { agent, method: 'apiKey' })).status).toBe(403);
      expect((await ada('agents/call', { agent, method: 'find' })).body).toEqual({ result: 'a book' });
      const named = await as('ops', { agents: [{ name: agent, methods: ['apiKey'] }] });
      expect((await named('agents/call', { agent, method: 'apiKey' })).body).toEqual({ result: 'SECRET' });
    },
  );

  it.each(['registered', 'supervised'])('are not reached by criteria either: %s', async (sort) => {
    const { mesh, as } = await setUp();
    await sorts[sort]?.(mesh);
    const ada = await as('ada', { agents: all });
    for (const route of ['agents/call', 'agents/stream', 'agents/call-all']) {
      expect((await ada(route, { where: {}, method: 'apiKey' })).body.code).toBe('NO_MATCH');
      expect(JSON.stringify(await ada(route, { where: {}, method: 'find' }))).toContain('a book');
    }
  });

  it('stay closed while the agent is down, since a call would wait for it', async () => {
    const { mesh, as } = await setUp();
    const kind = mesh.agents.define('library', () => new Library(), { methods });
    await kind.start({ id: 'main' });
    await kind[Symbol.asyncDispose]();
    expect(mesh.registry.lookup('main')).toBeUndefined();
    const ada = await as('ada', { agents: ['main'] });
    expect((await ada('agents/call', { agent: 'main', method: 'apiKey', timeoutMs: 50 })).status).toBe(403);
  });

  it('a function takes a call without a method, and no other', async () => {
    const { mesh, as } = await setUp();
    await mesh.registry.register('echo', (text: string) => text);
    const ada = await as('ada', { agents: ['echo'] });
    expect((await ada('agents/call', { agent: 'echo', message: 'hi' })).body).toEqual({ result: 'hi' });
    expect((await ada('agents/call', { agent: 'echo', method: 'admin' })).status).toBe(403);
  });
});

describe('the streams of a shared agent', () => {
  const desk = defineAgent({
    name: 'desk',
    actions: {
      ask: ({ flow, streams }, text: string) => flow.step('answer', () => streams.get('answer').pipeFrom([text])),
      note: ({ flow, streams }, text: string) => flow.step('note', () => streams.get('news').append(text)),
      post: ({ flow, streams }, text: string) => flow.step('post', () => streams.get('news').append(text)),
    },
    clients: ['ask', 'note', 'post'],
    sharedCalls: ['post'],
  });

  async function users() {
    const { mesh, url } = await served();
    const main = mesh.agents.host(desk).get('main');
    const as = async (subject: string, grant: Omit<AccessGrant, 'subject'> = { agents: ['desk/main'] }) => {
      const client = connect(url, { token: await mesh.access.grant({ subject, ...grant }) });
      onTestFinished(() => client.close());
      const read = (name: string, options: object = { from: 'oldest', live: false }) =>
        client.streams.get(`desk/main/${name}`).read(options);
      const items = async (name: string) =>
        (await Array.fromAsync(read(name))).flatMap((entry) => (entry.type === 'item' ? entry.value : []));
      return { client, desk: client.agents.get<typeof desk>('desk', 'main'), read, items };
    };
    return { mesh, main, as, ada: await as('ada'), bob: await as('bob') };
  }

  it("Bob cannot tell Ada's answer from none, nor read it once his own has taken its name", async () => {
    const { ada, bob } = await users();
    const seen = async () => [
      await bob.client.request('streams/list', { prefix: 'desk/main/' }),
      await bob.client.request('streams/info', { name: 'desk/main/answer' }).catch(({ message }) => message),
      await bob.items('answer').catch(({ message }) => message),
    ];
    const before = await seen();
    await ada.desk.ask('hers');
    expect([await ada.items('answer'), await seen()]).toEqual([['hers'], before]);
    await bob.desk.ask('his');
    expect(await bob.items('answer')).toEqual(['his']);
  });

  it("a topic shows one's own items, shared ones and the server's, also to a reader that waits", async () => {
    const { main, as, ada, bob } = await users();
    await main.note('server');
    const live = bob.read('news', {})[Symbol.asyncIterator]();
    await live.next();
    await ada.desk.note('hers');
    await ada.desk.post('shared');
    await bob.desk.note('his');
    expect((await live.next()).value).toMatchObject({ value: 'shared' });
    await live.return?.();
    expect(await bob.items('news')).toEqual(['server', 'shared', 'his']);
    for (const grant of [
      { streams: ['desk/main/news'] },
      { agents: [{ name: 'desk/main', can: ['manage' as const] }] },
    ])
      expect(await (await as('eve', grant)).items('news')).toEqual(['server', 'hers', 'shared', 'his']);
  });

  it('also holds for a method that is not durable', async () => {
    const { mesh, as } = await users();
    const kind = mesh.agents.define(
      'plain',
      ({ streams }) => ({ ask: (text: string) => streams.get('answer').pipeFrom([text]) }),
      { methods: { ask: {} } },
    );
    await kind.start({ id: 'plain/main' });
    const [ada, bob] = [await as('ada', { agents: ['plain/main'] }), await as('bob', { agents: ['plain/main'] })];
    await ada.client.request('agents/call', { agent: 'plain/main', method: 'ask', message: 'hers' });
    const listed = [ada, bob].map(({ client }) => client.request('streams/list', { prefix: 'plain/main/' }));
    expect(await Promise.all(listed)).toMatchObject([[{ items: 1 }], []]);
  });
});

describe('the answers of others need `audit`', () => {
  const people = [{ subject: 'ada' }, { subject: 'bob' }];
  const auditing = [{ prefix: '', can: ['read', 'audit'] }] as const;

  it('in a vote', async () => {
    const { mesh, as } = await setUp();
    const [ada, bob] = [await as('ada', { votes: all }), await as('bob', { votes: all })];
    const decided = mesh.coordination.propose({ id: 'v', participants: people, proposal: 1, rule: 'unanimous' });
    await expect.poll(async () => (await bob('votes/list', {})).body).toHaveLength(1);
    await bob('votes/cast', { id: 'v', accept: true, value: 'SECRET', reason: 'SECRET' });
    expect((await ada('votes/list', {})).body).toMatchObject([{ votes: [] }]);
    await ada('votes/cast', { id: 'v', accept: true });
    await decided;
    const { body } = await ada('votes/result', { id: 'v' });
    expect(body).toMatchObject({ accepted: false, votes: [{ agent: 'subject:ada' }] });
    expect(JSON.stringify(body)).not.toMatch(/SECRET|bob/);
    expect((await ada('votes/result', { id: 'v', certificate: true })).status).toBe(403);
    expect((await (await as('ada', { votes: auditing }))('votes/result', { id: 'v' })).body.votes).toHaveLength(2);
  });

  it('in a sealed auction', async () => {
    const { mesh, as } = await setUp();
    const [ada, bob] = [await as('ada', { auctions: all }), await as('bob', { auctions: all })];
    const terms = { id: 'a', bidders: people, resource: 1, mechanism: 'sealedBidSecondPrice', bidMs: 600_000 } as const;
    await mesh.coordination.auction(terms);
    await bob('auction/bid', { id: 'a', amount: 987_654_321_987_654 });
    await ada('auction/bid', { id: 'a', amount: 5 });
    const { body } = await ada('auction/result', { id: 'a' });
    expect(body).toMatchObject({ winner: { agent: 'subject:bob' }, price: 5, bids: [{ amount: 5 }] });
    for (const route of ['auction/show', 'auction/watch'])
      expect(JSON.stringify(await ada(route, { id: 'a' }))).not.toContain('98765432198765');
    expect((await ada('auction/result', { id: 'a', certificate: true })).status).toBe(403);
    expect((await (await as('ada', { auctions: auditing }))('auction/show', { id: 'a' })).body.bids).toHaveLength(2);
  });

  it('in a round', async () => {
    const { mesh, as } = await setUp();
    const [ada, bob] = [await as('ada', { rounds: all }), await as('bob', { rounds: all })];
    const run = await mesh.workflows
      .define('poll', (flow) => flow.ask('poll', { participants: people }).then(() => 1))
      .start();
    await expect.poll(async () => (await ada('rounds/list', {})).body).toHaveLength(1);
    const [{ id }] = (await ada('rounds/list', {})).body;
    await bob('rounds/answer', { id, value: 'SECRET' });
    await ada('rounds/answer', { id, value: 'hers' });
    await run.result();
    expect((await ada('rounds/show', { id })).body.answers).toMatchObject([{ value: 'hers' }]);
    expect((await ada('rounds/export', { id })).status).toBe(403);
    expect((await (await as('ada', { rounds: auditing }))('rounds/show', { id })).body.answers).toHaveLength(2);
  });
});

it.each(['notes/al', 'notes/ü', 'shop-7'])(
  'the prefix %s is refused, because it would cover other names',
  async (prefix) => {
    const { mesh } = await setUp();
    await expect(mesh.access.grant({ subject: 'al', documents: [{ prefix }] })).rejects.toThrow('end with a separator');
    await mesh.access.grant({ subject: 'al', documents: [{ prefix: `${prefix}/` }, { prefix: '' }] });
  },
);

it('a token without limits has finite ones, which replace none that another token has set', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes as [Mesh];
  const state = async (subject: string, limits = {}) => {
    const client = await mesh.access.verify(await mesh.access.grant({ subject, limits }));
    await mesh.access.gate.stateLimits(client, { verb: 'add', resource: 'tasks', name: 'jobs' });
    await sim.advance(1_000);
    return client.limits;
  };
  await state('ada', { openWork: 1 });
  expect(await state('ada')).toMatchObject({ storedBytes: 2 ** 30, openWork: 100_000 });
  const add = () => mesh.coordination.tasks('jobs').add({ input: 1, subject: 'ada' });
  await add();
  await expect(add()).rejects.toMatchObject({ data: { limit: 'openWork', most: 1 } });
});
