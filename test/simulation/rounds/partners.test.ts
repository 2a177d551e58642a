import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { verifyRound } from '../../../src/certificates.ts';
import { beginning } from '../../../src/features/messages/channels/history.ts';
import { readParticipants } from '../../../src/features/rounds/records/reading.ts';
import { type AskRoundOptions, defineAgent, type Mesh, PublicError } from '../../../src/index.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { runOf } from '../../../src/work/workflows/flow/flow.ts';

const secret = 'the secret bid of';
const carrier = defineAgent({
  name: 'carrier',
  home: 'byKey',
  state: { tenders: [] as string[] },
  answers: {
    quote({ key, round }, padding = '') {
      if (!round.sealed) throw new PublicError('Only sealed.');
      return `${secret} ${key}${padding}`;
    },
    vote: ({ key }) => key,
    terms: ({ round }) => round.sealed,
    freight: ({ key }) => ({ prices: key === 'acme' ? [1, 9] : [8, 2] }),
    once: async ({ flow, key }, tender: string): Promise<unknown> =>
      (await flow.call(carrier, key).claim(tender)) ? 7 : undefined,
  },
  actions: {
    award: ({ key }) => key,
    claim: ({ state }, tender: string): boolean => !state.tenders.includes(tender) && state.tenders.push(tender) > 0,
  },
});

const participants = ['carrier/acme', 'carrier/bolt'];
const grant = { rounds: [{ prefix: '' }] };
const methods = ['award', ...['quote', 'vote', 'terms', 'freight', 'once'].map((name) => `answers.${name}`)];
const offer = { agents: [{ prefix: '', methods, can: ['call'] }] } as const;
const acmeNode = { mode: 'cluster', home: 'acme', link: { grant, offer } } as const;
const boltNode = { zone: 'bolt', link: { grant } } as const;

function askerAt(hub: Mesh) {
  const workflow = hub.workflows.define('ask', (flow, { name, ...options }: { name: string }) =>
    flow.ask(name, { participants, deadlineMs: 120_000, ...options }),
  );
  const start = (name: string, options: Partial<AskRoundOptions> = {}) => workflow.start({ name, ...options });
  return { start, ask: async (...asked: Parameters<typeof start>) => (await start(...asked)).result() };
}

function hosting(site: Mesh): Mesh {
  site.agents.host(carrier);
  return site;
}

const trustIn = async (hub: Mesh, acme: Mesh, bolt: Mesh) => ({
  mesh: hub.status().meshId,
  keys: { acme: (await acme.links.key()) as string, bolt: (await bolt.links.key()) as string },
});

/** Returns a function that tells whether a text has left any site. A simulated link is not encrypted. */
function tapSites(): (text: string) => boolean {
  const frames: Uint8Array[] = [];
  const { dial } = SimulatedLinkTransport.prototype;
  const spy = vi.spyOn(SimulatedLinkTransport.prototype, 'dial');
  spy.mockImplementation(async function (this: SimulatedLinkTransport, ...given) {
    const connection = await dial.apply(this, given);
    const send = connection.send.bind(connection);
    connection.send = (frame) => {
      frames.push(Uint8Array.from(frame));
      return send(frame);
    };
    return connection;
  });
  onTestFinished(() => spy.mockRestore());
  return (text) => Buffer.concat(frames).includes(text);
}

