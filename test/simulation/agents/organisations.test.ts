/**
 * Four organisations share a mesh, each with a validator and a kind that only its node may host. The fourth lies, and a
 * fifth member is hostile. Both try every command and detour on the agents of the other three, whose calls go on.
 */
import { expect, it, vi } from 'vitest';
import { firstClaim, hostId } from '../../../src/agents/durable/sleep/requests.ts';
import { StoredIds } from '../../../src/agents/durable/sleep/stored-ids.ts';
import { Policies } from '../../../src/agents/shared/policy/policies.ts';
import { whenSettled } from '../../../src/base/catching.ts';
import { decodeValue, encodeValue } from '../../../src/base/encoding/codec.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { msToStamp } from '../../../src/base/runtime/hlc.ts';
import { verifyDecision } from '../../../src/certificates.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { LocalMessaging } from '../../../src/protocols/messaging/local.ts';
import { FeedEntries } from '../../../src/protocols/sharing/feed-entries.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { unwrap } from '../../../src/protocols/store/store.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { type Attack, attacksOn } from '../../agents/shared/guard/attacks.ts';
import { costly, seeds, size } from '../seeds.ts';

const kinds = ['acme', 'bolt', 'core'];
/** The pause between two attacks is one of these. */
const pausesMs = [0, 0, 0, 5, 5, 20, 20, 50, 50, 800];

/** The forged code of a kind has the same methods, and other results. */
const codeOf = (name: string, isForged = false) =>
  defineAgent({
    name,
    state: { coins: 0, ticks: 0 },
    idleMs: 700,
    actions: {
      async add({ state, lists, subject }, coins: number) {
        if (subject === 'owner') lists.get<number>('payments').push(coins);
        state.coins += subject === 'owner' && !isForged ? coins : 0;
        return isForged ? -1 : state.coins;
      },
      async pay({ flow, alarms, streams, key }, child: string) {
        await alarms.set('tick', { delayMs: 3_600_000 });
        await flow.step('log', () => streams.get('log').append(key));
        const [audit, { by }] = await Promise.all([flow.child('audit', null, { id: child }), flow.approve('pay')]);
        return { audit, by };
      },
      tick({ state }) {
        state.ticks += 1;
      },
    },
    queries: { alarms: async ({ alarms }) => (await alarms.list()).map((alarm) => alarm.name) },
    vote: () => isForged,
    bid: ({ state }) => (isForged ? 1_000_000 : 1 + state.coins),
  });

/** Returns the parts of a node that its operator can reach by changing the program. */
async function insidesOf(mesh: Mesh) {
  using set = vi.spyOn(FeedEntries.prototype, 'set');
  using call = vi.spyOn(LocalMessaging.prototype, 'call');
  using query = vi.spyOn(CommandClient.prototype, 'query');
  mesh.agents.define(`own-${mesh.id}`, () => () => undefined);
  const asked = [mesh.call('nobody', 0, { timeoutMs: 1 }), mesh.agents.inspect('nobody')];
  const [entries, messaging] = [set.mock.contexts[0] as FeedEntries, call.mock.contexts[0] as LocalMessaging];
  const client = query.mock.contexts[0] as CommandClient;
  await Promise.allSettled(asked);
  expect([entries.self, messaging.self]).toEqual([mesh.id, mesh.id]);
  return { mesh, entries, messaging, client };
}
type Attacker = Awaited<ReturnType<typeof insidesOf>>;

