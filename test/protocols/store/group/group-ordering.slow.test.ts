/** Order by validators, over the simulated network: real drivers, links and wire; time and faults are the test's. */
import { describe, expect, test } from 'vitest';
import { isQuorateError } from '../../../../src/base/errors.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { CounterReducer } from '../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { LockReducer } from '../../../../src/protocols/coordination/primitives/locks/reducer.ts';
import { FatalApplicationError } from '../../../../src/protocols/pbft/application.ts';
import { defineGroup, encodeDefinition } from '../../../../src/protocols/store/group/definition.ts';
import { GroupValidators } from '../../../../src/protocols/store/group/group-validators.ts';
import { SmallDisk } from '../../small-disk.ts';
import { clientOf, type GroupNode, GroupWorld } from './group-world.ts';

const reducers = () => [new CounterReducer()];
const add = (node: GroupNode, amount: number, options = {}) =>
  clientOf(node).submit({ kind: 'counter.add', name: 'c', amount } as never, options);
const value = (node: GroupNode, options = {}) =>
  clientOf(node).query({ kind: 'counter.value', name: 'c' } as never, options);

describe('a group of validators', () => {
  test('orders the commands of validators and of nodes that learnt the group', async () => {
    const group = new GroupWorld({ seed: 1, reducers });
    const nodes = await group.found();
    const client = await group.join(1);
    const { world } = group;
    await world.settled(add(nodes[0] as GroupNode, 5));
    await world.settled(add(client, 7));
    expect(await world.settled(value(nodes[3] as GroupNode))).toEqual({ ok: true, value: 12 });
    expect(await world.settled(value(client, { consistency: 'local' }))).toMatchObject({ ok: true });
    expect(client.ordering.group?.validators).toEqual([...group.founders].sort());
    expect(group.nodes.flatMap(({ misbehaved }) => misbehaved)).toEqual([]);
  });

  test('goes on when the primary is killed, and takes it back with the promises of its disk', async () => {
    const group = new GroupWorld({ seed: 2, reducers });
    const nodes = await group.found();
    const { world } = group;
    await world.settled(add(nodes[0] as GroupNode, 1));
    const [primaryId] = [...group.founders].sort();
    const primary = nodes.find(({ id }) => id === primaryId) as GroupNode;
    const others = nodes.filter((node) => node !== primary);
    world.crash(primary.network);
    const before = world.now;
    await world.settled(add(others[0] as GroupNode, 10));
    expect(world.now - before).toBeLessThan(2_000);
    const again = await group.start(primary.identity, { founder: true, before: primary });
    await world.settled(add(again, 100));
    expect(await world.settled(value(others[1] as GroupNode))).toEqual({ ok: true, value: 111 });
    await world.until(
      () => again.ordering.validator?.replica.status().view === others[0]?.ordering.validator?.replica.status().view,
      20_000,
    );
    expect(again.ordering.validator?.replica.status().executed).toBe(
      others[0]?.ordering.validator?.replica.status().executed,
    );
  });

  test('goes on by itself when its disk was full, and has forgotten nothing', async () => {
    const group = new GroupWorld({ seed: 5, validators: 1, f: 0, reducers });
    const disk = new SmallDisk();
    const identity = createIdentity(new Uint8Array(32).fill(1));
    const before = { disk, memory: { definition: undefined, validated: undefined } };
    const node = await group.start(identity, { founder: true, before });
    const { world } = group;
    await world.settled(add(node, 1));
    disk.isFull = true;
    const why = { message: expect.stringContaining('the disk is full. Free some space.') };
    await expect(world.settled(add(node, 10, { timeoutMs: 2_000 }))).rejects.toMatchObject(why);
    expect(node.ordering.failure?.message).toMatch(/the disk is full. Free some space. All acknowledged records/);
    await world.run(12_000);
    expect(node.ordering.failure).toBeDefined();
    disk.isFull = false;
    await world.run(6_000);
    expect(node.ordering.failure).toBeUndefined();
    await world.settled(add(node, 100));
    // The command that was under way may have run since, or not.
    expect([101, 111]).toContain(((await world.settled(value(node))) as { value: number }).value);
    expect(node.events.filter(({ kind }) => kind === 'failed')).toHaveLength(1);
  });

  /** Returns a lone validator whose disk has just failed a write, and is sound again. */
  async function afterFailedWrite(code: string) {
    const group = new GroupWorld({ seed: 5, validators: 1, f: 0, reducers });
    const disk = new SmallDisk();
    const before = { disk, memory: { definition: undefined, validated: undefined } };
    const node = await group.start(createIdentity(new Uint8Array(32).fill(1)), { founder: true, before });
    await group.world.settled(add(node, 1));
    disk.writeError = code;
    await expect(group.world.settled(add(node, 10, { timeoutMs: 500 }))).rejects.toThrow();
    disk.writeError = undefined;
    return { node, world: group.world };
  }

  test.each(['EIO', 'EFBIG', 'EROFS', 'ETIMEDOUT'])('reopens its log after a failed write: %s', async (code) => {
    const { node, world } = await afterFailedWrite(code);
    expect(node.ordering.failure?.message).not.toContain('start again');
    expect(node.ordering.standing.needsRestart).toBeUndefined();
    await world.run(6_000);
    expect(node.ordering.failure).toBeUndefined();
    await world.settled(add(node, 100));
    expect([101, 111]).toContain(((await world.settled(value(node))) as { value: number }).value);
  });

  test('begins no new log if its folder is gone', async () => {
    const { node, world } = await afterFailedWrite('ENOENT');
    await world.run(20_000);
    expect(node.ordering.failure?.message).toContain('start again');
  });

  test('starts on a full disk, and decides when there is room', async () => {
    const group = new GroupWorld({ seed: 5, validators: 1, f: 0, reducers });
    const disk = new SmallDisk();
    disk.isFull = true;
    const before = { disk, memory: { definition: undefined, validated: undefined } };
    const node = await group.start(createIdentity(new Uint8Array(32).fill(1)), { founder: true, before });
    expect(node.ordering.failure?.message).toMatch(/no space left/);
    disk.isFull = false;
    await group.world.run(6_000);
    await group.world.settled(add(node, 1));
  });

  test.each(['EMFILE', 'ENFILE'])('decides again after its log could not be opened for a while: %s', async (code) => {
    const group = new GroupWorld({ seed: 5, validators: 1, f: 0, reducers });
    const disk = new SmallDisk();
    disk.isFull = true;
    const before = { disk, memory: { definition: undefined, validated: undefined } };
    const node = await group.start(createIdentity(new Uint8Array(32).fill(1)), { founder: true, before });
    disk.isFull = false;
    disk.syncError = code;
    await group.world.run(6_000);
    expect(node.ordering.failure?.message).toContain(code);
    disk.syncError = undefined;
    await group.world.run(6_000);
    expect(node.ordering.failure).toBeUndefined();
    await group.world.settled(add(node, 1));
  });

  test('without a quorum says which validators are missing, within the deadline', async () => {
    const group = new GroupWorld({ seed: 3, reducers });
    const nodes = await group.found();
    const gone = nodes.slice(2).map(({ id }) => id);
    const { world } = group;
    await world.settled(add(nodes[0] as GroupNode, 1));
    for (const dead of nodes.slice(2)) world.crash(dead.network);
    const failure = await world.settled(
      add(nodes[0] as GroupNode, 1, { timeoutMs: 3_000 }).catch((error: unknown) => error),
    );
    if (!isQuorateError(failure, 'UNKNOWN_OUTCOME')) throw failure;
    expect(failure.data['silent']).toEqual(gone.toSorted());
    const reading = value(nodes[0] as GroupNode, { timeoutMs: 3_000 }).catch((error: unknown) => error);
    const unread = await world.settled(reading);
    if (!isQuorateError(unread, 'NO_QUORUM')) throw unread; // A read changes nothing, so its outcome is never unknown.
    // Those that live are named in no error, however often this node has asked them the same.
    const later = await world.settled(add(nodes[0] as GroupNode, 1, { timeoutMs: 20_000 }).catch((error) => error));
    expect(later).toMatchObject({ code: 'NO_QUORUM', data: { silent: gone.toSorted() } });
    const fresh = await group.join(2, { founders: { validators: group.founders, f: 1 } });
    const unsent = await world.settled(add(fresh, 1, { timeoutMs: 2_000 }).catch((error: unknown) => error));
    expect(unsent).toMatchObject({ code: 'NO_QUORUM', data: { silent: gone.toSorted() } });
    const outside = await world.settled(add(fresh, 1, { timeoutMs: 20_000 }).catch((error: unknown) => error));
    expect(outside).toMatchObject({ code: 'NO_QUORUM', data: { silent: gone.toSorted() } });
  });

  test('peers do not overrule the founders that a node was given', async () => {
    const group = new GroupWorld({ seed: 9, reducers });
    await group.found();
    const identity = createIdentity(new Uint8Array(32).fill(77));
    const alone = { founders: { validators: [identity.id], f: 0 } };
    // Its peers tell it of their group before it has even started.
    const own = await group.start(identity, { options: alone });
    expect(own.ordering.definition?.founders.validators).toEqual([identity.id]);
    await group.world.run(5_000);
    expect(own.ordering.definition?.founders.validators).toEqual([identity.id]);
  });

  test('stopping waits until the group is on disk', async () => {
    const group = new GroupWorld({ seed: 10, reducers });
    const { ordering, memory } = await group.join(1);
    const { promise, resolve } = Promise.withResolvers<void>();
    memory.slowly = promise;
    await group.found();
    await group.world.until(() => ordering.definition !== undefined, 20_000);
    let hasStopped = false;
    const stopping = ordering.stop().then(() => {
      hasStopped = true;
    });
    await group.world.run(1_000);
    expect({ hasStopped, definition: memory.definition }).toEqual({ hasStopped: false, definition: undefined });
    resolve();
    await stopping;
    expect(memory.definition).toBeDefined();
  });

  test('validators are replaced at run time; a newcomer learns of it with proof', async () => {
    const group = new GroupWorld({ seed: 4, reducers, trustChanges: true });
    const nodes = await group.found();
    const { world } = group;
    const first = await group.join(5);
    await world.settled(add(first, 3));
    const wanted = [...group.founders.slice(1), first.id];
    await world.settled((nodes[1] as GroupNode).ordering.reconfigure(wanted, 1));
    await world.until(() => first.ordering.validator?.group.epoch === 1, 60_000);
    expect(first.ordering.validator?.group.validators).toEqual(wanted);
    const later = await group.join(6);
    await world.settled(add(later, 4));
    expect(await world.settled(value(later))).toEqual({ ok: true, value: 7 });
    await world.until(() => later.ordering.group?.epoch === 1, 60_000);
  });

  test.each([
    { what: 'is refused', f: 5, trusting: 4 },
    { what: 'finds no quorum', f: 0, trusting: 2 },
  ])('a vote that $what is not seconded back and forth', async ({ f, trusting }) => {
    const group = new GroupWorld({ seed: 10, reducers });
    for (let n = 1; n <= 4; n++) {
      const identity = createIdentity(new Uint8Array(32).fill(n));
      await group.start(identity, { founder: true, options: { trustChanges: n <= trusting } });
    }
    const voter = group.nodes[0] as GroupNode;
    await group.world.settled(voter.ordering.reconfigure(group.founders.slice(1), f).catch(() => undefined));
    for (let n = 0; n < 5; n++) await group.world.settled(add(voter, 1));
    const votes = voter.executed.filter(({ request }) => request.operation.kind === 'reconfigure');
    expect(votes).toHaveLength(f === 0 ? trusting : 1);
  });

  test('a change with too high an f is refused before anybody votes', async () => {
    const group = new GroupWorld({ seed: 12, validators: 1, f: 0, reducers });
    const [node] = (await group.found()) as [GroupNode];
    const change = new GroupValidators(node.ordering, String).add(createIdentity().id, { f: 1 });
    const failure = await group.world.settled(change.catch((error: unknown) => error));
    expect(failure).toMatchObject({ code: 'INVALID_ARGUMENT', data: { minimum: 4 } });
  });

  test.each([
    [1, 2],
    [2, 1],
  ])('simultaneous votes of nodes %i and %i for different validators do not alternate', async (a, b) => {
    const group = new GroupWorld({ seed: 10, reducers });
    for (let n = 1; n <= 4; n++) {
      const identity = createIdentity(new Uint8Array(32).fill(n));
      await group.start(identity, { founder: true, options: { trustChanges: n === a + 1 || n === b + 1 } });
    }
    const voters = [group.nodes[a], group.nodes[b]] as [GroupNode, GroupNode];
    await group.world.settled(Promise.all(voters.map((voter) => add(voter, 1))));
    // Under load, both votes land in one batch, and so do the votes that second them.
    let isBusy = true;
    const load = async (node: GroupNode): Promise<void> => {
      while (isBusy) await add(node, 1);
    };
    const loads = group.nodes.flatMap((node) => [1, 2, 3, 4].map(() => load(node)));
    await group.world.run(5);
    const sets = [group.founders.slice(1), group.founders.slice(2)];
    await group.world.settled(Promise.all(voters.map(({ ordering }, n) => ordering.reconfigure(sets[n] ?? [], 0))));
    for (let n = 0; n < 10; n++) await group.world.settled(add(voters[0], 1));
    isBusy = false;
    await group.world.settled(Promise.all(loads));
    await group.world.run(12_000); // Nor do they when an outranked vote gets its turn.
    const votes = voters[0].executed.filter(({ request }) => request.operation.kind === 'reconfigure');
    expect(votes.length).toBeLessThanOrEqual(5);
    expect(voters[0].ordering.validator?.votesLike(voters[1].id)).toBe(true);
  });

  test.each([
    [1, 2],
    [2, 1],
  ])('a vote that is corrected at once is seconded too (%i, then %i)', async (first, second) => {
    const group = new GroupWorld({ seed: 10, reducers });
    for (let n = 1; n <= 4; n++) {
      const identity = createIdentity(new Uint8Array(32).fill(n));
      await group.start(identity, { founder: true, options: { trustChanges: n === 2 } });
    }
    const [voter, trusting, third] = group.nodes as [GroupNode, GroupNode, GroupNode];
    const vote = ({ ordering }: GroupNode, from: number) =>
      group.world.settled(ordering.reconfigure(group.founders.slice(from), 0));
    await vote(voter, first);
    await vote(voter, second);
    await vote(third, second);
    await group.world.until(() => trusting.ordering.validator?.nextGroup !== undefined, 20_000);
    expect(trusting.ordering.validator?.nextGroup?.validators).toEqual(group.founders.slice(second));
  });

  test('a validator that fails while it replays its log does not count as running', async () => {
    let isBroken = false;
    class Fragile extends CounterReducer {
      override apply(...given: Parameters<CounterReducer['apply']>) {
        if (isBroken) throw new FatalApplicationError('The code is missing.');
        return super.apply(...given);
      }
    }
    const group = new GroupWorld({ seed: 11, validators: 1, f: 0, reducers: () => [new Fragile()] });
    const [node] = (await group.found()) as [GroupNode];
    await group.world.settled(add(node, 1));
    isBroken = true;
    await expect(group.restart(node)).rejects.toThrow('The code is missing.');
    expect(group.nodes[1]?.events.map(({ kind }) => kind)).toEqual(['learned', 'failed']);
  });

  test('a vote for other validators ends at its own deadline, and says what became of it', async () => {
    const group = new GroupWorld({ seed: 8, reducers });
    const nodes = await group.found();
    const { world } = group;
    const voter = nodes[0] as GroupNode;
    await world.settled(add(voter, 1));
    for (const dead of nodes.slice(2)) world.crash(dead.network);
    const before = world.now;
    const vote = voter.ordering.reconfigure(group.founders.slice(1), 0, { timeoutMs: 700 });
    const failure = await world.settled(vote.catch((error: unknown) => error));
    expect(failure).toMatchObject({ code: 'UNKNOWN_OUTCOME' });
    expect(world.now - before).toBeLessThan(1_000);
  });

  test('nobody knows of validators: an error that says so, at the deadline', async () => {
    const group = new GroupWorld({ seed: 5, reducers });
    const alone = await group.join(1);
    const before = group.world.now;
    const failure = await group.world.settled(add(alone, 1, { timeoutMs: 7_500 }).catch((error: unknown) => error));
    if (!isQuorateError(failure, 'NO_VALIDATORS')) throw failure;
    expect(failure.message).toContain('within 7.5 s');
    expect(group.world.now - before).toBeGreaterThanOrEqual(7_500);
  });
});

