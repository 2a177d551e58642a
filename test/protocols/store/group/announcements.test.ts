/** Two groups of validators, founded apart, in one mesh. */
import { describe, expect, test } from 'vitest';
import { isQuorateError } from '../../../../src/base/errors.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { realClock } from '../../../../src/base/runtime/clock.ts';
import type { Value } from '../../../../src/base/value.ts';
import { CounterReducer } from '../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { FeedEntries } from '../../../../src/protocols/sharing/feed-entries.ts';
import {
  GroupAnnouncements,
  type PresentGroup,
  presentGroups,
} from '../../../../src/protocols/store/group/announcements.ts';
import { exchange, storeOf } from '../../../crdt/feeds/feed-harness.ts';
import { rethrow, ScriptedMembership } from '../../registry/harness.ts';
import { clientOf, type GroupNode, GroupWorld } from './group-world.ts';

const ids = Array.from({ length: 8 }, (_, index) => createIdentity(new Uint8Array(32).fill(index + 1)).id);
const claim = (group: number, members: readonly number[], f: number, since: number): Value => ({
  g: new Uint8Array(32).fill(group),
  v: members.map((index) => ids[index] as NodeId),
  f,
  s: since,
});
const order = (entries: readonly (readonly [number, Value])[]): string[] =>
  presentGroups(new Map(entries.map(([author, value]) => [ids[author] as NodeId, value]))).map(({ group }) =>
    group.slice(0, 2),
  );

describe('which group stands', () => {
  test('the one whose quorum is larger, then the older, then the lower id', () => {
    const four = [0, 1, 2].map((author, index) => [author, claim(9, [0, 1, 2, 3], 1, 500 + index)] as const);
    const alone = [4, claim(1, [4], 0, 0)] as const;
    expect(order([alone, ...four])).toEqual(['09', '01']);
    expect(order([alone, [5, claim(2, [5], 0, 5)]])).toEqual(['01', '02']);
    expect(order([[5, claim(2, [5], 0, 0)], alone])).toEqual(['01', '02']);
  });

  test('a group counts when a quorum of its validators speak for it, each for itself and alike', () => {
    const members = [0, 1, 2, 3];
    expect(order([0, 1].map((author) => [author, claim(9, members, 1, 0)]))).toEqual([]);
    // A liar speaks for others, who say nothing or something else.
    expect(
      order([
        [4, claim(9, members, 1, 0)],
        [0, claim(9, members, 1, 0)],
        [1, claim(8, members, 1, 0)],
      ]),
    ).toEqual([]);
    expect(order([[4, claim(9, [4, 4, 4, 4], 1, 0)]])).toEqual([]);
    expect(order([[4, claim(9, [4], 1, 0)]])).toEqual([]);
    for (const nonsense of [
      undefined,
      1,
      {},
      { g: 'x', v: [], f: 0, s: 0 },
      { ...(claim(9, [4], 0, 0) as object), s: 0.5 },
    ]) {
      expect(order([[4, nonsense as Value]])).toEqual([]);
    }
  });

  test('one liar cannot make its group older than a quorum says it is', () => {
    const entries = [0, 1, 2].map(
      (author) => [ids[author] as NodeId, claim(9, [0, 1, 2, 3], 1, author * 100)] as const,
    );
    const [group] = presentGroups(new Map(entries)) as [PresentGroup];
    expect(group.since).toBe(200);
  });
});

describe('a node that catches up with the feed of a rival', () => {
  function validator(name: string, group: string, since: number) {
    const feeds = storeOf(name);
    const membership = new ScriptedMembership(feeds.self);
    const entries = new FeedEntries({ store: 'entries', feeds, membership, clock: realClock, onError: rethrow });
    const told: (boolean | undefined)[] = [];
    const announcements = new GroupAnnouncements({
      entries,
      clock: realClock,
      own: () => group.repeat(32),
      pinned: false,
      onEntries: () => undefined,
      onChange: (splitBrain) => told.push(splitBrain?.givesWay),
    });
    const claim = (isBlank: boolean): void => {
      announcements.claim({ group: group.repeat(32), validators: [feeds.self], f: 0, since, isBlank });
      feeds.flush();
    };
    return { feeds, membership, announcements, told, claim };
  }

  test.each([
    { history: 'was blank at first', isGivenUp: false, told: [true] },
    { history: 'has been given up', isGivenUp: true, told: [] },
  ])('judges it as it is now, although it $history', ({ isGivenUp, told }) => {
    const [older, younger] = [validator('older', '01', 1), validator('younger', '02', 2)];
    younger.claim(false);
    older.claim(!isGivenUp);
    if (isGivenUp) older.announcements.withdraw();
    else older.claim(false);
    older.feeds.flush();
    younger.membership.become(older.feeds.self, 'alive');
    exchange(older.feeds, younger.feeds);
    younger.announcements.stop();
    expect(younger.told).toEqual(told);
  });
});