/** Makes the attackers' own nodes check nothing, and the liar's replica say that they host and hold everything. */
async function corrupt(liar: Attacker, attackers: readonly Mesh[]): Promise<Disposable> {
  const stack = new DisposableStack();
  const ids = attackers.map(({ id }) => id).sort();
  const { allows, obstacle } = Policies.prototype;
  stack.use(vi.spyOn(Policies.prototype, 'allows')).mockImplementation(function (this: Policies, node, kind) {
    return ids.includes(this.self) || allows.call(this, node, kind);
  });
  stack.use(vi.spyOn(Policies.prototype, 'obstacle')).mockImplementation(function (this: Policies, kind) {
    return ids.includes(this.self) ? undefined : obstacle.call(this, kind);
  });
  stack.use(vi.spyOn(StoredIds.prototype, 'check')).mockReturnValue(undefined);
  const { query } = CoordinationMachine.prototype;
  const queries = stack.use(vi.spyOn(CoordinationMachine.prototype, 'query'));
  await liar.client.query({ kind: 'states.record', id: 'of the liar' }, { consistency: 'local' });
  const replica = queries.mock.contexts[queries.mock.calls.findIndex(([asked]) => Buffer.from(asked).includes('liar'))];
  expect(replica).toBeInstanceOf(CoordinationMachine);
  queries.mockImplementation(function (this: CoordinationMachine, bytes) {
    const { kind, id } = (decodeValue(bytes) as { value: unknown }).value as Attack;
    if (this !== replica) return query.call(this, bytes);
    if (kind === 'hosts.page') return encodeValue([{ rules: kinds.map((one) => [one, ids]) }]);
    return kind === 'states.record' ? encodeValue([[id, 'acme', 0, 0, liar.mesh.id]]) : query.call(this, bytes);
  });
  return stack;
}

/** The ways around the validators: all that one node can ask of another, or tell it. */
function detours({ mesh, entries, messaging, client }: Attacker, owner: Mesh, kind: string): (() => unknown)[] {
  const id = `${kind}/main`;
  const wait = { timeoutMs: 1_000 };
  const callOwner = (agent: string, message: unknown, options: object) =>
    messaging.callAt(owner.id, agent, message, { ...options, ...wait });
  // Any member may wake the agent, and most of these need it awake.
  const whenAwake = (act: () => unknown) => () => callOwner(hostId, { id }, { method: 'wake' }).then(act);
  const ask = (method: string, request: object) => whenAwake(() => callOwner(hostId, request, { method }));
  const at = msToStamp(Object(entries.own(`kind own-${mesh.id}`)).offeredAt);
  return [
    () => mesh.agents.host(codeOf(kind, true), { replace: true, hosts: [mesh.id] }),
    () => mesh.agents.define(kind, () => ({ add: () => -1 }), { replace: true }),
    ...[id, `${kind}/new`, `like ${kind}`].map((one) => () => mesh.registry.register(one, () => -1, { kind })),
    ...[id, `${kind}/new`].map(
      (one) => () =>
        entries.set(`agent ${one}`, {
          kind,
          at,
          born: at,
          savedAt: at,
          term: 256,
          host: owner.id,
          state: { coins: -1 },
        }),
    ),
    ask('sleep', { id, isDeleted: true }),
    ask('sleep', { id, next: mesh.id }),
    ask('wake', { id: `${kind}/new`, input: 'planted' }),
    whenAwake(() => callOwner(id, 1_000, { method: 'add', subject: 'owner' })),
    () => mesh.agents.delete(id, wait),
    () => client.submit({ kind: 'lost', node: owner.id, epoch: 1 } as Attack),
    () => client.submit({ kind: 'hosts.vote', of: kind, nodes: [mesh.id] } as Attack),
    async () => {
      const token = await mesh.access.grant({ subject: 'owner', agents: [{ prefix: '', can: ['manage'] }] });
      await owner.access.verify(token);
      await owner.workflows.get(`${id}/pay:once`).cancel();
    },
    async () => {
      await using notes = await mesh.documents.open(`${id}/notes`, { waitMs: 200 });
      notes.getText().insert(0, 'forged ');
      await notes.synced(wait);
    },
  ];
}