describe('a node that was away while all validators were replaced', () => {
  test('hears from any peer who rules now, with proof', async () => {
    const group = new GroupWorld({ seed: 6, reducers, validators: 1, f: 0, trustChanges: true });
    const [founder] = await group.found();
    const { world } = group;
    const heir = await group.join(1);
    await world.settled(add(heir, 3));
    await world.settled((founder as GroupNode).ordering.reconfigure([heir.id], 0));
    await world.until(() => heir.ordering.validator?.group.epoch === 1, 60_000);
    await world.settled(add(heir, 4));
    world.crash((founder as GroupNode).network);
    // It was told of the founder only, who is gone.
    const late = await group.join(2, { founders: { validators: group.founders, f: 0 } });
    expect(await world.settled(value(late))).toEqual({ ok: true, value: 7 });
  });
});

describe('a node that becomes a validator while a deadline is pending', () => {
  test('sees to it that it is kept', async () => {
    const withGrants = () => [new LockReducer()];
    const group = new GroupWorld({ seed: 9, reducers: withGrants, validators: 1, f: 0, trustChanges: true });
    const [founder] = (await group.found()) as [GroupNode];
    const { world } = group;
    const heir = await group.join(1);
    const limits = { permits: 1, count: 1, leaseMs: 30_000, waitMs: 0 };
    const lock = { kind: 'grant.acquire', name: 'l', id: '0'.repeat(32), sort: 'lock', ...limits };
    await world.settled(clientOf(heir).submit(lock as never));
    // It follows already before its epoch begins.
    await world.settled(founder.ordering.reconfigure([heir.id], 0));
    await world.until(() => heir.ordering.validator?.group.epoch === 1, 20_000);
    world.crash(founder.network);
    const holders = async (): Promise<unknown> => {
      const query = { kind: 'grant.inspect', name: 'l' };
      return world.settled(clientOf(heir).query(query as never, { consistency: 'local' }));
    };
    expect(await holders()).toMatchObject({ value: { holders: [{}] } });
    await world.run(40_000);
    expect(await holders()).toEqual({ ok: true, value: undefined });
  });
});

