/** A rate for each of many users, on three nodes without validators. */
import { expect, test } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { seeds } from '../seeds.ts';
import { type LimitedNode, LimiterWorld } from './limiter-world.ts';

const [rate, burst] = [3, 3];

interface User {
  readonly key: string;
  readonly nodes: readonly LimitedNode[];
}

async function three(seed: number): Promise<LimiterWorld> {
  const world = new LimiterWorld({ id: 'l', requestsPerSecond: rate, burst }, { seed });
  for (let node = 0; node < 3; node++) world.join();
  await world.run(500);
  return world;
}

const usersAt = (nodes: readonly LimitedNode[], name: string, length: number): User[] =>
  Array.from({ length }, (_, index) => ({ key: `${name}-${index}`, nodes }));

/** Each user asks each of its nodes four times a second. Returns what has passed of each, and checks every second. */
async function press(
  world: LimiterWorld,
  users: readonly User[],
  seconds: number,
  most = 1.05 * rate + burst,
): Promise<number[]> {
  const passed = users.map((): number[] => []);
  const sum = (counts: number[]): number => counts.reduce((a, b) => a + b, 0);
  for (let step = 0; step < 4 * seconds; step++) {
    for (const [index, { key, nodes }] of users.entries()) {
      const counts = passed[index] as number[];
      counts.push(nodes.filter(({ limiter }) => limiter.tryAcquire({ key }).allowed).length);
      if (sum(counts.slice(-4)) > most) expect.fail(`${key} got ${counts}.`);
    }
    await world.run(250);
  }
  return passed.map(sum);
}

function expectWholeRate(passed: readonly number[], seconds: number, slack: number): void {
  expect(Math.min(...passed)).toBeGreaterThanOrEqual(rate * seconds - slack);
  expect(Math.max(...passed)).toBeLessThanOrEqual(rate * seconds + slack);
}

const batchesOf = ({ entries }: LimitedNode): string[] =>
  [...entries.written.keys()].filter((key) => key.includes('//'));
const sentIn = ({ nodes }: LimiterWorld): number[] => nodes.map(({ entries }) => entries.sent);

test.each(seeds(1))('each gets the rate, at one node or at all, and leaves nothing behind (seed %i)', async (seed) => {
  const world = await three(seed);
  const [sticky, spread] = [usersAt(world.nodes.slice(0, 1), 'sticky', 2_500), usersAt(world.nodes, 'spread', 600)];
  await press(world, [...sticky, ...spread], 3);
  const passed = await press(world, [...sticky, ...spread], 4);
  expectWholeRate(passed.slice(0, sticky.length), 4, 1);
  expectWholeRate(passed.slice(sticky.length), 4, burst);
  for (const node of world.nodes) expect(batchesOf(node)).not.toEqual([]);

  const moved = sticky.slice(-600).map(({ key }) => ({ key, nodes: world.nodes.slice(2) }));
  await press(world, moved, 8);
  const sent = sentIn(world);
  expectWholeRate(await press(world, moved, 3), 3, 1);
  expect(sentIn(world)).toEqual(sent);

  await world.run(60_000);
  for (const { entries, limiter } of world.nodes) {
    expect([limiter.status().keys, ...entries.written.keys()]).toEqual([0, 'limit/l', 'terms/l']);
  }
});

test.each(seeds(1))('the sides of a partition keep to the rate together (seed %i)', async (seed) => {
  const world = await three(seed);
  const alone = world.nodes.slice(0, 1);
  const [sticky, spread] = [usersAt(alone, 'sticky', 520), usersAt(world.nodes, 'spread', 20)];
  await press(world, [...sticky, ...spread], 3);
  world.shared.partition(alone.map(({ entries }) => entries));
  const users = [
    ...sticky.slice(0, 500),
    ...sticky.slice(500).map(({ key }) => ({ key, nodes: world.nodes })),
    ...spread,
  ];
  // Until the cut is noticed, each side takes the whole rate of a new key.
  users.push(...usersAt(world.nodes, 'early', 20));
  await press(world, users, 4, 2 * (rate + burst));
  users.push(...usersAt(world.nodes, 'late', 20));
  expectWholeRate(await press(world, users, 6), 6, burst);
  world.shared.heal();
  expectWholeRate(await press(world, users, 6), 6, 2 * burst);
});

test('a key is still limited after its lane was evicted, and one that needs little is never published', async () => {
  const world = new LimiterWorld({ id: 'l', requestsPerSecond: 0.01, burst: 20 }, { seed: 1 });
  const [node] = [world.join(), world.join()];
  const passed = (tokens: number): number =>
    usersAt([], 'user', 12_000).filter(({ key }) => node.limiter.tryAcquire({ key, tokens }).allowed).length;
  expect(passed(1)).toBe(12_000);
  await world.run(200);
  expect(batchesOf(node)).toEqual([]);
  expect(passed(10)).toBe(0);
  expect(node.limiters.fills().at(-1)).toMatchObject({ of: 'l', used: 12_000 });
});

test.each([
  { nodes: 3, use: 0.1, least: 0.99 },
  { nodes: 3, use: 0.5, least: 0.93 },
  { nodes: 1, use: 0.9, least: 0.9 },
])('users who ask $nodes nodes at random for $use of a slow rate are rarely refused', async ({ nodes, use, least }) => {
  const [world, rng] = [new LimiterWorld({ id: 'l', requestsPerSecond: 1, burst: 10 }, { seed: 1 }), seededRng(1)];
  const limiters = [world.join(), world.join(), world.join()].map(({ limiter }) => limiter);
  await world.run(500);
  const answers: boolean[] = [];
  for (let step = 0; step < 240; step++) {
    const asking = usersAt([], 'user', 20).filter(() => rng.float() < use / 4);
    for (const { key } of asking) answers.push(limiters[rng.below(nodes)]!.tryAcquire({ key }).allowed);
    await world.run(250);
  }
  expect(answers.filter(Boolean).length / answers.length).toBeGreaterThan(least);
});
