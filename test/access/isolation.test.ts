/**
 * Every route, with every way to name the things of other users. Ada sends the same requests to two meshes: one with the
 * others, and one in which she is alone. She must get the same answers, and the others' things must stay as they were.
 */
import { afterAll, describe, expect, it } from 'vitest';
import { operation } from '../../src/control/operation.ts';
import { servedRoutes } from '../../src/integrations/http/routes.ts';
import { badTokens, others } from './scene.ts';
import { type Answer, type Transport, transports } from './transports.ts';
import { giveThings, grantOf, inputsFor, meshOfUsers, stateOf, type Things } from './users.ts';

const granted = servedRoutes(false);
/** They name nothing, so they need a grant for all names, or for a prefix. */
const ofAllNames = [
  'agents/call-all',
  'agents/search',
  'agents/select',
  'agents/count',
  'workflows/select',
  'workflows/count',
  'agents/call-each',
  ...['cancel', 'rerun', 'pause', 'resume', 'delete', 'approve'].map((verb) => `workflows/${verb}-each`),
  'tasks/questions',
  'lock/list',
  'export',
  // It needs `serve`, which no user has (test/features/transfer/export.slow.test.ts).
  'agents/export',
];

async function worldOf(transport: Transport, users: string[]) {
  const mesh = await meshOfUsers();
  const served = await transport(mesh);
  afterAll(async () => {
    await served.stop();
    await mesh.stop();
  });
  const as = async (user: string) => served.as(await mesh.access.grant(grantOf(user)));
  const things: Things[] = [];
  for (const user of users) {
    const ask = await as(user);
    const succeed = async (route: string, input: object) => {
      const { status, body } = await ask(route, input);
      expect(status, `${user} ${route} ${JSON.stringify(body)}`).toBe(200);
      return body;
    };
    things.push(await giveThings(mesh, user, user === 'ada' ? 'hers' : 'SECRET', succeed));
  }
  return { mesh, served, as, ada: await as('ada'), own: things.pop() as Things, things };
}

/** Leaves out what differs between any two meshes: times, counters, random ids, tickets, and how far a new run has come. */
function essence({ status, body }: Answer): string {
  const varying = [
    'node',
    'addedBy',
    'proposer',
    'lease',
    'offset',
    'firstOffset',
    'lastOffset',
    'definedBy',
    'waitsFor',
    'strong',
  ];
  const text = JSON.stringify(body ?? null, (field, value) =>
    varying.includes(field) || typeof value === 'number' ? 0 : value,
  );
  return `${status} ${text.replace(/[\da-f-]{32,}|(?<=\/round-)\d+|[\w-]+\.[\w-]{8}\.[\w-]{22}/g, '')}`;
}

/** These would wait for Ada's own task, run or vote, or for those who are invited with her. */
const brief = (route: string, input: object) => (/\/(result|arrive)$/.test(route) ? { ...input, timeoutMs: 5 } : input);