describe('a mesh without validators', () => {
  test('gets one when somebody founds the group for a node that runs already', async () => {
    const group = new GroupWorld({ seed: 8, reducers, validators: 1, f: 0 });
    const first = await group.join(1);
    first.memory.definition = encodeDefinition(defineGroup('test', [first.id], 0));
    const second = await group.join(2);
    await group.world.settled(add(second, 3));
    expect(first.ordering.validator?.group.validators).toEqual([first.id]);
  });
});

describe('a group without any of its founders', () => {
  test('starts again when all of it was stopped', async () => {
    const group = new GroupWorld({ seed: 7, reducers, validators: 1, f: 0, trustChanges: true });
    const [founder] = await group.found();
    const { world } = group;
    const heir = await group.join(1);
    await world.settled(add(heir, 3));
    await world.settled((founder as GroupNode).ordering.reconfigure([heir.id], 0));
    await world.until(() => heir.ordering.validator?.group.epoch === 1, 60_000);
    await world.settled(add(heir, 4));
    // The validator's own client knows at once who rules.
    await world.until(() => heir.ordering.group?.epoch === 1, 1_000);
    world.crash((founder as GroupNode).network);
    world.crash(heir.network);
    const options = { founders: { validators: group.founders, f: 0 } };
    const again = await group.start(heir.identity, { before: heir, options });
    expect(again.ordering.group?.epoch).toBe(1);
    expect(await world.settled(value(again))).toEqual({ ok: true, value: 7 });
  });
});