describe('a round with partners', () => {
  it('is signed, sealed on request, and exported only to those who took part', async () => {
    await using sim = await simulateMesh({ nodes: [{}, acmeNode, boltNode] });
    const [hub, acme, bolt] = sim.nodes;
    const trust = await trustIn(hub, hosting(acme), hosting(bolt));
    const { ask } = askerAt(hub);

    const vote = await ask('vote');
    expect(vote.answers).toMatchObject([{ value: 'acme' }, { value: 'bolt' }]);
    for (const site of [acme, bolt]) {
      const verified = verifyRound(await site.rounds.export(vote.id), trust);
      expect(verified).toMatchObject({ answers: vote.answers, isSealed: false, unconfirmed: [] });
    }
    expect((await ask('quote')).answers[0]).toMatchObject({ state: 'failed', cause: 'Only sealed.' });
    const terms = { keys: Object.values(trust.keys), holdMs: 120_000 };
    expect((await ask('terms', { sealed: true })).answers[0]).toMatchObject({ value: terms });

    const large = await ask('quote', { sealed: true, question: '.'.repeat(100_000) });
    const { answers, isSealed } = verifyRound(await acme.rounds.export(large.id), trust);
    expect([isSealed, ...answers.map(({ state }) => state)]).toEqual([true, 'answered', 'answered']);

    for (const state of ['answered', 'abstained'])
      expect((await ask('once', { sealed: true, question: 'T-1' })).answers[0]).toMatchObject({ state });

    hub.agents.host(defineAgent({ name: 'account', answers: { vote: () => true } }));
    const withoutBolt = { participants: ['carrier/acme', 'account/bolt'] };
    const { id } = await ask('vote', withoutBolt);
    await expect(bolt.rounds.export(id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(ask('vote', { ...withoutBolt, sealed: true })).rejects.toThrow("'account/bolt' is not");
    await hub.links.setGrant('acme', {});
    await expect(acme.rounds.export(id)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  });

  it('lets no byte of a bid leave its site before the close, through crashes and a clock of 1970', async () => {
    const hasLeft = tapSites();
    await using sim = await simulateMesh({ nodes: [{}, acmeNode, boltNode] });
    const [hub, acme, bolt] = sim.nodes;
    const trust = await trustIn(hub, hosting(acme), bolt);
    sim.stepClock(bolt, -sim.now);
    const { id } = await askerAt(hub).start('quote', { sealed: true });
    await sim.advance(10_000);
    expect(await hub.rounds.list()).toMatchObject([{ awaited: 1 }]);
    sim.crash(acme);
    sim.crash(hub);
    const restarted = await sim.restart(hub);
    askerAt(restarted);
    hosting(await sim.restart(acme));
    await sim.advance(10_000);
    expect(hasLeft(secret)).toBe(false);

    hosting(bolt);
    const round = (await restarted.workflows.get(id).result()) as { id: string };
    expect(hasLeft(secret)).toBe(true);
    const { answers } = verifyRound(await bolt.rounds.export(round.id), trust);
    expect(answers).toMatchObject([{ value: `${secret} acme` }, { value: `${secret} bolt` }]);
  });

  it('goes on without a partner that is off, and exposes a member that has taken over its link', async () => {
    await using sim = await simulateMesh({ nodes: [{}, {}, acmeNode, boltNode] });
    const [hub, member, acme, bolt] = sim.nodes;
    const trust = await trustIn(hub, hosting(acme), hosting(bolt));
    const { ask } = askerAt(hub);
    sim.crash(bolt);
    const { id } = await ask('quote', { sealed: true, deadlineMs: 10_000 });
    const { answers } = verifyRound(await acme.rounds.export(id), trust);
    expect(answers).toMatchObject([{ state: 'answered' }, { state: 'late' }]);

    const impostor = hosting(await sim.add({ link: await member.links.invite('bolt', { replace: true }) }));
    await impostor.links.key();
    const usurped = await ask('quote', { sealed: true });
    expect(usurped.answers[1]).toMatchObject({ state: 'answered' });
    const file = await acme.rounds.export(usurped.id);
    expect(() => verifyRound(file, trust)).toThrow("another key for 'bolt'");
  });

  it("drops an answer that a member delivers in a site's name", async () => {
    await using sim = await simulateMesh({ nodes: [{}, {}, acmeNode, boltNode] });
    const [hub, member, acme, bolt] = sim.nodes;
    hosting(acme);
    hosting(bolt);
    await sim.advance(1_000);
    sim.pause(bolt);
    const run = await askerAt(hub).start('vote');
    await sim.advance(1_000);
    const forge = member.workflows.define('forge', (flow) =>
      flow.step('deliver', async () => {
        const { client } = runOf(flow).store;
        const [round] = await member.rounds.list();
        const id = (await readParticipants(client, { id: round?.id as string }))[1]?.run;
        const message = {
          kind: 'result',
          id,
          caller: run.id,
          call: [1, 0],
          state: 'done',
          value: encodeValue('forged'),
        };
        const batch = { after: beginning, end: beginning, envelopes: [{ receiver: run.id, message }] };
        return client.submit({ kind: 'channels.deliver', source: ['bolt', 'results', 'forger'], to: '', ...batch });
      }),
    );
    expect(await (await forge.start(undefined)).result()).toMatchObject({ ok: true });
    sim.resume(bolt);
    expect((await run.result()).answers).toMatchObject([{ value: 'acme' }, { value: 'bolt' }]);
  });

  it('holds a bid for the whole duration after an early close, also if a clock is set forward', async () => {
    const hasLeft = tapSites();
    await using sim = await simulateMesh({ nodes: [{}, { ...acmeNode, link: { grant } }, boltNode] });
    const [hub, acme, bolt] = sim.nodes;
    hosting(acme);
    const run = await askerAt(hub).start('quote', { sealed: true });
    hosting(bolt);
    await sim.advance(10_000);
    expect(await hub.rounds.list()).toMatchObject([{ awaited: 1 }]);
    sim.stepClock(bolt, sim.now);
    await sim.advance(100_000);
    expect(hasLeft(secret)).toBe(false);
    expect((await run.result()).answers).toMatchObject([{ state: 'gone' }, { state: 'answered' }]);
  });

  it('allocates ten times at once, within what a partner offers', async () => {
    const offer = { agents: [{ name: 'carrier/acme', can: ['call'], methods: ['answers.freight', 'award'] }] } as const;
    await using sim = await simulateMesh({ nodes: [{}, { ...acmeNode, link: { grant, offer } }, boltNode] });
    const [hub, acme, bolt] = sim.nodes;
    const trust = await trustIn(hub, hosting(acme), hosting(bolt));
    const tender = hub.workflows.define('tender', (flow, lots: string[]) =>
      flow.allocate('freight', { bidders: participants, lots, goal: 'lowestCost', sealed: true }),
    );
    const runs = await Promise.all(Array.from({ length: 10 }, () => tender.start(['north', 'south'])));
    for (const { awards, round } of await Promise.all(runs.map((run) => run.result()))) {
      expect(awards).toMatchObject([{ result: 'acme' }, { result: 'bolt' }]);
      expect(verifyRound(await bolt.rounds.export(round.id), trust).isSealed).toBe(true);
    }
    expect((await askerAt(hub).ask('vote')).answers).toMatchObject([
      { state: 'gone', cause: expect.stringContaining('grant') },
      { state: 'answered' },
    ]);
  });

  it.each([acmeNode, boltNode])('lets a site allocate among its own agents and those of the hub: %#', async (node) => {
    const agents = [{ name: 'depot/main', methods: ['answers.freight', 'award'] }];
    await using sim = await simulateMesh({ nodes: [{}, { ...node, link: { grant: { agents } } }] });
    const [hub, site] = sim.nodes;
    const name = 'home' in node ? node.home : node.zone;
    const freight = () => ({ price: 5 });
    hub.agents.host(defineAgent({ name: 'depot', answers: { freight }, actions: { award: () => 'depot' } }));
    const bidders = [`carrier/${name}`, 'depot/main', 'depot/not-granted'];
    const buyer = defineAgent({
      name: 'buyer',
      home: 'byKey',
      actions: { buy: ({ flow }) => flow.allocate('freight', { bidders, lots: [1, 2], goal: 'lowestCost' }) },
    });
    const { awards, round } = await hosting(site).agents.host(buyer).get(name).buy();
    expect(awards.map(({ result }) => result).sort()).toEqual([name, 'depot']);
    const { answers } = verifyRound(await site.rounds.export(round.id), { mesh: site.status().meshId });
    expect(answers.map(({ state }) => state)).toEqual(['answered', 'answered', 'gone']);
  });
});