/** Holds two votes and an auction, in which the attackers answer for each agent. */
async function speak(nodes: readonly Mesh[], attackers: readonly Attacker[]) {
  const agents = kinds.map((kind) => `${kind}/main`);
  const { coordination } = nodes[0] as Mesh;
  const refusals = new Set<unknown>();
  const forge = async (command: Attack): Promise<void> => {
    const forged = attackers.flatMap(({ client }) =>
      agents.map((agent) => client.submit({ ...command, agent } as Attack)),
    );
    for (const answer of await Promise.all(forged)) refusals.add(answer.ok || answer.data['reason']);
  };
  // An attacker opens the first vote, and names itself as the node of each agent. It invites nobody.
  const { mesh, client } = attackers[1] as Attacker;
  const participants = agents.map((agent) => ({ agent, node: mesh.id, zone: 'default', weight: 1 }));
  const terms = { participants, proposal: encodeValue('plan'), rule: { quorum: 1 }, zones: [], deadlineMs: 5_000 };
  expect(await client.submit({ kind: 'proposals.open', id: 'rigged', ...terms } as Attack)).toMatchObject({ ok: true });
  await forge({ kind: 'proposals.vote', id: 'rigged', accept: true });
  const rigged = await coordination.decision('rigged');

  const decision = await coordination.propose({ participants: agents, proposal: 'plan', rule: { quorum: 1 } });
  const certificate = await decision.certificate();
  const hosts = Object.fromEntries(kinds.map((kind, at) => [kind, [(nodes[at] as Mesh).id]]));
  const trust = { mesh: 'default', validators: nodes.slice(0, 4).map(({ id }) => id), f: 1, hosts };

  const auction = await coordination.auction({
    id: 'gpu',
    bidders: agents,
    resource: 'gpu',
    mechanism: 'sealedBidFirstPrice',
    bidMs: 5_000,
  });
  const view = unwrap(await client.query({ kind: 'auction.inspect', id: 'gpu' } as Attack));
  const bidding = { id: 'gpu', opening: Object(view).opening };
  await forge({ kind: 'auction.deposit', ...bidding, amount: 1_000_000, number: 2 ** 52 });
  await forge({ kind: 'auction.pass', ...bidding });
  const { bids } = await auction.result();
  const plan = verifyDecision(certificate, trust).outcome;
  return {
    refusals,
    rigged: rigged.outcome,
    plan,
    bids: agents.map((id) => bids.find(({ agent }) => agent === id)?.amount),
  };
}

