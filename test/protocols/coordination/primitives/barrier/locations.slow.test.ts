/** Only the node on which a named participant lives can arrive in its name. */
import { describe, expect, test } from 'vitest';
import { encodePayload } from '../../../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../../../src/base/identity/node-id.ts';
import { tagOf } from '../../../../../src/protocols/coordination/primitives/barrier/commands.ts';
import { configFromOptions } from '../../../../../src/protocols/coordination/primitives/barrier/config.ts';
import { reportLocations } from '../../../../../src/protocols/coordination/primitives/barrier/location-reporter.ts';
import { OrderedBarriers } from '../../../../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { BarrierReducer } from '../../../../../src/protocols/coordination/primitives/barrier/reducer.ts';
import { simulateMesh } from '../../../../../src/testing.ts';
import { SharedOrder, settle } from '../../../store/local-store.ts';
import { At, identityOf, Table, verify } from './table.ts';

const [validator, ada, bo, liar] = [identityOf(1), identityOf(2), identityOf(3), identityOf(4)];
const options = { id: 'b', participants: ['a', 'b'] };
const opening = (homes: readonly (NodeId | undefined)[], given: Parameters<typeof configFromOptions>[0] = options) => ({
  kind: 'barrier.open',
  id: 'b',
  terms: configFromOptions(given),
  nonce: new Uint8Array(16).fill(7),
  homes: homes.map((node) => (node === undefined ? '' : tagOf(node))),
});
const elsewhere = { code: 'NOT_PERMITTED', reason: 'lives-elsewhere' };

describe('the validators', () => {
  function opened(homes: readonly (NodeId | undefined)[], given?: Parameters<typeof opening>[1]) {
    const table = new Table();
    table.validators = [10, 11, 12, 13].map((n) => identityOf(n).id);
    const at = new At(table, table.submit(ada.id, opening(homes, given))['epoch'] as number);
    const witness = (by: NodeId | undefined, home: NodeId, time = table.time) =>
      table.submit(by as NodeId, { kind: 'barrier.witness', at: at.ref, time, homes: [['b', tagOf(home)]] });
    return { table, at, witness };
  }

  test('refuse an arrival from another node, directly and through an aggregator', () => {
    const { at } = opened([ada.id, bo.id]);
    expect(at.arrive(liar.id, 'b')).toMatchObject(elsewhere);
    expect(at.relay(liar.id, 'z', [at.signed(liar, 'b', 'z')])).toMatchObject({ refused: [0] });
    expect(at.relay(liar.id, 'z', [at.signed(bo, 'b', 'z')])).toMatchObject({ refused: [] });
  });

  test('change a home only when more than a third of them have seen the move, also across a restart', () => {
    const { table, at, witness } = opened([ada.id, bo.id]);
    const [first, second] = table.validators ?? [];
    expect(table.submit(liar.id, opening([ada.id, liar.id]))).toMatchObject({ disputed: 1 });
    expect(witness(liar.id, liar.id)).toMatchObject({ code: 'NOT_PERMITTED' });
    witness(first, liar.id);
    witness(first, liar.id);
    table.machine.restore(table.machine.snapshot());
    expect(at.arrive(liar.id, 'b')).toMatchObject(elsewhere);
    witness(second, liar.id);
    expect(at.arrive(bo.id, 'b')).toMatchObject(elsewhere);
    expect(at.arrive(liar.id, 'b')).toEqual({ state: 'gathering' });
  });

  test('do not count an old report, even if it is executed late', () => {
    const { table, at, witness } = opened([ada.id, bo.id]);
    const [first, second, lying] = table.validators ?? [];
    const disputedAt = table.time;
    witness(first, liar.id);
    table.pass(10_000);
    table.machine.restore(table.machine.snapshot());
    witness(lying, liar.id);
    witness(second, liar.id, disputedAt);
    expect(at.arrive(liar.id, 'b')).toMatchObject(elsewhere);
    table.pass(9_999);
    witness(first, liar.id);
    expect(at.arrive(liar.id, 'b')).toEqual({ state: 'gathering' });
  });

  test('refuse an arrival that was signed before they changed a home, also from the aggregator itself', () => {
    const { table, at, witness } = opened([ada.id, bo.id]);
    const signed = at.signed(ada, 'a', 'z');
    for (const by of table.validators ?? []) witness(by, liar.id);
    table.machine.restore(table.machine.snapshot());
    for (const by of [liar, ada]) expect(at.relay(by.id, 'z', [signed])).toMatchObject({ refused: [0] });
  });

  test('do not let a mere statement remove a waiting participant', () => {
    const { table, at } = opened([ada.id, undefined]);
    at.arrive(bo.id, 'b');
    expect(table.submit(liar.id, opening([ada.id, liar.id]))).toMatchObject({ disputed: 1 });
    expect(at.status()).toMatchObject({ arrived: ['b'] });
  });

  test('forget that a participant was lost if another node had arrived for it', () => {
    const { table, at, witness } = opened([ada.id, liar.id, liar.id], {
      id: 'b',
      participants: ['a', 'b', 'c'],
      onLost: 'proceed',
    });
    at.arrive(liar.id, 'b');
    table.pass(5_000);
    at.arrive(liar.id, 'c');
    table.pass(5_000);
    expect(at.status()).toMatchObject({ lost: ['b'] });
    for (const by of table.validators ?? []) witness(by, bo.id);
    expect(at.arrive(ada.id, 'a')).toEqual({ state: 'gathering' });
  });

  test('accept the homes of the longest list', () => {
    const participants = Array.from({ length: 1_024 }, (_, n) => `${n}`.padStart(24, '0'));
    const command = { ...opening(Array(1_024).fill(ada.id), { id: 'b', participants }), id: 'x'.repeat(256) };
    expect(new Table().submit(ada.id, command)).toMatchObject({ disputed: 0 });
  });
});

