/** Locks, barriers, votes and auctions between agents of different homes. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type Script = (flow: MeshFlow) => unknown;
const day = 86_400_000;

/** An office, whose kind `clerk` has no home, and a shop with the kind `till`. Each bids the number in its key. */
async function chain(scripts: Record<string, Script>) {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: quiet, error: log };
  const sim = await simulateMesh({ nodes: [{ logger }, { logger, mode: 'hybrid', zone: 'shop' }], validators: 1 });
  const kind = (name: string, home?: 'byKey') =>
    defineAgent({
      name,
      ...(home && { home }),
      idleMs: 2_000,
      actions: { act: ({ flow }, script: string) => (scripts[script] as Script)(flow) },
      vote: async ({ flow, key }) => !key.endsWith('slow') || (await flow.approve('vote', 'Well?')).approved,
      bid: ({ key }) => Number(key.split('/').at(-1)),
    });
  const [clerks, tills] = [kind('clerk'), kind('till', 'byKey')];
  const office = sim.nodes[0];
  office.agents.host(clerks);
  sim.nodes[1].agents.host(tills);
  await sim.advance(5_000);
  return {
    sim,
    office,
    clerk: (key: string) => office.agents.get(clerks, key),
    till: (key: string) => sim.nodes[1].agents.get(tills, `shop/${key}`),
    isFree: (name: string) =>
      office.coordination.lock(name, { wait: false }).then(
        (lock) => lock.release().then(() => true),
        () => false,
      ),
    async restartShop(): Promise<Mesh> {
      sim.crash(sim.nodes[1]);
      const shop = await sim.restart(sim.nodes[1]);
      shop.agents.host(tills);
      return shop;
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(logged).toEqual([]);
    },
  };
}

describe('a lock of the mesh that a run in a home takes', () => {
  const hold: Script = async (flow) => {
    await using lock = await flow.lock('gpu');
    await flow.event('done');
    return lock.token;
  };

  const cancelHolder = async ({ coordination, workflows }: Mesh) =>
    workflows.get(`${(await coordination.inspect('gpu'))?.holders[0]?.run}`).cancel();

  it('excludes the office through sleep, crashes and a cut, until the run releases it', async () => {
    await using all = await chain({ hold });
    const { sim, office } = all;
    const { id } = await all.till('1').act.start('hold');
    await sim.advance(10_000);
    expect(await all.isFree('gpu')).toBe(false);
    const waiting = office.coordination.lock('gpu', { timeoutMs: day });
    let isGranted = false;
    void waiting.then(() => (isGranted = true));
    for (let crash = 0; crash < 5; crash++) {
      await all.restartShop();
      await sim.advance(5_000);
    }
    sim.partition([sim.nodes[1]]);
    await sim.advance(60_000);
    const run = sim.nodes[1].workflows.get<number>(id);
    await run.signal('done');
    const token = await run.result();
    expect(isGranted).toBe(false);
    sim.heal();
    expect((await waiting).token).toBeGreaterThan(token);
  });

  it('is refused to a run that does not wait, and leaves no stand-in behind', async () => {
    await using all = await chain({ hold, once: (flow) => flow.lock('gpu', { wait: false }) });
    const run = await all.till('1').act.start('hold');
    await all.sim.advance(1_000);
    await expect(all.till('2').act('once')).rejects.toMatchObject({ cause: { code: 'TIMED_OUT' } });
    await run.cancel();
    await all.sim.advance(1_000);
    expect(await all.office.workflows.list({ open: true })).toEqual([]);
  });

  it.each(['forgets its home', 'cancels its stand-in'])(
    'is freed when the shop is lost and the office %s',
    async (how) => {
      await using all = await chain({ hold });
      const { sim, office } = all;
      await all.till('1').act.start('hold');
      await sim.advance(1_000);
      sim.crash(sim.nodes[1]);
      await sim.advance(60_000);
      expect(await all.isFree('gpu')).toBe(false);
      const open = () => office.workflows.list({ open: true, onAbsent: () => undefined });
      const [standIn] = await open();
      await (how === 'forgets its home'
        ? office.homes.forget('shop')
        : office.workflows.get(`${standIn?.id}`).cancel());
      await sim.advance(15_000);
      expect([await all.isFree('gpu'), await open()]).toEqual([true, []]);
    },
  );

  it('is taken again, with the later ones and in their order, if its stand-in was cancelled', async () => {
    const both: Script = async (flow) => {
      await flow.lock('gpu', { wait: false });
      await flow.lock('disk');
      await flow.event('done');
    };
    await using all = await chain({ both });
    const { sim, office } = all;
    const run = await all.till('1').act.start('both');
    await sim.advance(1_000);
    await cancelHolder(office);
    const others = [
      await office.coordination.lock('gpu'),
      await office.coordination.lock('disk', { timeoutMs: 30_000 }),
    ];
    await run.signal('done');
    for (const other of others) {
      await sim.advance(30_000);
      expect((await run.status()).delay?.message).toContain(`when it has the lock '${other.name}' again`);
      await other.release();
    }
    await run.result();
  });

  it('fails its run if it cannot be taken again', async () => {
    await using all = await chain({ hold });
    const run = await all.till('1').act.start('hold');
    await all.sim.advance(1_000);
    await cancelHolder(all.office);
    await all.sim.advance(100);
    await all.office.coordination.semaphore('gpu', { permits: 2 });
    await expect(run.result({ timeoutMs: 60_000 })).rejects.toMatchObject({ cause: { code: 'GRANT_LOST' } });
  });

  it('is waited for across a cut, and the status says so', async () => {
    await using all = await chain({ take: async (flow) => (await flow.lock('gpu')).name });
    all.sim.partition([all.sim.nodes[1]]);
    await all.sim.advance(30_000);
    const run = await all.till('1').act.start('take');
    await all.sim.advance(60_000);
    expect((await run.status()).delay).toMatchObject({
      message: expect.stringMatching(/ask the mesh for gpu.*scope: 'home'/),
    });
    all.sim.heal();
    expect(await run.result()).toBe('gpu');
  });
});

