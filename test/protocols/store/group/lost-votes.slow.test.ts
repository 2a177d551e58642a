/** Named validators, one of which has forgotten votes. `test/simulation/operations/disks.test.ts` has whole hosts. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CounterReducer } from '../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { encodeMessage } from '../../../../src/protocols/pbft/encoding.ts';
import { lastIdOf, origin } from '../../../../src/protocols/pbft/vote-history.ts';
import { pbftProtocol } from '../../../../src/protocols/store/group/traffic.ts';
import { decodeNote, encodeNote, type Note } from '../../../../src/protocols/store/group/votes/notes.ts';
import { VoteMemory } from '../../../../src/protocols/store/group/votes/vote-memory.ts';
import { clientOf, type GroupNode, GroupWorld, votesOn } from './group-world.ts';

const reducers = () => [new CounterReducer()];

async function found(validators: number, f: number) {
  const group = new GroupWorld({ seed: 1, validators, f, reducers });
  const nodes = [...(await group.found())] as [GroupNode, GroupNode, GroupNode, GroupNode];
  const { world } = group;
  const within = { timeoutMs: 8_000 };
  const outcome = (asked: Promise<unknown>) => world.settled(asked.catch((error) => error.code));
  const add = (node: GroupNode) =>
    outcome(clientOf(node).submit({ kind: 'counter.add', name: 'c', amount: 1 } as never, within));
  const read = (node: GroupNode, options = {}) =>
    outcome(clientOf(node).query({ kind: 'counter.value', name: 'c' } as never, { ...within, ...options }));
  const kill = (...some: GroupNode[]) => {
    for (const node of some) world.crash(node.network);
    for (const node of some) group.silence(node);
  };
  const start = (before: Pick<GroupNode, 'identity' | 'disk' | 'memory'>) =>
    group.start(before.identity, { founder: true, before });
  await add(nodes[0]);
  await world.run(2_000);
  return { group, world, nodes, add, read, kill, start };
}

const snapshotOf = ({ identity, disk, memory }: GroupNode) => ({ identity, disk: disk.copy(), memory: { ...memory } });
const eventsOf = ({ events }: GroupNode) => events.filter(({ kind }) => kind === 'forgotten' || kind === 'forked');
const counted = (value: number) => ({ ok: true, value });

test('one whose log is older than its own record waits for the intact copy, and votes again in a new epoch', async () => {
  const { world, nodes, add, read, kill, start } = await found(3, 0);
  const [intact, bad, away] = nodes;
  kill(away);
  const { disk } = snapshotOf(bad);
  expect(await add(intact)).toMatchObject({ ok: true });
  kill(intact, bad);
  const [forgetful, returned] = [await start({ ...bad, disk }), await start(away)];
  expect(await read(returned)).toBe('NO_QUORUM');
  expect(forgetful.ordering.standing).toEqual({ hasForgotten: true });

  const last = await start(intact);
  await world.until(() => last.ordering.present.length === 3, 30_000);
  expect(forgetful.ordering.standing).toEqual({});
  expect(last.ordering.group).toMatchObject({ epoch: 1, validators: last.ordering.definition?.founders.validators });
  kill(last);
  expect(await add(returned)).toMatchObject({ ok: true });
  expect(await read(forgetful)).toEqual(counted(3));
});

test('the intact one keeps its copy through a restart, and learns of the fork from a third', async () => {
  const { world, nodes, add, kill, start } = await found(3, 0);
  const [intact, bad, away] = nodes;
  kill(away);
  const snapshot = snapshotOf(bad);
  await add(intact);
  await world.run(100);
  kill(intact, bad);
  const [forgetful, returned] = [await start(snapshot), await start(away)];
  expect(await add(returned)).toMatchObject({ ok: true });
  kill(forgetful);

  let keeper = await start(intact);
  await world.until(() => keeper.ordering.standing.fork !== undefined, 30_000);
  expect(eventsOf(keeper)).toEqual([{ kind: 'forked', fork: { forgetful: bad.id, intact: keeper.id } }]);
  kill(keeper, returned);
  keeper = await start(keeper);
  expect(keeper.ordering.standing).toEqual({ fork: { forgetful: bad.id, intact: keeper.id } });
  expect(keeper.ordering.validator).toBeUndefined();
});

test('one that was only cut off keeps its copy too', async () => {
  const { world, nodes, add, kill, start } = await found(3, 0);
  const [intact, bad, away] = nodes;
  kill(away);
  const snapshot = snapshotOf(bad);
  await add(intact);
  await world.run(100);
  const { executed } = intact.ordering.validator!.replica.status();
  kill(bad);
  world.pause(intact.network);
  await start(snapshot);
  const returned = await start(away);
  for (let count = 0; count < 3; count++) expect(await add(returned)).toMatchObject({ ok: true });
  await world.run(5_000);
  const { replica } = intact.ordering.validator!;
  world.resume(intact.network);
  await world.until(() => intact.ordering.standing.fork?.forgetful === bad.id, 30_000);
  expect(replica.status().executed).toBe(executed);
});

test('where validators may lie, one with an older disk takes a new seat', async () => {
  const { world, nodes, add, kill, start } = await found(4, 1);
  const [first, bad] = nodes;
  const snapshot = snapshotOf(bad);
  await add(first);
  kill(bad);
  const forgetful = await start(snapshot);
  await world.until(() => first.ordering.group?.epoch === 1 && first.ordering.present.length === 4, 30_000);
  expect(eventsOf(forgetful)).toMatchObject([{ kind: 'forgotten' }]);
});

/** One validator founds the group, and adds others. It then renews their seats, so that there are two proofs. */
async function grow(others: number, f: number) {
  const scene = await found(1, 0);
  const { group, world, nodes, add } = scene;
  const [founder] = nodes;
  const peers: GroupNode[] = [];
  while (peers.length < others) peers.push(await group.join(peers.length));
  const all = [founder, ...peers].map(({ id }) => id);
  await world.settled(founder.ordering.reconfigure(all, f));
  await world.until(() => founder.ordering.present.length === all.length, 30_000);
  await world.settled(Promise.all([founder, ...peers].map(({ ordering }) => ordering.reconfigure(all, f))));
  await add(founder);
  await world.run(2_000);
  return { ...scene, founder, peers };
}

