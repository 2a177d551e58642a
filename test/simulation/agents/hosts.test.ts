/** The option `hosts` through the life of a kind, and the ids of stored agents. `organisations.test.ts` attacks them. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { StoredIds } from '../../../src/agents/durable/sleep/stored-ids.ts';
import { maxHosts } from '../../../src/agents/shared/policy/host-commands.ts';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { verifyDecision } from '../../../src/certificates.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { maxParticipants } from '../../../src/protocols/coordination/primitives/proposals/commands.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

let sim: SimulatedMesh;
afterEach(() => sim.stop());

/** The first three are the validators. */
async function start(): Promise<[Mesh, Mesh, Mesh, Mesh]> {
  sim = await simulateMesh({ nodes: 4, validators: 3 });
  return sim.nodes as unknown as [Mesh, Mesh, Mesh, Mesh];
}

const vault = defineAgent({
  name: 'vault',
  state: { coins: 0 },
  idleMs: 1_000,
  actions: { add: ({ state }, coins: number) => (state.coins += coins) },
  vote: () => true,
  bid: ({ state }) => 7_000_000 + state.coins,
  queries: { who: ({ subject }) => subject },
});

const host = (node: Mesh, hosts?: readonly Mesh[] | 'any') =>
  node.agents.host(vault, {
    replace: true,
    ...(hosts && { hosts: hosts === 'any' ? hosts : hosts.map(({ id }) => id) }),
  });
const add = (from: Mesh) => from.agents.get(vault, 'main').add(1);
const holder = (from: Mesh) => from.registry.lookup('vault/main')?.node;
const findings = (node: Mesh) => node.health().findings.filter(({ check }) => check === 'hosts');
const notAHost = { code: 'NOT_PERMITTED', data: { reason: 'not-a-host', kind: 'vault' } };

