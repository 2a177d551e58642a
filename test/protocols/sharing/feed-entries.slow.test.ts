import { describe, expect, it } from 'vitest';
import { realClock } from '../../../src/base/runtime/clock.ts';
import type { FeedStore } from '../../../src/crdt/feeds/feed-store.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { FeedEntries } from '../../../src/protocols/sharing/feed-entries.ts';
import { exchange, storeOf } from '../../crdt/feeds/feed-harness.ts';
import { rethrow, ScriptedMembership } from '../registry/harness.ts';

function sides(): {
  readonly here: FeedStore;
  readonly there: FeedStore;
  readonly membership: ScriptedMembership;
  readonly entries: FeedEntries;
  readonly told: string[];
} {
  const [here, there] = [storeOf('here'), storeOf('there')];
  const membership = new ScriptedMembership(here.self);
  membership.become(there.self, 'alive');
  const entries = new FeedEntries({ store: 'variables', feeds: here, membership, clock: realClock, onError: rethrow });
  const told: string[] = [];
  for (const key of ['x', 'y']) entries.onKey(key, () => told.push(key));
  return { here, there, membership, entries, told };
}

function meet({ here, there }: { readonly here: FeedStore; readonly there: FeedStore }): void {
  here.flush();
  there.flush();
  exchange(here, there);
}

describe('FeedEntries', () => {
  it('shows the entries of its own store, those of others and its own', () => {
    const both = sides();
    const { entries, there, here, told } = both;
    entries.set('x', 1);
    there.set('variables', 'x', 2);
    there.set('entries', 'x', 3);
    meet(both);
    expect(new Map(entries.of('x'))).toEqual(
      new Map([
        [here.self, 1],
        [there.self, 2],
      ]),
    );
    expect(entries.own('x')).toBe(1);
    expect(told).toEqual(['x', 'x']);
    there.delete('variables', 'x');
    meet(both);
    expect([...entries.of('x').keys()]).toEqual([here.self]);
    expect(told).toEqual(['x', 'x', 'x']);
  });

  it('reads what was there before it was made', () => {
    const both = sides();
    both.there.set('variables', 'x', 2);
    meet(both);
    const { here, membership, there } = both;
    const later = new FeedEntries({ store: 'variables', feeds: here, membership, clock: realClock, onError: rethrow });
    expect(later.of('x').get(there.self)).toBe(2);
  });

  it('leaves out nodes that do not answer, and takes them in again as they are then', () => {
    const both = sides();
    const { entries, there, membership, told } = both;
    there.set('variables', 'x', 1);
    there.set('variables', 'y', 1);
    meet(both);
    told.length = 0;
    membership.become(there.self, 'suspect');
    expect(told).toEqual([]);
    membership.become(there.self, 'unreachable');
    expect(told.sort()).toEqual(['x', 'y']);
    expect([...entries.keys()]).toEqual([]);
    there.set('variables', 'x', 2);
    there.delete('variables', 'y');
    meet(both);
    expect(entries.of('x').size).toBe(0);
    membership.become(there.self, 'alive');
    expect(entries.of('x').get(there.self)).toBe(2);
    expect(entries.of('y').size).toBe(0);
  });

  it('counts a node that is not known as a member from when it is', () => {
    const both = sides();
    const stranger = storeOf('stranger');
    stranger.set('variables', 'x', 5);
    meet({ here: both.here, there: stranger });
    expect(both.entries.of('x').size).toBe(0);
    both.membership.become(stranger.self, 'alive');
    expect(both.entries.of('x').get(stranger.self)).toBe(5);
  });

  it('forgets a feed that is dropped', () => {
    const both = sides();
    both.there.set('variables', 'x', 1);
    meet(both);
    both.here.forget(both.there.self);
    expect(both.entries.of('x').size).toBe(0);
    both.membership.become(both.there.self, 'alive');
    expect(both.entries.of('x').size).toBe(0);
  });

  it('remembers nothing of nodes that are gone, whether they are told of as gone before or after', () => {
    const { here, membership } = sides();
    const options = { feeds: here, membership, clock: realClock, onError: rethrow };
    const entries = new FeedEntries({ ...options, store: 'variables' });
    const authors = Array.from({ length: 50 }, (_, round) => {
      const there = storeOf(`node-${round}`);
      there.set('variables', 'x', round);
      membership.become(there.self, 'alive');
      meet({ here, there });
      membership.become(there.self, 'removed');
      expect(entries.isHidden(there.self)).toBe(true);
      here.forget(there.self);
      if (round % 2 === 0) membership.become(there.self, 'removed');
      return there.self;
    });
    expect(authors.filter((author) => entries.isHidden(author))).toEqual([]);
  });

  it('reads what an author changes at once in slices, all of it in the end, and as it is then', async () => {
    const [here, there] = [storeOf('here'), storeOf('there')];
    const membership = new ScriptedMembership(here.self);
    const world = new SimulatedWorld({ seed: 1 });
    const { clock } = world;
    const entries = new FeedEntries({ store: 'variables', feeds: here, membership, clock, onError: rethrow });
    const write = (count: number, change: (key: string) => void): void => {
      for (let n = 0; n < count; n++) change(`k${n}`);
      meet({ here, there });
    };
    for (const state of ['alive', 'unreachable'] as const) {
      membership.become(there.self, state);
      write(12_000, (key) => there.set('variables', key, state));
      write(12_000, (key) => there.set('variables', key, 'last'));
      write(6_000, (key) => there.delete('variables', key));
      await world.run(60_000);
      membership.become(there.self, 'alive');
      expect([...entries.keys()].length).toBe(6_000);
      expect(entries.of('k11999').get(there.self)).toBe('last');
    }
    expect(entries.deferred).toBeGreaterThan(0);
  });

  it('tells a process that has ended from one that may be cut off', () => {
    const { entries, membership, there, here } = sides();
    const accusation = (evidence: 'connection-reset' | 'missed-probes') =>
      ({ accuser: here.self, accused: there.self, incarnation: 0, evidence, at: 0, detail: '' }) as const;
    expect(entries.livenessOf(there.self)).toBe('live');
    membership.become(there.self, 'unreachable');
    expect(entries.livenessOf(there.self)).toBe('silent');
    membership.standing = [accusation('connection-reset'), accusation('missed-probes')];
    expect(entries.livenessOf(there.self)).toBe('silent');
    membership.standing = [accusation('connection-reset')];
    expect(entries.livenessOf(there.self)).toBe('gone');
    membership.become(there.self, 'left');
    expect(entries.livenessOf(there.self)).toBe('gone');
    expect(entries.livenessOf(storeOf('nobody').self)).toBe('unknown');
  });

  it('names the live nodes, and tells when they change, until it is stopped', () => {
    const { entries, membership, there, here, told } = sides();
    let changes = 0;
    entries.onNodes(() => {
      changes += 1;
    });
    membership.become(there.self, 'left');
    expect(entries.nodes()).toEqual([here.self]);
    expect(changes).toBe(1);
    entries.stop();
    membership.become(there.self, 'alive');
    entries.set('x', 1);
    expect([changes, told]).toEqual([1, []]);
  });
});
