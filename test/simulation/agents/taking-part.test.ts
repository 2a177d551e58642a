/** Durable agents and runs in votes, auctions, barriers and locks. `test/contract/agent` has the usual cases. */
import { describe, expect, it } from 'vitest';
import { verifyAuction, verifyDecision } from '../../../src/certificates.ts';
import { defineAgent, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { checkDeploy, simulateMesh } from '../../../src/testing.ts';

const day = 86_400_000;
type Script = (flow: MeshFlow, key: string) => unknown;
interface Habits {
  vote?(flow: MeshFlow, key: string, proposal: unknown, state: { credits: number }): unknown;
  bid?(flow: MeshFlow, key: string, state: { credits: number }): unknown;
}

/** Node 0 is the validator and the caller. The others host the kind. */
async function office(scripts: Record<string, Script>, habits: Habits = {}, hosts = 1) {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const node = { logger: { debug: quiet, info: quiet, warn: log, error: log } };
  const sim = await simulateMesh({ nodes: Array.from({ length: 1 + hosts }, () => node), validators: 1 });
  const member = defineAgent({
    name: 'member',
    idleMs: 2_000,
    state: { credits: 100 },
    actions: {
      act: ({ flow, key }, script: string) => (scripts[script] as Script)(flow, key),
      fund: ({ state }, credits: number) => void Object.assign(state, { credits }),
    },
    vote: ({ flow, key, state }, proposal) => (habits.vote?.(flow, key, proposal, state) ?? true) as boolean,
    bid: ({ flow, key, state }) => (habits.bid ? habits.bid(flow, key, state) : state.credits) as number,
  });
  const code = (mesh: Mesh) => {
    mesh.agents.host(member);
    for (const [name, script] of Object.entries(scripts)) mesh.workflows.define(name, (flow) => script(flow, ''));
  };
  sim.nodes.slice(1).forEach(code);
  await sim.advance(1_000);
  const mesh = sim.nodes[0] as Mesh;
  const get = (key: string) => mesh.agents.get(member, key);
  const isAwake = (key: string) => mesh.registry.lookup(`member/${key}`) !== undefined;
  const runsOf = (key: string) => mesh.workflows.list({ agent: `member/${key}` });
  const trust = () => ({ mesh: mesh.status().mesh, validators: [mesh.id], f: 0 });
  return { sim, mesh, member, get, code, isAwake, runsOf, logged, trust, [Symbol.asyncDispose]: () => sim.stop() };
}
const ids = (...keys: string[]) => keys.map((key) => `member/${key}`);

describe('a vote', () => {
  it('wakes its participants, lets the proposer take part, and leaves its certificate in the journal', async () => {
    const plan: Script = async (flow) => {
      const { id, certificate } = await flow.propose('plan', { participants: ids('a', 'b'), proposal: 7 });
      await flow.sleep(11 * 60_000);
      return { id, certificate: await certificate() };
    };
    await using team = await office({ plan });
    const { id, certificate } = (await (await team.get('a').act.start('plan')).result()) as never;
    await expect(team.mesh.coordination.decision(id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const { accepted, votes } = verifyDecision(certificate, team.trust());
    const host = team.sim.nodes[1]?.id;
    expect([accepted, votes.map(({ agent, node }) => [agent, node])]).toEqual([
      true,
      ids('a', 'b').map((one) => [one, host]),
    ]);
  });

  it('may wait for a person while everybody sleeps, and the voter sees the state of its invitation', async () => {
    const plan: Script = async (flow) => (await flow.propose('plan', { participants: ids('b'), proposal: 7 })).votes;
    const vote: Habits['vote'] = async (flow, _key, proposal, state) => {
      await flow.approve('vote', proposal);
      return { accept: true, reason: `${state.credits} credits` };
    };
    await using team = await office({ plan }, { vote });
    const run = await team.get('a').act.start('plan');
    await team.sim.advance(10_000);
    expect([team.isAwake('a'), team.isAwake('b')]).toEqual([false, false]);
    expect((await run.status()).delay).toMatchObject({ kind: 'vote', message: "It waits for the vote 'plan'." });
    expect(await checkDeploy(team.mesh, team.code)).toMatchObject({ runs: 2, broken: 0 });
    await team.get('b').fund(5); // The open vote holds no action up.
    const [voting] = await team.mesh.workflows.list({ agent: 'member/b', open: true });
    await team.mesh.workflows.get(`${voting?.id}`).approve('vote', { approved: true });
    expect(await run.result()).toMatchObject([{ accept: true, reason: '100 credits' }]);
  });

  it('is kept for a proposer that has no host for longer than decisions are kept', async () => {
    const plan: Script = async (flow) =>
      (await flow.propose('plan', { id: 'plan', participants: [{ subject: 'ada' }], proposal: 7 })).outcome;
    await using team = await office({ plan });
    const run = await team.get('a').act.start('plan');
    await team.sim.advance(1_000);
    await team.sim.nodes[1]?.stop();
    await team.mesh.coordination.vote('plan', { as: 'subject:ada', accept: true });
    await team.sim.advance(25 * 60_000);
    team.code(await team.sim.restart(team.sim.nodes[1] as Mesh));
    expect(await run.result()).toBe('accepted');
  });

  it.each([
    ['throws', () => Promise.reject(new Error('no model')), /no model/],
    ['returns nonsense', () => 'yes', /A vote is true, false/],
    ['changes its state', (...[, , , state]: [0, 0, 0, { credits: number }]) => ++state.credits, /only reads/],
    ['votes for too large a value', () => ({ accept: true, value: 'x'.repeat(40_000) }), /Its vote failed/],
  ])('is rejected at once by a voter that %s', async (_, vote, reason) => {
    await using team = await office({}, { vote: vote as never });
    const { outcome, votes } = await team.mesh.coordination.propose({ participants: ids('b'), proposal: 1 });
    expect([outcome, votes[0]?.reason]).toEqual(['rejected', expect.stringMatching(reason)]);
  });

  it('takes no vote from a node that does not hold the agent, and asks the agent once', async () => {
    let asked = 0;
    const vote: Habits['vote'] = async (flow) => {
      await flow.step('count', () => ++asked);
      return flow.event('never');
    };
    await using team = await office({}, { vote });
    const { mesh } = team;
    const deciding = mesh.coordination.propose({ id: 'p', participants: ids('b'), proposal: 1, deadlineMs: 20_000 });
    await team.sim.advance(5_000);
    const refusal = { code: 'NOT_PERMITTED', data: { reason: 'lives-elsewhere' } };
    await expect(mesh.coordination.vote('p', { as: 'member/b', accept: true })).rejects.toMatchObject(refusal);
    await mesh.call('member/b', 'p', { method: '$vote.start' });
    for (const [agent, id] of [
      ['member/c', 'p'],
      ['member/b', 'other'],
    ] as const)
      await expect(mesh.call(agent, id, { method: '$vote.start' })).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
    expect([(await deciding).outcome, asked]).toEqual(['expired', 1]);
  });

  it('is answered by one agent for many proposals at once', async () => {
    await using team = await office({}, { vote: (flow) => flow.sleep(3_000).then(() => true) });
    const propose = (proposal: number) =>
      team.mesh.coordination.propose({ participants: ids('b'), proposal, deadlineMs: 60_000 });
    const decisions = await Promise.all(Array.from({ length: 70 }, (_, at) => propose(at)));
    expect(decisions.filter(({ accepted }) => accepted)).toHaveLength(70);
  });
});

describe('an auction', () => {
  const worth: Record<string, number | undefined> = { a: 900, b: 600, c: 300, d: undefined };
  const terms = { resource: 'gpu', bidders: ids('a', 'b', 'c', 'd'), reserve: 100 };

  it.each([
    [{ mechanism: 'sealedBidSecondPrice', bidMs: day }, 600, 600],
    [{ mechanism: 'sealedBidFirstPrice', bidMs: day }, 900, 900],
    [{ mechanism: 'english', bidMs: day }, 572, 632],
    [{ mechanism: 'dutch', startPrice: 1_000, stepBy: 30, stepMs: 5_000 }, 880, 880],
  ] as const)('%o ends when all have had their word', async (mechanism, least, most) => {
    const sell: Script = async (flow) => {
      const sale = await flow.auction('gpu', { ...terms, ...mechanism });
      return { ...sale, certificate: await sale.certificate() };
    };
    await using team = await office({ sell }, { bid: (_, key) => worth[key] });
    const began = team.sim.now;
    const { winner, price, certificate } = (await team.get('a').act('sell')) as never as Record<string, never>;
    expect(team.mesh.agents.get(team.member, winner as never as { agent: string }).id).toBe('member/a');
    expect(() => team.mesh.agents.get(team.member, { id: 'other/a' })).toThrow(/no agent of the kind/);
    expect(price).toSatisfy((paid: number) => paid >= least && paid <= most);
    expect(verifyAuction(certificate as never, team.trust()).price).toBe(price);
    expect(team.sim.now - began).toBeLessThan(40_000);
    await team.sim.advance(15_000);
    expect(await team.mesh.workflows.list({ open: true })).toEqual([]);
    expect(team.logged).toEqual([]);
  });

  it('shows no sealed bid early, and sells nothing if its run is cancelled', async () => {
    const sell: Script = (flow) =>
      flow.auction('gpu', { ...terms, id: 'gpu', mechanism: 'sealedBidFirstPrice', bidMs: day });
    await using team = await office({ sell }, { bid: (flow, key) => worth[key] ?? flow.event('never') });
    const run = await team.mesh.workflows.start('sell');
    await team.sim.advance(10_000);
    const { bids } = await team.mesh.coordination.inspectAuction('gpu');
    expect(bids.map(({ amount }) => amount)).toEqual([undefined, undefined, undefined]);
    await run.cancel();
    await team.sim.advance(15_000);
    expect((await team.mesh.coordination.inspectAuction('gpu')).result).toMatchObject({ sold: false, bids: [] });
    expect(await team.runsOf('d')).toMatchObject([{ state: 'cancelled' }]);
  });

  it('takes the sealed bid of a person from any node, even one that then dies', async () => {
    await using team = await office({});
    const bidders = [{ subject: 'ada' }, 'member/b'];
    const auction = await team.mesh.coordination.auction({
      resource: 1,
      bidders,
      mechanism: 'sealedBidSecondPrice',
      bidMs: 5_000,
    });
    const host = team.sim.nodes[1] as Mesh;
    await (await host.coordination.joinAuction(auction.id)).bid(500, { as: 'subject:ada' });
    await team.sim.advance(1_000);
    team.sim.crash(host);
    expect(await auction.result()).toMatchObject({ winner: { agent: 'subject:ada' }, price: 100 });
  });
});

describe('a lock', () => {
  const holders = async (mesh: Mesh) => (await mesh.coordination.inspect('gpu'))?.holders.map(({ run }) => run);

  it.each(['ended', 'failed', 'continued'])('is free once its call is %s', async (how) => {
    let turn = 0;
    const take: Script = async (flow) => {
      if ((await flow.step('turn', () => turn++)) > 0) return flow.event('never');
      await flow.semaphore('gpu', { permits: 3, count: 2 });
      await flow.event('go');
      if (how === 'failed') throw new Error('broken');
      return how === 'continued' && flow.continueAsNew('take');
    };
    await using team = await office({ take });
    const run = await team.get('a').act.start('take');
    await team.sim.advance(10_000);
    expect(await team.mesh.coordination.inspect('gpu')).toMatchObject({ free: 1 });
    await run.signal('go');
    await team.sim.advance(15_000);
    expect(await team.mesh.coordination.inspect('gpu')).toBeUndefined();
  });

  it('is not taken by a wait that has timed out, lost a race or was told not to wait', async () => {
    const code = (error: { code: string }) => error.code;
    const attempt: Script = async (flow) => {
      const ends = [
        await flow.lock('gpu', { wait: false }).catch(code),
        await flow.lock('gpu', { timeoutMs: 5_000 }).catch(code),
      ];
      ends.push((await flow.race([flow.lock('gpu'), flow.sleep(5_000).then(() => 'late')])) as string);
      ends.push(await flow.semaphore('gpu', { permits: 2 }).catch(code));
      await flow.race([Promise.resolve(), flow.lock('free')]);
      await flow.event('go');
      return ends;
    };
    await using team = await office({ attempt });
    const lock = await team.mesh.coordination.lock('gpu');
    const run = await team.get('a').act.start('attempt');
    await team.sim.advance(40_000);
    await lock.release();
    expect(await team.mesh.coordination.held()).toEqual([]);
    await run.signal('go');
    expect(await run.result()).toEqual(['TIMED_OUT', 'TIMED_OUT', 'late', 'ALREADY_EXISTS']);
  });

  it('is taken anew by a rerun', async () => {
    const seen: (string | undefined)[][] = [];
    const work: Script = async (flow) => {
      await flow.step('before', () => 1);
      await using _gpu = await flow.lock('gpu');
      await flow.step('train', async () => {
        if (seen.push((await holders(team.mesh)) ?? []) === 1) throw new Error('out of memory');
      });
    };
    await using team = await office({ work });
    const run = await team.mesh.workflows.start('work');
    await expect(run.result()).rejects.toThrow(/out of memory/);
    await expect(run.rerun({ from: 'train' })).rejects.toThrow(/from: 2/);
    const again = await run.rerun();
    await again.result();
    expect(seen).toEqual([[run.id], [again.id]]);
  });

  it('of the process keeps its agent awake, and is released when the call is cancelled', async () => {
    const take: Script = async (flow) => {
      await flow.step('take', async () => void (await team.sim.nodes[1]?.coordination.lock('gpu')));
      await flow.event('never');
    };
    await using team = await office({ take });
    const run = await team.get('a').act.start('take');
    await team.sim.advance(10_000);
    expect([team.isAwake('a'), await holders(team.mesh)]).toEqual([true, [undefined]]);
    await run.cancel();
    await team.sim.advance(1_000);
    expect([await holders(team.mesh), team.logged]).toEqual([undefined, [expect.stringContaining('flow.lock')]]);
  });

  it('of the process outlasts a finished call and the sleep of its agent, as other grants do', async () => {
    const kept: { readonly held: boolean }[] = [];
    const take: Script = (flow) =>
      flow.step('take', async () => {
        const { coordination } = team.sim.nodes[1] as Mesh;
        kept.push(
          await coordination.lock('gpu'),
          await coordination.semaphore('disks', { permits: 2 }),
          await coordination.election('chair').campaign(),
          await coordination.claim(['src/**'], { purpose: 'editing' }),
        );
      });
    await using team = await office({ take });
    await team.get('a').act('take');
    await team.sim.advance(60_000);
    expect([team.isAwake('a'), team.logged]).toEqual([false, []]);
    expect(kept.map(({ held }) => held)).toEqual([true, true, true, true]);
  });
});

describe('a barrier', () => {
  it('counts sleeping agents, workflows and processes once in each generation', async () => {
    const meet: Script = async (flow) => {
      const passed = [await flow.arrive('epoch', { participants: 4 }), await flow.arrive('epoch', { participants: 4 })];
      return passed.map(({ generation }) => generation);
    };
    await using team = await office({ meet });
    const runs = [
      await team.get('a').act.start('meet'),
      await team.get('b').act.start('meet'),
      await team.mesh.workflows.start('meet'),
    ];
    const barrier = await team.mesh.coordination.barrier({ id: 'epoch', participants: 4 });
    for (const generation of [1, 2]) {
      await team.sim.advance(30_000);
      expect(await barrier.status()).toMatchObject({ generation, arrivedCount: 3, lost: [] });
      await barrier.arrive();
    }
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual([
      [1, 2],
      [1, 2],
      [1, 2],
    ]);
  });

  it('loses the arrival of a cancelled run, refuses an impostor, and breaks at its deadline', async () => {
    const terms = { participants: ids('a', 'b'), deadlineMs: 60_000 };
    const meet: Script = (flow) => flow.arrive('pair', terms);
    const pretend: Script = (flow) => flow.arrive('pair', { ...terms, as: 'member/b' });
    await using team = await office({ meet, pretend });
    await team.get('b').fund(1);
    const run = await team.get('a').act.start('meet');
    await team.sim.advance(10_000);
    await expect((await team.mesh.workflows.start('pretend')).result()).rejects.toThrow(/cannot arrive/);
    await run.cancel();
    const late = await team.get('b').act.start('meet');
    await expect(late.result()).rejects.toMatchObject({
      cause: { code: 'BARRIER_BROKEN', data: { missing: ['member/a'] } },
    });
  });
});

describe('a team that changes', () => {
  it('gets the vote of an agent whose code learns to vote only later, and warns until then', async () => {
    const plan: Script = (flow) => flow.propose('plan', { participants: ['late/a'], proposal: 7 });
    await using team = await office({ plan });
    const host = team.sim.nodes[1] as Mesh;
    host.agents.host(defineAgent({ name: 'late', bid: () => 1 }));
    const run = await team.get('a').act.start('plan');
    await team.sim.advance(60_000);
    expect(team.logged).toEqual([
      expect.stringContaining("'late' are invited to vote, but their definition has no vote"),
    ]);
    host.agents.host(defineAgent({ name: 'late', vote: () => true }), { replace: true });
    expect(await run.result({ timeoutMs: 10_000 })).toMatchObject({ accepted: true, votes: [{ agent: 'late/a' }] });
  });

  it('meets at the same barrier with one more member', async () => {
    const meet =
      (keys: string[]): Script =>
      async (flow) =>
        (await flow.arrive('round', { participants: ids(...keys) })).arrived;
    await using team = await office({ two: meet(['a', 'b']), three: meet(['a', 'b', 'c']) });
    expect(await Promise.all(['a', 'b'].map((key) => team.get(key).act('two')))).toEqual([2, 2]);
    const early = await team.get('a').act.start('three');
    await team.sim.advance(5_000);
    await expect(team.get('b').act('two')).rejects.toThrow('different terms');
    expect(await Promise.all([early.result(), team.get('b').act('three'), team.get('c').act('three')])).toEqual([
      3, 3, 3,
    ]);
  });
});

describe('a bid', () => {
  const terms = { resource: 'gpu', mechanism: 'sealedBidFirstPrice', bidMs: day } as const;

  it('is rounded down, and one that is no amount is logged', async () => {
    const sell: Script = (flow) => flow.auction('gpu', { ...terms, bidders: ids('b', 'c', 'd') });
    await using team = await office({ sell }, { bid: (_, key) => ({ b: 899.5, c: 600, d: '1000' })[key] });
    expect(await team.get('a').act('sell')).toMatchObject({ winner: { agent: 'member/b' }, price: 899 });
    expect(team.logged).toEqual([
      expect.stringContaining('rounds each bid down'),
      expect.stringContaining('member.bid failed: TypeError: bid must return a number'),
    ]);
  });

  it('of a person is their answer, so the auction does not wait for its end', async () => {
    const sell: Script = (flow) =>
      flow.auction('gpu', { ...terms, id: 'gpu', bidders: ['member/b', { subject: 'ada' }] });
    await using team = await office({ sell });
    const run = await team.get('a').act.start('sell');
    await team.sim.advance(1_000);
    await (await team.mesh.coordination.joinAuction('gpu')).bid(101, { as: 'subject:ada' });
    expect(await run.result({ timeoutMs: 5_000 })).toMatchObject({ winner: { agent: 'subject:ada' }, price: 101 });
  });
});