describe('a kind with hosts', () => {
  it('answers a call that comes before its caller has heard of it, and runs only on a named node', async () => {
    const [a, b, c, d] = await start();
    for (const node of [a, b, c]) host(node, [a]);
    expect(await Promise.all([add(d), add(b)])).toHaveLength(2);
    expect([holder(d), await add(c)]).toEqual([a.id, 3]);
    expect(findings(b)).toMatchObject([{ level: 'warn', found: expect.stringContaining('its own hosts do not name') }]);
    await sim.advance(10_000);
    expect([findings(a), findings(d), await add(d)]).toEqual([[], [], 4]);
  });

  it('is managed only at a named node, and takes a subject only from one', async () => {
    const [a, b, c] = await start();
    host(a, [a, b]);
    await add(a);
    await sim.advance(500);
    const ofAgent = ['stop', 'delete', 'move'] as const;
    for (const verb of ofAgent) await expect(c.agents[verb]('vault/main')).rejects.toMatchObject(notAHost);
    await expect(c.agents.deleteAll('vault')).rejects.toMatchObject(notAHost);
    await expect(c.agents.start('vault', { id: 'vault/new' })).rejects.toMatchObject(notAHost);
    await expect(c.registry.register('vault/new', () => 1)).rejects.toMatchObject(notAHost);
    await expect(c.documents.open('vault/main/notes')).rejects.toMatchObject(notAHost);
    const who = (from: Mesh) => from.agents.get(vault, 'main').who(undefined, { subject: 'ada' });
    await expect(who(c)).rejects.toMatchObject({ cause: notAHost });
    expect([await who(b), (await c.agents.inspect('vault/main'))?.state]).toEqual(['ada', { coins: 1 }]);
    expect(await b.agents.delete('vault/main')).toBe(true);
    expect(await add(c)).toBe(1);
  });

  it('refuses a stream without failing those that share its command', async () => {
    const [a, , c] = await start();
    host(a, [a]);
    await add(a);
    const [owned, free] = ['vault/main/log', 'news'].map((name) => c.streams.get(name).append(1));
    await expect(owned).rejects.toMatchObject(notAHost);
    await free;
    expect([await a.streams.get('vault/main/log').info(), (await a.streams.get('news').info())?.items]).toEqual([
      undefined,
      1,
    ]);
  });

  it('takes an agent that is awake from a node that its first rule leaves out', async () => {
    const [a, b, c] = await start();
    host(b);
    expect([await add(c), holder(c)]).toEqual([1, b.id]);
    host(a, [a]);
    await sim.advance(300);
    expect([await add(c), holder(c)]).toEqual([2, a.id]);
    expect(findings(b)).toMatchObject([{ level: 'fail', found: expect.stringContaining('the validators allow only') }]);
  });

  it('follows a rolling deploy and its rollback, and loses its rule only when asked to', async () => {
    const [a, b, c, d] = await start();
    host(a, [a, b]);
    host(b, [a, b]);
    await add(d);
    const mayStop = () =>
      Promise.all(
        [a, b, c].map((node) =>
          node.agents.stop('vault/none').then(
            () => true,
            () => false,
          ),
        ),
      );
    const deploy = async (node: Mesh, hosts?: readonly Mesh[] | 'any') => {
      host(node, hosts);
      await sim.advance(12_000);
      await add(d);
      return mayStop();
    };
    expect(await deploy(c, [b, c])).toEqual([true, true, false]);
    expect(await deploy(b, [b, c])).toEqual([false, true, true]);
    expect([findings(a), findings(b), findings(c)]).toMatchObject([[{ level: 'fail' }], [], []]);
    expect(await deploy(b, [a, b])).toEqual([true, true, false]);
    expect(await deploy(a)).toEqual([true, true, false]);
    expect(findings(a)).toMatchObject([{ level: 'warn', found: expect.stringContaining('says otherwise') }]);
    await deploy(b, 'any');
    await deploy(c, 'any');
    expect([await deploy(a, 'any'), await add(d)]).toEqual([[true, true, true], 9]);
  });

  it('goes to other nodes by the votes of the validators, when the named ones are lost', async () => {
    const [a, b, c, d] = await start();
    host(d, [d]);
    await add(a);
    sim.crash(d);
    await sim.advance(5_000);
    expect(findings(b)).toMatchObject([{ found: "no node that may host the kind 'vault' is running" }]);
    host(c, [c]);
    const call = add(a);
    expect(await a.access.assignHosts('vault', [c.id])).toEqual({ state: 'voted' });
    expect(await b.access.assignHosts('vault', [b.id])).toEqual({ state: 'voted' });
    expect(findings(c)).toMatchObject([
      { level: 'fail', advice: expect.stringContaining('quorate access hosts vault') },
    ]);
    expect(await b.access.assignHosts('vault', [c.id])).toEqual({ state: 'decided' });
    expect([await call, holder(a)]).toEqual([2, c.id]);
  });

  it('is known to be taken after all nodes have stopped, although its hosts stay away', async () => {
    const [, , , d] = await start();
    host(d, [d]);
    await add(d);
    await sim.advance(1_000);
    for (const node of sim.nodes.toReversed()) await node.stop();
    for (const node of sim.nodes.slice(0, 3)) await sim.restart(node);
    await sim.advance(10_000);
    await expect(sim.nodes[0]?.registry.register('vault/new', () => 1)).rejects.toMatchObject(notAHost);
  });

  it('accepts at a named node only the tokens of named nodes, also if a key claims another maker', async () => {
    const [a, b, c, d] = await start();
    const grant = { subject: 'ada', agents: [{ prefix: '', can: ['manage'] }] } as const;
    const [ofHost, ofOther] = [await b.access.grant(grant), await c.access.grant(grant)];
    const ended = Promise.withResolvers<Error>();
    (await a.access.verify(ofOther)).onEnd(ended.resolve);
    host(a, [a, b]);
    expect(await ended.promise).toMatchObject(notAHost);
    expect([(await a.access.verify(ofHost)).subject, (await d.access.verify(ofOther)).subject]).toEqual(['ada', 'ada']);

    const ledger = c.coordination.map<{ node: string; proof: Uint8Array }>('quorate/access');
    const keys = await Array.fromAsync(ledger.entries({ prefix: 'key/' }));
    const [own, hosts] = [c, b].map(({ id }) => keys.find(({ value }) => value.node === id));
    await ledger.set(`${own?.key}`, { ...own?.value, node: b.id, proof: hosts?.value.proof as Uint8Array });
    await expect(b.access.verify(await c.access.grant(grant))).rejects.toMatchObject(notAHost);
  });

  it('is checked where it is defined', async () => {
    sim = await simulateMesh({ nodes: 1 });
    const [{ id, agents, access }] = sim.nodes as [Mesh];
    const define = (name: string, hosts: string[]) => () =>
      agents.host(defineAgent({ name, vote: () => true }), { hosts });
    expect(define('k', [])).toThrow('a list of 1 to 32');
    expect(define('k', ['node-1'])).toThrow('whole node ids');
    expect(define('k#', [id])).toThrow('in order to have hosts');
    await expect(access.assignHosts('k', ['node-1'])).rejects.toThrow('whole node ids');
  });
});

