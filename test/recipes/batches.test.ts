import { expect, it } from 'vitest';
import { never } from '../integrations/ai-sdk/chat-world.ts';
import { until } from '../integrations/ai-sdk/page.ts';
import { fromSources, hosting } from './hosts.ts';

const { batcher, uploaderWith } = await fromSources(() => import('../../examples/recipes/batches.ts'));

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);

/** `answer` gets the number of the attempt, counted over all batches. */
async function batching(answer: (attempt: number) => Promise<void> | undefined = () => undefined) {
  const attempts: { events: unknown[]; key: string }[] = [];
  const uploader = uploaderWith(async (events, key) => answer(attempts.push({ events, key })));
  const { sim, mesh, loseHost } = await hosting([batcher, uploader]);
  const clicks = mesh.agents.get(batcher, 'clicks');
  const add = (from: number, to: number) => Promise.all(range(from, to).map((event) => clicks.add(event)));
  return { sim, loseHost, add, attempts, batches: () => attempts.map(({ events }) => events) };
}

it('a full batch leaves at once, and any other 5 seconds after its own first event', async () => {
  const { sim, add, batches } = await batching();
  await add(0, 100);
  await sim.advance(3_000);
  expect(batches()).toEqual([range(0, 100)]);
  await add(100, 101);
  await sim.advance(4_000);
  await add(101, 102);
  expect(batches()).toHaveLength(1);
  await sim.advance(2_000);
  expect(batches()).toEqual([range(0, 100), [100, 101]]);
});

it('each event is in one batch, whose key stays through the loss of the host and a failed upload', async () => {
  const { sim, loseHost, add, attempts, batches } = await batching((attempt) =>
    attempt === 1 ? never() : attempt === 2 ? Promise.reject(new Error('503')) : undefined,
  );
  await add(0, 150);
  await until(sim, () => attempts.length === 1);
  const adding = add(150, 250);
  await sim.advance(5);
  loseHost();
  await adding;
  await sim.advance(60_000);
  expect(attempts.slice(0, 3)).toEqual(Array(3).fill(attempts[0]));
  expect(batches().slice(2).flat()).toEqual(range(0, 250));
  expect(new Set(attempts.map(({ key }) => key)).size).toBe(attempts.length - 2);
});

it('the delay outlasts the host', async () => {
  const { sim, loseHost, add, batches } = await batching();
  await add(0, 3);
  loseHost();
  await sim.advance(60_000);
  expect(batches()).toEqual([[0, 1, 2]]);
});