describe('a site that is cut off', () => {
  it('votes, sells, meets and locks among its own agents', async () => {
    const [scope, team] = ['zone', ['till/shop/1', 'till/shop/2']] as const;
    const chair: Script = async (flow) => {
      await using _lock = await flow.lock('drawer', { scope });
      await flow.event('go');
      const { accepted } = await flow.propose('close', { scope, participants: team, proposal: 1, rule: 'unanimous' });
      const sale = await flow.auction('stock', {
        scope,
        bidders: team,
        resource: 1,
        mechanism: 'sealedBidFirstPrice',
        bidMs: day,
      });
      return [accepted, sale.price, (await flow.arrive('end', { scope, participants: 1 })).arrived];
    };
    await using all = await chain({ chair });
    const shop = all.sim.nodes[1];
    all.sim.partition([shop]);
    const run = await all.till('1').act.start('chair');
    await all.sim.advance(5_000);
    await expect(shop.coordination.lock('drawer', { scope, wait: false })).rejects.toMatchObject({ code: 'TIMED_OUT' });
    await run.signal('go');
    expect(await run.result({ timeoutMs: 5_000 })).toEqual([true, 2, 1]);
    await expect(all.clerk('1').act('chair')).rejects.toThrow("only in the calls of a kind with home: 'byKey'");
  });
});

describe.each(['clerk', 'till'] as const)('what a %s opens in the whole mesh', (opener) => {
  const team = ['clerk/600', 'till/shop/900', 'till/shop/700'];

  it.each([
    ['sealedBidSecondPrice', {}, 700, 700],
    ['english', { startPrice: 500 }, 700, 736],
    ['dutch', { startPrice: 1_000, stepBy: 100, stepMs: 1_000 }, 900, 900],
  ] as const)('has the votes and %s bids of all homes', async (mechanism, terms, least, most) => {
    const chair: Script = async (flow) => {
      const { votes } = await flow.propose('plan', { participants: team, proposal: 1, rule: 'unanimous' });
      const timing = mechanism === 'dutch' ? {} : { bidMs: day };
      const { winner, price } = await flow.auction('gpu', {
        bidders: team,
        resource: 1,
        mechanism,
        ...timing,
        ...terms,
      } as never);
      return { voted: votes.length, winner: winner?.agent, price };
    };
    await using all = await chain({ chair });
    const outcome = (await all[opener]('1').act('chair')) as { price: number };
    expect(outcome).toMatchObject({ voted: 3, winner: 'till/shop/900' });
    expect([outcome.price >= least, outcome.price <= most]).toEqual([true, true]);
  });
});

it.each(['clerk', 'till'] as const)('a %s cannot take the lock of another zone', async (kind) => {
  await using all = await chain({ take: (flow) => flow.lock('zone/depot/gate') });
  await expect(all[kind]('1').act('take')).rejects.toThrow(kind === 'till' ? 'another zone' : 'has no home');
});

