/** Writers and readers that go on while nodes, validators among them, are killed, paused and cut off. */
import { expect, test } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { isQuorateError, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { costly, seeds, size } from '../seeds.ts';
import { faultsOfAnswer, faultsOfTopic, type History, type Seen } from './checker.ts';

type Item = NonNullable<Seen['value']>;
const troubles = ['STOPPED', 'NO_QUORUM', 'NO_VALIDATORS', 'UNKNOWN_OUTCOME', 'REJECTED', 'GRANT_LOST'] as const;
const newHistory = () => ({ acknowledged: [] as Partial<Seen>[], readers: [[], []] as Seen[][] });

async function simulate(seed: number) {
  await using mesh = await simulateMesh({ nodes: Array(6).fill({ logger: quiet }), validators: 4, seed });
  const rng = seededRng(seed);
  const node = (index: number): Mesh => mesh.nodes[index] as Mesh;
  const [answer, topic] = [newHistory(), newHistory()];
  const consumed: Seen[] = [];
  const unexpected: unknown[] = [];
  const note = (error: unknown): void => {
    if (!troubles.some((code) => isQuorateError(error, code))) unexpected.push(error);
  };
  const [writing, reading] = [new AbortController(), new AbortController()];
  /** Runs `work` again and again, each time on any node. */
  const keep = async ({ signal }: AbortController, work: (on: Mesh, signal: AbortSignal) => Promise<unknown>) => {
    while (!signal.aborted) {
      await work(node(rng.below(6)), signal).catch(note);
      await mesh.advance(rng.below(1_000));
    }
  };
  let writers = 0;
  const write = async ({ streams }: Mesh, signal: AbortSignal): Promise<void> => {
    const name = `w${writers++}`;
    await using writer = await streams.get<Item>('answer').open({ graceMs: 3_600_000 });
    for (let index = 0; index < 30 && !signal.aborted; index++) {
      const value = [name, index] as const;
      writer.write(value).then(() => answer.acknowledged.push({ value }), note);
      if (rng.below(2) === 0) await mesh.advance(rng.below(1_000));
    }
    await mesh.advance(rng.below(20_000));
  };
  const append = async ({ streams }: Mesh, signal: AbortSignal): Promise<void> => {
    const [name, handle] = [`w${writers++}`, streams.get<Item>('topic')];
    for (let index = 0; index < 30 && !signal.aborted; index++) {
      const value = [name, index] as const;
      handle.append(value).then((offset) => topic.acknowledged.push({ value, offset }), note);
      if (rng.below(2) === 0) await mesh.advance(rng.below(2_000));
    }
  };
  const follow = (name: string, seen: Seen[]) =>
    keep(reading, async ({ streams }, signal) => {
      const entries = streams.get<Item>(name).read({ after: seen.at(-1)?.offset, from: 'oldest', signal });
      for await (const entry of entries) if (seen.push(entry) % 97 === 0) break;
    });
  const consume = async ({ streams }: Mesh, signal: AbortSignal): Promise<void> => {
    for await (const item of streams.get<Item>('topic').items({ as: 'billing', signal })) consumed.push(item);
  };
  const working = [write, write, append, append].map((work) => keep(writing, work));
  const following = [
    ...answer.readers.map((seen) => follow('answer', seen)),
    ...topic.readers.map((seen) => follow('topic', seen)),
    ...[consume, consume].map((work) => keep(reading, work)),
  ];

  for (let round = 0; round < size(5, 10); round++) {
    await mesh.advance(2_000 + rng.below(4_000));
    const [victim, fault] = [node(rng.below(6)), rng.below(4)];
    if (fault < 2) mesh.crash(victim);
    else if (fault === 2) mesh.pause(victim);
    else mesh.partition([...new Set([victim, node(rng.below(4))])]);
    await mesh.advance(rng.below(4) === 0 ? 40_000 : rng.below(8_000));
    mesh.heal();
    if (fault < 2) await mesh.restart(victim);
    else mesh.resume(victim);
  }
  writing.abort();
  await Promise.all(working);
  await mesh.advance(70_000);
  reading.abort();
  await Promise.all(following);
  const logOf = async (name: string): Promise<Seen[]> => {
    const log: Seen[] = [];
    for await (const entry of node(5).streams.get<Item>(name).read({ from: 'oldest', live: false })) log.push(entry);
    return log;
  };
  const histories = [
    { ...answer, log: await logOf('answer') },
    { ...topic, log: await logOf('topic') },
  ] as const;
  return { histories, consumed, unexpected };
}

test.each(seeds(costly(3)))('readers miss and repeat nothing: seed %i', { timeout: 600_000 }, async (seed) => {
  const { histories, consumed, unexpected } = await simulate(seed);
  const [answer, topic] = histories;
  expect([...unexpected, ...faultsOfAnswer(answer), ...faultsOfTopic(topic, consumed)]).toEqual([]);
  expect(Math.min(answer.acknowledged.length, topic.acknowledged.length)).toBeGreaterThan(20);
  expect(answer.log.some(({ type }) => type === 'restart')).toBe(true);
});

test('the checker finds what is lost, repeated, mixed and skipped', () => {
  const item = (offset: number, ...value: Item): Seen => ({ type: 'item', offset: String(offset), value });
  const [first, second] = [item(1, 'a', 0), item(2, 'a', 1)];
  const right: History = { log: [first, second], acknowledged: [second], readers: [[first, second]] };
  expect([faultsOfAnswer(right), faultsOfTopic(right, [first, first, second])]).toEqual([[], []]);
  const alone = (...log: Seen[]): History => ({ log, acknowledged: [], readers: [] });
  for (const faults of [
    faultsOfAnswer({ ...right, log: [first], readers: [] }),
    faultsOfAnswer({ ...right, readers: [[first, first, second]] }),
    faultsOfAnswer(alone(first, item(2, 'b', 1))),
    faultsOfTopic(alone(second, first), [second, first]),
    faultsOfTopic(right, [second]),
    faultsOfTopic(right, [first]),
  ])
    expect(faults).toHaveLength(1);
});