test('a node that opens the barrier first, with false homes, cannot make a participant pass', async () => {
  const order = new SharedOrder([new BarrierReducer(verify)]);
  const homes = new Map([
    ['a', ada.id],
    ['b', bo.id],
  ]);
  const locate = (agent: string) => ({ node: homes.get(agent) as NodeId, zone: 'z' });
  const witness = { ...order.node(validator), locate };
  const at = { id: 'b', epoch: 1, generation: 1 };
  for (const command of [opening([ada.id, liar.id]), { kind: 'barrier.arrive', at, as: 'b', zone: 'z', attempt: 1 }]) {
    order.apply(encodePayload(command, 1_024), liar.id);
  }
  const first = await new OrderedBarriers({ ...order.node(ada), locate }).barrier(options);
  const passage = first.arrive();
  await settle();
  expect(await first.status()).toMatchObject({ generation: 1, arrived: ['b'] });
  reportLocations(witness);
  await order.clock.advance(1_000);
  expect(await first.status()).toMatchObject({ generation: 1, arrived: ['a'] });
  const second = await new OrderedBarriers({ ...order.node(bo), locate }).barrier(options);
  expect(await second.arrive()).toEqual(await passage);
});

test('a node that knows none of the agents arrives after the validators have changed a home', async () => {
  const order = new SharedOrder([new BarrierReducer(verify)]);
  order.node(validator);
  const barrier = await new OrderedBarriers(order.node(ada)).barrier(options);
  const at = { id: 'b', epoch: 1, generation: 1 };
  const report = { kind: 'barrier.witness', at, time: order.clock.wallNow(), homes: [['b', tagOf(bo.id)]] };
  order.apply(encodePayload(report, 1_024), validator.id);
  void barrier.arrive({ as: 'a' }).catch(() => undefined);
  await settle();
  expect(await barrier.status()).toMatchObject({ arrived: ['a'] });
});