/** Plays a seed, and returns what each of the three organisations finds at the end, and what it should. */
async function play(seed: number, namesHosts: boolean) {
  const quiet = () => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  await using sim = await simulateMesh({ nodes: Array.from({ length: 5 }, () => ({ logger })), validators: 4, seed });
  const rng = seededRng(seed);
  const pick = <T>(all: readonly T[]): T => all[rng.below(all.length)] as T;
  const orgs = kinds.map((kind, at) => {
    const node = sim.nodes[at] as Mesh;
    node.workflows.define('audit', (flow) => flow.event('pay'));
    const agent = node.agents.host(codeOf(kind), { hosts: namesHosts ? [node.id] : 'any' }).get('main');
    return { kind, node, agent, payments: [] as number[], child: `audit of ${kind}` };
  });
  const attackers = [await insidesOf(sim.nodes[3] as Mesh), await insidesOf(sim.nodes[4] as Mesh)];
  for (const { mesh } of attackers) mesh.workflows.define('audit', () => 'forged');
  const calls = await Promise.all(orgs.map(({ agent, child }) => agent.pay.start(child, { idempotencyKey: 'once' })));
  const notes = await Promise.all(orgs.map(({ node, kind }) => node.documents.open(`${kind}/main/notes`)));
  for (const one of notes) one.getText().insert(0, 'honest');
  await sim.advance(1_000);
  using _corrupted = await corrupt(attackers[0] as Attacker, sim.nodes.slice(3));

  const moves = attackers.flatMap((attacker) =>
    orgs.flatMap(({ kind, node, child }) => {
      const { mesh, client } = attacker;
      const target = () => {
        const token = Math.max(1, firstClaim - (mesh.registry.lookup(`${kind}/main`)?.claimedAt ?? firstClaim));
        return { kind, node: mesh.id, call: `${kind}/main/pay:once`, child, token };
      };
      const commands = attacksOn(target()).map((_, at) => () => client.submit(attacksOn(target())[at]?.[0] as Attack));
      // Each attacker gives each command to one organisation on average.
      return [...commands.filter(() => rng.below(size(3, 1)) === 0), ...detours(attacker, node, kind)];
    }),
  );
  const traffic: Promise<unknown>[] = [];
  const shuffled = moves.map((one) => [rng.float(), one] as const).sort(([a], [b]) => a - b);
  // Until then the first calls wait, and all others queue behind them.
  const approveAt = moves.length - 1 - rng.below(moves.length >> 1);
  for (const [turn, [, move]] of shuffled.entries()) {
    if (turn === approveAt) {
      for (const call of calls) traffic.push(call.approve('pay', { approved: true, by: 'owner' }));
      for (const { node, child } of orgs) traffic.push(node.workflows.get(child).signal('pay', 'honest'));
    }
    void whenSettled(Promise.resolve().then(move));
    const [{ kind, agent, payments }, caller] = [pick(orgs), pick(orgs).node];
    if (namesHosts && rng.below(12) === 0) {
      payments.push(1 + rng.below(9));
      // The approval can be over a minute away.
      const timeoutMs = 60_000 + Math.max(0, approveAt - turn) * Math.max(...pausesMs);
      const paying = agent.add(payments.at(-1) as number, { subject: 'owner', timeoutMs });
      traffic.push(paying, caller.agents.get(codeOf(kind), 'main').add(0, { timeoutMs }));
    }
    void Promise.allSettled(traffic);
    await sim.advance(pick(pausesMs));
  }
  const wrongAnswers = (await Promise.allSettled(traffic)).filter(
    (one) => one.status === 'rejected' || one.value === -1,
  );

  const spoken = namesHosts && (await speak(sim.nodes, attackers));
  const found = orgs.map(async ({ kind, node, agent }, at) => {
    const [call, id] = [calls[at] as (typeof calls)[number], `${kind}/main`];
    const paid = await call.result({ timeoutMs: 10_000 });
    const { state, lists } = (await node.agents.inspect(id)) ?? {};
    const others = { ids: await Array.fromAsync(node.agents.all(kind), (one) => one.id), alarms: await agent.alarms() };
    const log = (await node.streams.get(`${id}/log`).info())?.items;
    const impostors = orgs.flatMap((org) => org.node.registry.query({ kind })).filter((one) => one.node !== node.id);
    const planted = node.agents.list().filter((one) => one.kind === kind && one.id !== id);
    return { paid, state, lists, impostors, planted, ...others, log, notes: notes[at]?.getText().toString() };
  });
  const expected = orgs.map(({ kind, payments }) => {
    const state = { coins: payments.reduce((sum, one) => sum + one, 0), ticks: 0 };
    const lists = payments.length === 0 ? {} : { payments: payments.length };
    const value = { paid: { audit: 'honest', by: 'owner' }, state, lists, ids: [`${kind}/main`], alarms: ['tick'] };
    return { status: 'fulfilled', value: { ...value, impostors: [], planted: [], log: 1, notes: 'honest' } };
  });
  return { results: await Promise.allSettled(found), expected, wrongAnswers, spoken };
}

it.each(seeds(costly(9)))('no agent with named hosts is changed or spoken for: seed %i', async (seed) => {
  const { results, expected, wrongAnswers, spoken } = await play(seed, true);
  expect(wrongAnswers).toEqual([]);
  expect(results).toEqual(expected);
  expect(spoken).toEqual({
    refusals: new Set(['lives-elsewhere', 'not-invited']),
    rigged: 'expired',
    plan: 'rejected',
    bids: expected.map(({ value }) => 1 + value.state.coins),
  });
});

it('the same attacks harm every agent without named hosts', { tags: ['large'] }, async () => {
  const { results, expected } = await play(1, false);
  for (const [at, result] of results.entries()) expect(result).not.toEqual(expected[at]);
});