describe.each(Object.entries(transports))('over %s', async (_, transport) => {
  const [full, alone] = [await worldOf(transport, [...others, 'ada']), await worldOf(transport, ['ada'])];
  const stateOfOthers = () => Promise.all(full.things.map((things) => stateOf(full.mesh, things)));
  const before = await stateOfOthers();

  it.each(granted)('%s shows and changes nothing of others', async (route, declared) => {
    const inputs = new Set(
      full.things.flatMap((things) => inputsFor(route, declared, things)).map((one) => JSON.stringify(one)),
    );
    for (const text of inputs) {
      const input = brief(route, JSON.parse(text));
      const [seen, expected] = await Promise.all([full.ada(route, input), alone.ada(route, input)]);
      expect(JSON.stringify(seen), text).not.toContain('SECRET');
      if (route.endsWith('/result') && [seen, expected].some(({ status }) => status > 500)) continue;
      expect(essence(seen), text).toBe(essence(expected));
    }
    expect(await stateOfOthers()).toEqual(before);
  });

  it('Bob lists his runs of a shared workflow, however many newer ones others have', async () => {
    const { body } = await (await full.as('bob'))('workflows/list', { workflow: 'shared', limit: 1 });
    expect(body).toMatchObject([{ id: full.things[0]?.runs[1] }]);
  });

  it('an approval records the subject, whatever the client says', async () => {
    for (const id of full.own.runs) {
      await full.ada('workflows/approve', { id, name: 'go', by: 'bob' });
      expect((await full.ada('workflows/result', { id })).body).toEqual({ result: 'ada' });
    }
  });

  it('Ada takes part as herself, and never as Bob or as an agent', async () => {
    const { coordination } = full.mesh;
    const [id, invited] = ['all', [{ subject: 'ada' }, { subject: 'bob' }, 'chat/ada']];
    const decided = coordination.propose({ id, participants: invited, proposal: 1, rule: 'unanimous' });
    await coordination.auction({ id, bidders: invited, resource: 1, mechanism: 'english', bidMs: 600_000 });
    const barrier = await coordination.barrier({ id, participants: invited });
    const acts = { 'votes/cast': { accept: false }, 'auction/bid': { amount: 1 }, 'barriers/arrive': {} };
    for (const [route, input] of Object.entries(acts)) {
      for (const as of ['subject:bob', 'chat/ada', 'ada'])
        expect([route, as, (await full.ada(route, { id, as, ...input })).status]).toEqual([route, as, 403]);
    }
    expect((await barrier.status()).arrived).toEqual([]);
    await full.ada('votes/cast', { id, accept: false });
    await full.ada('auction/bid', { id, amount: 1 });
    expect((await decided).votes).toMatchObject([{ agent: 'subject:ada' }]);
    expect((await coordination.inspectAuction(id)).bids).toMatchObject([{ agent: 'subject:ada' }]);
  });

  it.each(granted)("%s is allowed on Ada's own things, and with no other grant", async (route, declared) => {
    const nobody = full.served.as(await full.mesh.access.grant({ subject: route, limits: { requestsPerSecond: 1e6 } }));
    // So that its watch has a first item.
    await full.mesh.coordination.map(full.own.name).set('k', 'hers');
    const statuses: number[] = [];
    for (const input of inputsFor(route, declared, full.own)) {
      expect([400, 403]).toContain((await nobody(route, input)).status);
      const answer = await full.ada(route, brief(route, input));
      expect(JSON.stringify(answer)).not.toMatch(/SECRET|bob|ada2/);
      statuses.push(answer.status);
    }
    expect(
      statuses.some((status) => ![400, 401, 403, 500].includes(status)),
      `${statuses}`,
    ).toBe(!ofAllNames.includes(route));
  });

  it('an error suggests no name of others', async () => {
    const names = ['own/bop', 'chat/bop', 'chet/bob'];
    const ask = full.served.as(
      await full.mesh.access.grant({ subject: 'eve', agents: names, variables: names, workflows: names }),
    );
    const started = await ask('workflows/start', { workflow: 'own/bop' });
    const answers = [
      started,
      await ask('workflows/result', { id: started.body.id, timeoutMs: 50 }),
      await ask('variables/get', { name: 'own/bop' }),
      await ask('agents/call', { agent: 'chet/bob' }),
    ];
    expect(JSON.stringify(answers)).not.toMatch(/own\/bob|chat|shared/);
  });

  it('each subject has its own idempotency keys', async () => {
    const add = async (user: string) =>
      (await (await full.as(user))('counter', { name: `own/${user}`, add: 1 }, 'key')).body;
    expect([await add('eve'), await add('bob'), await add('eve')]).toEqual([1, 8, 1]);
  });

  it.each(['*', 'b?b', '.', 'bob/', './bob', 'ada/../bob'])(
    'the user %s cannot claim the files of others',
    async (user) => {
      const ask = await full.as(user);
      expect((await ask('claims/acquire', { paths: [`own/${user}`], purpose: 'p', wait: false })).status).toBe(403);
    },
  );

  it('no grant allows administration', async () => {
    const routes = servedRoutes(true).filter(([, { access }]) => access === 'administration');
    for (const [route] of routes) expect([route, (await full.ada(route, {})).status]).toEqual([route, 403]);
  });

  it('no route takes a bad token', async () => {
    for (const [what, token] of Object.entries(await badTokens(full.mesh, grantOf('ada')))) {
      const ask = full.served.as(token);
      for (const [route] of granted) expect([what, route, (await ask(route, {})).status]).toEqual([what, route, 401]);
    }
  });
});

// @ts-expect-error An operation must declare its access.
operation({ name: 'open', summary: '', input: {}, run: async () => 1 });
