/** How often a rolling deploy starts a step that outlasts the grace of a stop, and where. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { noteAfterMs } from '../../../src/work/workflows/run/attempts.ts';
import { costly, half, seeds } from '../seeds.ts';
import { fleet, type Start, sorts } from './rolling-deploy.ts';

const plans = [
  { how: 'surge', end: 'stop' },
  { how: 'surge', end: 'kill' },
  { how: 'in place', end: 'kill' },
  { how: 'in place', end: 'stop' },
] as const;

type Starts = ReadonlyMap<string, readonly Start[]>;
const mostStarts = (starts: Starts): number => Math.max(...starts.values().map(({ length }) => length));
/** Returns how many steps have had their last start on each of these hosts. */
const lastOn = (starts: Starts, hosts: readonly Mesh[]): number[] =>
  hosts.map((host) => [...starts.values()].filter((some) => some.at(-1)?.host === host).length);

async function checkDeploy({ how, end }: (typeof plans)[number], seed: number): Promise<void> {
  const rng = seededRng(seed);
  const hosts = 2 + ((seed + 1) % 9);
  const version = 1 + rng.below(2);
  await using all = await fleet({ hosts, seed, steps: 2, stepMs: seed % 2 === 1 ? 70_000 : 200_000 });
  const { sim, starts } = all;
  await all.begin(sorts, hosts);
  const order = all.old.map((host) => ({ host, draw: rng.float() })).sort((a, b) => a.draw - b.draw);
  const endedAt = new Map<Mesh, number>();
  for (const { host } of order) {
    if (how === 'surge') await all.add(version);
    await sim.advance(1_000 + rng.below(15_000));
    if (end === 'kill') sim.crash(host);
    else await host.stop();
    endedAt.set(host, sim.now);
    if (how === 'surge') continue;
    await sim.advance(rng.below(5_000));
    await all.serve(await sim.restart(host), version);
  }
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(starts.size).toBe(sorts.length * hosts * 2);

  // No new host exists at the first stop in place, and nothing records a step in its first second.
  const isExcused = ({ host, at }: Start): boolean =>
    (how === 'in place' && host === order[0]?.host) || (endedAt.get(host) ?? Infinity) - at < noteAfterMs + 100;
  const tooOften = [...starts].filter(([, some]) => some.length - some.filter(isExcused).length > 2);
  expect(tooOften.map(([key, some]) => `${key}: ${some.length} starts`)).toEqual([]);
  const cut = [...starts.values()].flatMap((some) => some.slice(0, -1));
  expect(cut.length).toBeGreaterThan(0);
  expect(cut.filter(({ host }) => !endedAt.has(host))).toHaveLength(0);
  expect(all.errors).toEqual([]);
}

describe.each(half(plans))('a deploy ($how, $end)', (plan) => {
  it.each(seeds(costly(9)))('repeats a long step at most once, if a new host is there: seed %i', (seed) =>
    checkDeploy(plan, seed),
  );
});

it('no old host wakes an agent that is on its way to a new one', () => checkDeploy({ how: 'surge', end: 'kill' }, 12));

it('hosts that start together share the long steps', async () => {
  await using all = await fleet({ hosts: 3 });
  await all.begin(['action', 'workflow'], 18);
  const fresh: Mesh[] = [];
  for (const _ of all.old) fresh.push(await all.sim.advance(10_000).then(() => all.add()));
  for (const host of all.old) await all.sim.advance(2_000).then(() => all.sim.crash(host));
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(mostStarts(all.starts)).toBe(2);
  for (const count of lastOn(all.starts, fresh)) expect(count).toBeGreaterThanOrEqual(8);
});

it('long after a deploy, all hosts share the long steps of one that fails', async () => {
  await using all = await fleet({ hosts: 2 });
  const [failing, other] = all.old as [Mesh, Mesh];
  const latest = await all.add();
  await all.sim.advance(400_000);
  await all.begin(['action'], 24);
  all.sim.crash(failing);
  await all.endings();
  const repeated = new Map([...all.starts].filter(([, some]) => some.length > 1));
  for (const count of lastOn(repeated, [other, latest])) expect(count).toBeGreaterThan(0);
});

it('one new host gets no more agents once it has twice its share', { tags: ['large'] }, async () => {
  await using all = await fleet({ hosts: 14 });
  await all.begin(['action'], 280);
  const fresh = await all.add();
  await all.sim.advance(1_000);
  await Promise.all(all.old.slice(0, 7).map((host, at) => all.sim.advance(500 * at).then(() => host.stop())));
  expect(await all.endings()).toEqual(new Set(['done']));
  const [taken = 0] = lastOn(all.starts, [fresh]);
  const share = 280 / 8;
  const repeated = [...all.starts.values()].filter((some) => some.length > 1).length;
  expect(taken).toBeGreaterThan(2 * share);
  // The agents of one host arrive together, and so can exceed the limit.
  expect(taken).toBeLessThan(2 * share + 16 + 280 / 14);
  expect(repeated - taken).toBeGreaterThan(20);
});

it.each([
  ['has no room', { capacity: { memoryMB: 100 } }],
  ['refuses it', { registry: { maxAgentsPerNode: 1 } }],
])('an old host repeats the step if the new one %s', async (_, limits) => {
  await using all = await fleet({ hosts: 2, options: { requires: { memoryMB: 100 } } });
  await all.begin(['action'], 6);
  const small = await all.serve(await all.sim.add(limits));
  await all.sim.advance(1_000);
  all.sim.crash(all.old[0] as Mesh);
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(lastOn(all.starts, [small, all.old[1] as Mesh])).toEqual([1, 5]);
});

it('a run that is stuck on the new code comes back to an old host, and stays', async () => {
  await using all = await fleet({ hosts: 2 });
  await all.begin(['action'], 4);
  await all.add(1, 'renamed');
  await all.sim.advance(1_000);
  all.sim.crash(all.old[0] as Mesh);
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(lastOn(all.starts, all.old)).toEqual([0, 4]);
});

it('an agent of a shard repeats its step on a new host, where callers find it', { tags: ['large'] }, async () => {
  await using all = await fleet({ hosts: 3, stepMs: 200_000, options: { home: 'spread' } });
  await all.begin(['action'], 6);
  const fresh: Mesh[] = [];
  for (const host of all.old) {
    fresh.push(await all.add());
    await all.sim.advance(15_000);
    await host.stop();
  }
  await all.sim.advance(5_000);
  const places = await Promise.all([...'012345'].map((key) => all.action(key).where()));
  expect(fresh.map(({ id }) => places.filter((place) => place === id).length)).toEqual(lastOn(all.starts, fresh));
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(mostStarts(all.starts)).toBe(2);
});

it('a step that fits into stopTimeoutMs is not repeated', async () => {
  await using all = await fleet({ hosts: 3, steps: 2, options: { stopTimeoutMs: 75_000 } });
  await all.begin(['action', 'tool'], 3);
  for (const host of all.old) await all.serve(await all.sim.restart(host));
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(mostStarts(all.starts)).toBe(1);
});

it('a workflow that is disposed of before the stop finishes its step, and goes on elsewhere', async () => {
  await using all = await fleet({ hosts: 2, steps: 2 });
  await all.begin(['workflow'], 2);
  const [leaving] = all.old as [Mesh];
  await all.workflows.get(leaving)?.dispose();
  await leaving.stop();
  expect(await all.endings()).toEqual(new Set(['done']));
  expect(mostStarts(all.starts)).toBe(1);
  expect(lastOn(all.starts, all.old)).toEqual([1, 3]);
});