describe('the voice of an agent with hosts', () => {
  it('is in the certificate, where a third party checks it against the nodes that it expects', async () => {
    const [a, b, c, d] = await start();
    await d.registry.register('plain', () => 1);
    d.coordination.voter('plain', () => true);
    const propose = async () => {
      await sim.advance(1_000);
      const decision = await c.coordination.propose({
        participants: ['vault/main', 'plain'],
        proposal: 1,
        rule: 'unanimous',
      });
      const certificate = await decision.certificate();
      const trust = { mesh: 'default', validators: [a.id, b.id, c.id], f: 0 };
      return (hosts: Record<string, string[]>) => () => verifyDecision(certificate, { ...trust, hosts }).accepted;
    };
    const rightful = { vault: [b.id, a.id], plain: [d.id] };
    const refusal = (agent: string) =>
      expect.objectContaining({ code: 'CERTIFICATE_INVALID', data: { reason: 'other-host', agent } });
    host(a);
    expect((await propose())(rightful)).toThrow(refusal('vault/main'));
    host(a, [a, b]);
    const verifying = await propose();
    expect(verifying(rightful)()).toBe(true);
    expect(verifying({ ...rightful, vault: [a.id] })).toThrow(refusal('vault/main'));
    expect(verifying({ ...rightful, plain: [a.id] })).toThrow(refusal('plain'));
    expect(verifying({ vault: rightful.vault })).toThrow(refusal('plain'));
  });

  it('fits into a certificate with the most voters, each with the most hosts', async () => {
    sim = await simulateMesh({ nodes: 1, validators: 1 });
    const [a] = sim.nodes as [Mesh];
    const others = Array.from({ length: maxHosts - 1 }, (_, n) => createIdentity(new Uint8Array(32).fill(n)).id);
    const hosts = [a.id, ...others].sort();
    a.agents.host(vault, { hosts });
    await add(a);
    const participants = Array.from({ length: maxParticipants }, (_, n) => `vault/${n}`);
    const decision = await a.coordination.propose({ participants, proposal: 1, rule: 'unanimous' });
    const trust = { mesh: 'default', validators: [a.id], f: 0, hosts: { vault: hosts } };
    const { votes } = verifyDecision(await decision.certificate(), trust);
    expect(votes.map((vote) => vote.hosts)).toEqual(participants.map(() => hosts));
  });

  it.each(['another host', 'its restarted node'])(
    'keeps a sealed bid from the validators, and %s reveals it',
    async (by) => {
      sim = await simulateMesh({ nodes: 3, validators: 1 });
      const [validator, bidder, other] = sim.nodes as [Mesh, Mesh, Mesh];
      host(bidder, by === 'another host' ? [bidder, other] : [bidder]);
      await add(bidder);
      await sim.advance(1_000);
      await validator.registry.register('slow', () => 1);
      using applied = vi.spyOn(CoordinationMachine.prototype, 'apply');
      const terms = { resource: 'gpu', mechanism: 'sealedBidFirstPrice', bidMs: 10_000 } as const;
      const auction = await validator.coordination.auction({ ...terms, bidders: ['vault/main', 'slow'] });
      await sim.advance(1_000);
      const commands = applied.mock.calls.map(([command]) => Buffer.from(command));
      expect(commands.some((one) => one.includes('auction.commit'))).toBe(true);
      expect(commands.filter((one) => one.includes(Buffer.from(encodeValue(7_000_001)))).map(String)).toEqual([]);
      sim.crash(bidder);
      if (by !== 'another host') await sim.restart(bidder);
      expect(await auction.result()).toMatchObject({
        winner: { agent: 'vault/main', node: bidder.id },
        price: 7_000_001,
      });
    },
  );
});

describe('the id of a stored agent', () => {
  it('is refused to a registration, and other ids of its kind are not', async () => {
    const [a, b, c] = await start();
    host(a);
    await add(a);
    await sim.advance(5_000);
    const taken = { code: 'ALREADY_REGISTERED', data: { id: 'vault/main', kind: 'vault' } };
    await expect(b.registry.register('vault/main', () => 1)).rejects.toMatchObject(taken);
    await expect(b.registry.register('vault/main', () => 1, {}, { consistency: 'strong' })).rejects.toMatchObject(
      taken,
    );
    await b.registry.batch([{ op: 'register', id: 'vault/main', handler: () => 1 }]);
    const plain = await b.registry.register('vault/plain', () => 'plain');
    await sim.advance(500);
    await plain.update({ capabilities: ['shown'] });
    await sim.advance(500);
    expect([holder(b), await c.call({ capabilities: 'shown' }, 0), await add(c)]).toEqual([undefined, 'plain', 2]);
  });

  it('stays with the agent if a node registers it all the same', async () => {
    const [a, b, c] = await start();
    host(a);
    await add(a);
    await sim.advance(5_000);
    using _unchecked = vi.spyOn(StoredIds.prototype, 'check').mockReturnValue(undefined);
    await b.registry.register('vault/main', { add: () => 'squatter' }, { kind: 'vault' }, { consistency: 'strong' });
    for (const coins of [2, 3, 4]) {
      await sim.advance(coins * coins * 200);
      expect([await add(c), holder(c)]).toEqual([coins, a.id]);
    }
  });
});