test.each([
  { others: 2, f: 0 },
  { others: 3, f: 1 },
])('a founder that has only its key does not decide alone once it has heard of others: %o', async ({ others, f }) => {
  const { group, world, founder, peers, add, read, kill } = await grow(others, f);
  kill(founder, ...peers);
  const returned: GroupNode[] = [];
  for (const before of peers) returned.push(await group.start(before.identity, { before }));
  const forgetful = await group.start(founder.identity);
  // The peers have sent only their last proof, which the founder cannot check without the others.
  await world.until(() => forgetful.ordering.group?.epoch === 0, 30_000);
  for (const { network } of returned) world.pause(network);
  expect(await add(forgetful)).toBe('NO_QUORUM');
  for (const { network } of returned) world.resume(network);
  await world.until(() => forgetful.ordering.present.length === others + 1, 90_000);
  expect(await read(forgetful)).toEqual(counted(2));
  expect(eventsOf(forgetful)).toMatchObject([{ kind: 'forgotten' }]);
});

test.each([
  { others: 2, f: 0, isApart: true },
  { others: 2, f: 0, isApart: false },
  { others: 3, f: 1, isApart: true },
  { others: 3, f: 1, isApart: false },
])('a named founder that decides alone on an empty disk keeps its copy: %o', async ({ others, f, isApart }) => {
  const { group, world, founder, peers, add, kill } = await grow(others, f);
  kill(founder, ...(isApart ? peers : []));
  const forgetful = await group.start(founder.identity, { founder: true });
  expect(await add(forgetful)).toMatchObject({ ok: true });
  if (isApart) for (const before of peers) await group.start(before.identity, { before });
  await world.until(() => eventsOf(forgetful).length > 0, 30_000);
  expect(eventsOf(forgetful)).toEqual([{ kind: 'forked', fork: { forgetful: founder.id, intact: founder.id } }]);
});

test('a liar can neither unseat a validator nor make one keep its copy', async () => {
  const { world, nodes, add } = await found(4, 1);
  const [victim, liar, third] = nodes;
  const runtime = { clock: world.clock, rng: world.rng, onError: expect.unreachable } as never;
  const start = { id: 2 ** 52, from: origin, abstains: false, firstEpoch: 0, isAlone: false };
  const lie: Note = {
    group: victim.ordering.definition!.id,
    call: 0,
    answers: 0,
    knowsEpoch: true,
    epoch: 0,
    objects: lastIdOf(new VoteMemory(victim.id, runtime, votesOn(victim.memory)).own),
    wasAlone: true,
    histories: [liar, third].map(({ id }) => ({ node: id, starts: [start], reached: { ...origin, seq: 99 } })),
  };
  const send = async ({ network }: GroupNode, note: Note) => {
    const channel = await world.settled(network.open(victim.id, pbftProtocol));
    channel.send(encodeNote(note));
    await world.run(500);
  };
  await send(liar, lie);
  expect(await add(victim)).toMatchObject({ ok: true });
  expect(eventsOf(victim)).toEqual([]);
  // Two are more than the group tolerates.
  await send(third, { ...lie, histories: [] });
  expect(eventsOf(victim)).toMatchObject([{ kind: 'forked' }]);
});

test('validators that meet again without a quorum still answer reads that may be stale', async () => {
  const { group, world, nodes, read, kill } = await found(4, 1);
  const client = await group.join(1);
  expect(await read(client)).toEqual(counted(1));
  kill(nodes[2], nodes[3]);
  await world.run(10_000);
  expect(await read(client, { consistency: 'local' })).toEqual(counted(1));
});

test('any bytes are a note or are refused', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
      const packet = encodeMessage({ type: 'statePart', seq: 0, part: 2, bytes });
      const note = decodeNote(packet);
      expect(note && Buffer.from(encodeNote(note))).toEqual(note && Buffer.from(packet));
    }),
  );
});