describe('a former home cannot arrive for an agent', () => {
  async function scene(first: NodeId | undefined) {
    const order = new SharedOrder([new BarrierReducer(verify)]);
    const records = new Map([['a', { node: ada.id, zone: 'z', claimedAt: 0 }]]);
    let claims = 0;
    const register = (node: NodeId) => records.set('b', { node, zone: 'z', claimedAt: ++claims });
    const locate = (agent: string) => records.get(agent);
    if (first !== undefined) register(first);
    reportLocations({ ...order.node(validator), locate });
    const barriers = new OrderedBarriers({ ...order.node(ada), locate });
    const barrier = await barriers.barrier(options);
    const lie = (command: object) => order.apply(encodePayload(command, 1_024), liar.id);
    const arrival = {
      kind: 'barrier.arrive',
      at: { id: 'b', epoch: 1, generation: 1 },
      as: 'b',
      zone: 'z',
      attempt: 1,
    };
    const wait = () => void barrier.arrive({ timeoutMs: 60_000 }).catch(() => undefined);
    return { order, register, barriers, barrier, lie, arrival, wait };
  }

  test('that has moved away and back since a participant last looked', async () => {
    const { order, register, barrier, lie, arrival, wait } = await scene(bo.id);
    register(liar.id);
    lie(opening([ada.id, liar.id]));
    await order.clock.advance(1_000);
    register(bo.id);
    lie(arrival);
    wait();
    await order.clock.advance(1_000);
    expect(await barrier.status()).toMatchObject({ generation: 1, arrived: ['a'] });
  });

  test.each(['before it arrives', 'while it waits'])(
    'after a late report has changed the record behind a participant, %s',
    async (when) => {
      const { order, barrier, lie, arrival, wait } = await scene(bo.id);
      if (when === 'while it waits') wait();
      await order.clock.advance(1_000);
      const time = order.clock.wallNow();
      const late = { kind: 'barrier.witness', at: arrival.at, time, homes: [['b', tagOf(liar.id)]] };
      order.apply(encodePayload(late, 1_024), validator.id);
      await order.clock.advance(30_000);
      lie(arrival);
      if (when === 'before it arrives') wait();
      await order.clock.advance(1_000);
      expect(await barrier.status()).toMatchObject({ generation: 1, arrived: ['a'] });
    },
  );

  test.each([
    ['has moved', liar.id],
    ['was registered', undefined],
  ])('that %s while a participant waits', async (_, first) => {
    const { order, register, barriers, barrier, lie, arrival, wait } = await scene(first);
    wait();
    await order.clock.advance(1_000);
    expect(barriers.counters.toGroup).toBe(2);
    register(bo.id);
    await order.clock.advance(2_000);
    lie(arrival);
    expect(await barrier.status()).toMatchObject({ generation: 1, arrived: ['a'] });
  });
});

test.each(['flat', 'hierarchical'] as const)(
  '%s: agents that the mesh keeps running arrive from their new nodes',
  async (strategy) => {
    await using mesh = await simulateMesh({ nodes: 6, seed: 1, validators: 4 });
    const [first, second, , , fifth, sixth] = mesh.nodes;
    for (const node of mesh.nodes) {
      node.agents.define('worker', ({ id }) => ({
        arrive: async () =>
          (await (await node.coordination.barrier({ ...options, strategy })).arrive({ as: id })).generation,
      }));
    }
    await mesh.advance(2_000);
    const agents = await Promise.all(
      ['a', 'b'].map((id) => first.agents.start<{ arrive(): Promise<number> }>('worker', { id })),
    );
    const meet = () => Promise.all(agents.map((agent) => agent.arrive()));
    await first.agents.move('a', { to: first.id });
    await first.agents.move('b', { to: second.id });
    expect(await meet()).toEqual([1, 1]);
    await first.agents.move('a', { to: fifth.id });
    await first.agents.move('b', { to: sixth.id });
    expect(await meet()).toEqual([2, 2]);
    mesh.crash(sixth);
    while ([undefined, sixth.id].includes(first.registry.lookup('b')?.node)) await mesh.advance(100);
    expect(await meet()).toEqual([3, 3]);
  },
);
