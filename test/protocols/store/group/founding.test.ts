import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { Founding, type ListedAddress, promiseMs } from '../../../../src/protocols/store/group/founding.ts';
import { seeds } from '../../../simulation/seeds.ts';

const [a, b, c] = ['a', 'b', 'c'] as NodeId[] as [NodeId, NodeId, NodeId];
const listOf = (...peers: (NodeId | undefined)[]): ListedAddress[] =>
  peers.map((peer, index) => ({ address: `/dns4/host-${index}/tcp/4700`, peer }));

describe('a host', () => {
  it('whose list names only itself founds at once, but not before its name resolves', () => {
    const host = new Founding(a);
    expect(host.step(listOf(undefined), 0)).toEqual({ kind: 'wait' });
    expect(host.step(listOf(a), 2_000)).toEqual({ kind: 'propose', peers: [] });
  });

  it('does not take the name of a service that leads only to itself for the whole mesh', () => {
    const host = new Founding(a);
    expect(host.step(listOf(a, a), 60_000)).toEqual({ kind: 'wait' });
    expect(host.status(listOf(a, a), 60_000)).toEqual({ hosts: 2, needed: 2, waitingFor: ['/dns4/host-1/tcp/4700'] });
  });

  it('counts a host once, however many addresses lead to it', () => {
    const host = new Founding(a);
    const list = listOf(a, b, b, undefined, undefined);
    host.onConfirmed(b, 0, 0);
    expect(host.step(list, 0)).toEqual({ kind: 'wait' });
  });

  it('proposes when a majority has confirmed, and not on an old confirmation', () => {
    const host = new Founding(a);
    const list = listOf(a, b, undefined);
    expect(host.step(list, 0)).toEqual({ kind: 'ask', peers: [b] });
    host.onConfirmed(b, 0, promiseMs / 2);
    expect(host.step(list, promiseMs / 2)).toEqual({ kind: 'ask', peers: [b] });
    host.onConfirmed(b, promiseMs / 2, promiseMs / 2 + 1);
    expect(host.step(list, promiseMs / 2 + 1)).toEqual({ kind: 'propose', peers: [b] });
  });

  it('gives a host that has not answered one turn to name a group, and does not wait if all have confirmed', () => {
    const [patient, sure] = [new Founding(a), new Founding(a)];
    patient.onConfirmed(b, 0, 0);
    const steps = [0, 2_999, 3_000].map((now) => patient.step(listOf(a, b, undefined), now).kind);
    expect(steps).toEqual(['ask', 'ask', 'propose']);
    for (const peer of [b, c]) sure.onConfirmed(peer, 0, 0);
    expect(sure.step(listOf(a, b, c), 0)).toEqual({ kind: 'propose', peers: [b, c] });
  });

  it('lets the first of the list go first', () => {
    const host = new Founding(b);
    expect([0, 2_999, 3_000].map((now) => host.step(listOf(a, b, c), now).kind)).toEqual(['wait', 'wait', 'ask']);
  });

  it('confirms one listed candidate at a time, and accepts only its proposal', () => {
    const host = new Founding(c);
    expect(host.onAsked(a, listOf(undefined, b, c), 0)).toBe(false);
    const list = listOf(a, b, c);
    expect([host.onAsked(a, list, 0), host.onAsked(b, list, promiseMs - 1)]).toEqual([true, false]);
    expect([host.onAsked(b, list, promiseMs), host.onProposed(a, promiseMs), host.onProposed(b, promiseMs)]).toEqual([
      true,
      false,
      true,
    ]);
  });
});

it.each(seeds(20))('hosts with lists in any order found one group, under loss and delay: seed %i', (seed) => {
  const rng = seededRng(seed);
  for (let run = 0; run < 100; run++) {
    const ids = ['a', 'b', 'c', 'd', 'e'].slice(0, 2 + Math.floor(rng.float() * 4)) as NodeId[];
    const hosts = ids.map((id) => ({
      id,
      core: new Founding(id),
      list: listOf(...ids.toSorted(() => rng.float() - 0.5)),
      startsAt: rng.float() * 4_000,
      group: undefined as NodeId | undefined,
    }));
    let queue: { at: number; run: () => void }[] = [];
    let now = 0;
    const send = (to: NodeId, run: (host: (typeof hosts)[number]) => void) => {
      const host = hosts[ids.indexOf(to)] as (typeof hosts)[number];
      if (rng.float() < 0.7 && now >= host.startsAt)
        queue.push({ at: now + rng.float() * 1_500, run: () => run(host) });
    };
    for (; hosts.some(({ group }) => group === undefined) && now < 600_000; now += 500) {
      const due = queue.filter(({ at }) => at <= now);
      queue = queue.filter(({ at }) => at > now);
      for (const { run } of due) run();
      for (const from of hosts) {
        const { group } = from;
        for (const id of group === undefined ? [] : ids) {
          send(id, (to) => {
            to.group ??= group;
          });
        }
        const step = group === undefined && now >= from.startsAt ? from.core.step(from.list, now) : undefined;
        const askedAt = now;
        for (const peer of step === undefined || step.kind === 'wait' ? [] : step.peers) {
          send(peer, (to) => {
            if (to.group !== undefined) return;
            if (step?.kind === 'propose') to.group = to.core.onProposed(from.id, now) ? from.id : undefined;
            else if (to.core.onAsked(from.id, to.list, now))
              send(from.id, () => from.core.onConfirmed(to.id, askedAt, now));
          });
        }
      }
    }
    expect([...new Set(hosts.map(({ group }) => group))]).toEqual([expect.any(String)]);
  }
});