describe('two laptops that each founded a group, and meet', () => {
  const add = (node: GroupNode, options = {}) =>
    clientOf(node).submit({ kind: 'counter.add', name: 'c', amount: 1 } as never, options);
  const read = (node: GroupNode) => clientOf(node).query({ kind: 'counter.value', name: 'c' } as never);
  const second = createIdentity(new Uint8Array(32).fill(50));
  const alone = { founders: { validators: [second.id], f: 0 } };

  test('one gives way: it grants nothing more, says so, and can still be read', async () => {
    const group = new GroupWorld({ seed: 1, reducers: () => [new CounterReducer()], validators: 1, f: 0 });
    const { world } = group;
    const [older] = (await group.found()) as [GroupNode];
    await world.settled(add(older));
    const younger = await group.start(second, { options: alone });
    const refused = await world.settled(add(younger).catch((error: unknown) => error));
    if (!isQuorateError(refused, 'REJECTED')) throw refused;
    expect(refused.data).toMatchObject({ reason: 'two-groups', validators: [older.id] });
    expect(await world.settled(read(younger))).toEqual({ ok: true, value: 0 });
    expect(await world.settled(add(older))).toEqual({ ok: true, value: 2 });
    const told = (node: GroupNode) =>
      node.events.flatMap((event) => (event.kind === 'splitBrain' ? [event.splitBrain?.givesWay] : []));
    expect([told(older), told(younger)]).toEqual([[false], [true]]);
    // A node that joins now follows the one that stands.
    const late = await group.join(3);
    expect(await world.settled(add(late))).toEqual({ ok: true, value: 3 });
    // A restart without founders of its own joins them.
    const joined = await group.restart(younger);
    expect(await world.settled(add(joined))).toEqual({ ok: true, value: 4 });
  });

  test('a pinned group never gives way', async () => {
    const group = new GroupWorld({ seed: 2, reducers: () => [new CounterReducer()], validators: 1, f: 0 });
    const { world } = group;
    const [older] = (await group.found()) as [GroupNode];
    const { definition } = older.ordering;
    const other = await group.start(second, { options: alone });
    const pinned = Buffer.from(other.ordering.definition?.id ?? []).toString('hex');
    expect(definition).toBeDefined();
    const again = await group.restart(other, { ...alone, pinned });
    expect(await world.settled(add(again))).toEqual({ ok: true, value: 1 });
    expect(again.ordering.splitBrain?.givesWay).toBe(false);
  });

  test('the one that gave way goes on when the other has been gone for a minute', async () => {
    const group = new GroupWorld({ seed: 3, reducers: () => [new CounterReducer()], validators: 1, f: 0 });
    const { world } = group;
    const [older] = (await group.found()) as [GroupNode];
    const younger = await group.start(second, { options: alone });
    expect(younger.ordering.splitBrain?.givesWay).toBe(true);
    group.silence(older);
    await world.run(30_000);
    expect(younger.ordering.splitBrain?.givesWay).toBe(true);
    await world.run(31_000);
    expect(await world.settled(add(younger))).toEqual({ ok: true, value: 1 });
  });

  test('the one that gave way is followed again after a restart, when the other has ended', async () => {
    const group = new GroupWorld({ seed: 4, reducers: () => [new CounterReducer()], validators: 1, f: 0 });
    const { world } = group;
    const [older] = (await group.found()) as [GroupNode];
    const younger = await group.start(second, { options: alone });
    expect(younger.ordering.splitBrain?.givesWay).toBe(true);
    // Time enough to learn about the other group.
    await world.run(5_000);
    world.crash(older.network);
    group.silence(older);
    const again = await group.restart(younger);
    expect(await world.settled(add(again))).toEqual({ ok: true, value: 1 });
  });
});