it("a site's own vote and auction take in an agent of the office", async () => {
  const [scope, team] = ['zone', ['clerk/600', 'till/shop/500']] as const;
  const chair: Script = async (flow) => {
    const { votes } = await flow.propose('plan', { scope, participants: team, proposal: 1, rule: 'unanimous' });
    const sale = await flow.auction('gpu', {
      scope,
      bidders: team,
      resource: 1,
      mechanism: 'sealedBidSecondPrice',
      bidMs: day,
    });
    return [votes.length, sale.winner?.agent, sale.price];
  };
  await using all = await chain({ chair });
  expect(await all.till('1').act('chair')).toEqual([2, 'clerk/600', 500]);
});

it('a voter whose home is cut off stops waiting for its person at the deadline', async () => {
  await using all = await chain({});
  const asking = all.office.coordination.propose({ participants: ['till/shop/slow'], proposal: 1, deadlineMs: 20_000 });
  await all.sim.advance(2_000);
  all.sim.partition([all.sim.nodes[1]]);
  expect((await asking).outcome).toBe('expired');

  await all.sim.advance(5_000);
  expect(await all.sim.nodes[1].workflows.list({ agent: 'till/shop/slow' })).toMatchObject([{ state: 'done' }]);
});

it('a voter hears of the decision after a cut, and an agent that is not named is not asked', async () => {
  await using all = await chain({});
  const { sim, office } = all;
  const participants = ['till/shop/slow', { subject: 'ada' }];
  const asking = office.coordination.propose({
    id: 'p',
    participants,
    proposal: 1,
    rule: 'unanimous',
    deadlineMs: day,
  });
  await sim.advance(5_000);
  await expect(office.call('till/shop/1', 'p', { method: '$vote.start' })).rejects.toThrow('does not name it');
  sim.partition([sim.nodes[1]]);
  await office.coordination.vote('p', { as: 'subject:ada', accept: false });
  await asking;
  await sim.advance(60_000);
  sim.heal();
  await sim.advance(30_000);
  expect(await office.workflows.list({ agent: 'till/shop/slow' })).toMatchObject([{ state: 'cancelled' }]);
});

it("an agent of the office is dismissed from a site's own vote", async () => {
  const participants = ['clerk/slow'];
  await using all = await chain({
    chair: (flow) => flow.propose('plan', { scope: 'zone', participants, proposal: 1 }),
  });
  const run = await all.till('1').act.start('chair');
  await all.sim.advance(5_000);
  await run.cancel();
  await all.sim.advance(5_000);
  expect(await all.office.workflows.list({ agent: 'clerk/slow' })).toMatchObject([{ state: 'cancelled' }]);
});

it('a child of the root cannot have an id of a home', async () => {
  await using all = await chain({ wrap: (flow) => flow.child('wrap', 1, { id: 'till/shop/parcel' }) });
  await expect(all.clerk('1').act('wrap')).rejects.toThrow('names another home');
});

it('an agent that a spread kind has left in the root keeps its children with any id', async () => {
  await using all = await chain({});
  const actions = { wrap: ({ flow }: { flow: MeshFlow }, id: string) => flow.child('wrap', 1, { id }) };
  all.office.workflows.define('wrap', () => 'wrapped');
  await all.office.agents
    .host(defineAgent({ name: 'old', actions }))
    .get('ada')
    .wrap('first');
  const spread = all.office.agents.host(defineAgent({ name: 'old', home: 'spread', actions }), { replace: true });
  expect(await spread.get('ada').wrap('second')).toBe('wrapped');
});

it('a search goes on without a shop that is cut off, if a part is enough', async () => {
  const find: Script = async (flow) => (await flow.find({}, { partial: true })).map(({ id }) => id);
  await using all = await chain({ find });
  await all.till('1').act('find');
  expect(await all.clerk('1').act('find')).toEqual(['clerk/1', 'till/shop/1']);
  all.sim.partition([all.sim.nodes[1]]);
  await all.sim.advance(30_000);
  expect(await all.clerk('1').act('find')).toEqual(['clerk/1']);
});

it('agents of a home arrive at barriers that their host has opened, whichever node stands in for them', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, { home: 'us' }] });
  const [, host] = sim.nodes;
  const till = defineAgent({
    name: 'till',
    home: 'byKey',
    actions: {
      async meet({ flow, id }, barrier: string) {
        const participants = [id];
        await flow.step('open', async () => void (await host.coordination.barrier({ id: barrier, participants })));
        return (await flow.arrive(barrier, { participants })).arrived;
      },
    },
  });
  for (const node of sim.nodes) node.agents.host(till);
  await sim.advance(10_000);
  const keys = [...'abcdef'];
  const arrived = await Promise.all(keys.map((key) => host.agents.get(till, `eu/${key}`).meet(key)));
  expect(arrived).toEqual(keys.map(() => 1));
});
