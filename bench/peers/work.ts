/** The work of the benchmarks `peers`, `chat` and `messages`. It is the same for all systems. */
import { setTimeout as delay } from 'node:timers/promises';
import { quantile } from '../harness.ts';
import { inParallel, until } from './loops.ts';
import type { Client, CounterMethod, Counters } from './system.ts';
import type { allSystems } from './systems.ts';

export interface Sizes {
  readonly tasks: number;
  /** The longest time for which tasks are worked on. */
  readonly seconds: number;
  readonly runs: number;
}

export interface Figures {
  readonly tasksPerSec64?: number;
  readonly tasksPerSec1?: number;
  readonly addPerSec?: number;
  readonly stepMs?: number;
  readonly optimisticStepMs?: number;
  readonly workflowsPerSec?: number;
  readonly callsPerSec?: number;
  readonly callMs?: number;
  readonly sendsPerSec?: number;
  readonly hopMs?: number;
}

export const parts = {
  async tasks64(client: Client, { tasks, seconds }: Sizes): Promise<Figures> {
    await drain(client, 'warm', 64, 500, warmUpSeconds);
    const { perSec, addPerSec } = await drain(client, 'work', 64, tasks, seconds);
    return { tasksPerSec64: perSec, addPerSec };
  },
  async tasks1(client: Client, { tasks, seconds }: Sizes): Promise<Figures> {
    await drain(client, 'warm', 1, 250, warmUpSeconds);
    return { tasksPerSec1: (await drain(client, 'work', 1, tasks, seconds)).perSec };
  },
  async workflows(client: Client, { runs }: Sizes): Promise<Figures> {
    const run = async (steps: number, start = client.run): Promise<void> => {
      const sum = await start.call(client, steps);
      if (sum !== steps) throw new Error(`A run of ${steps} steps returned ${sum}.`);
    };
    await inParallel(96, 32, () => run(3));
    await run(90);
    const longMs = await medianMs(() => run(200));
    const manyMs = await medianMs(() => inParallel(runs, 64, () => run(3)));
    const { runOptimistic } = client;
    const more = runOptimistic && { optimisticStepMs: (await medianMs(() => run(200, runOptimistic))) / 200 };
    return { stepMs: longMs / 200, workflowsPerSec: (runs * 1_000) / manyMs, ...more };
  },
  objects: (client: Counters, { seconds }: Sizes): Promise<Figures> => callFigures(client, 'add', seconds),
  plainObjects: (client: Counters, { seconds }: Sizes): Promise<Figures> => callFigures(client, 'addPlain', seconds),
  messages: (client: Client, _sizes: Sizes): Promise<Figures> => messageFigures(client),
};
export type Part = keyof typeof parts;

export interface Job {
  readonly system: keyof typeof allSystems;
  readonly part: Part;
  readonly sizes: Sizes;
  readonly address: string;
}

const warmUpSeconds = 60;

/** Adds tasks while nobody works. Then works, from the first handler until all results are stored or time is up. */
async function drain(
  client: Client,
  name: string,
  concurrency: number,
  count: number,
  seconds: number,
): Promise<{ readonly addPerSec: number; readonly perSec: number }> {
  const queue = await client.queue(name, concurrency);
  const inputs = Array.from({ length: count }, (_, n) => ({ n }));
  const addedFrom = performance.now();
  await queue.add(inputs);
  const addPerSec = (count * 1_000) / (performance.now() - addedFrom);

  const [first, last] = [Promise.withResolvers<number>(), Promise.withResolvers<boolean>()];
  const handled = new Set<number>();
  await queue.work(({ n }) => {
    if (handled.size === 0) first.resolve(performance.now());
    if (handled.add(n).size === count) last.resolve(true);
  });
  const began = await first.promise;
  const isAll = await Promise.race([last.promise, delay(seconds * 1_000, false)]);
  if (isAll) await until('The last result', async () => (await queue.done(true)) === count, 1);
  const done = isAll ? count : await queue.done(false);
  if (done > handled.size) throw new Error(`${done} tasks are done, but only ${handled.size} were handled.`);
  return { addPerSec, perSec: (done * 1_000) / (performance.now() - began) };
}

async function callFigures(client: Counters, method: CounterMethod, seconds: number): Promise<Figures> {
  const add = client.counters?.(method);
  if (add === undefined) return {};
  await callsPerSec(add, 'warm', 64, seconds);
  return {
    callsPerSec: await callsPerSec(add, 'many', 64, seconds),
    callMs: 1_000 / (await callsPerSec(add, 'one', 1, seconds / 4)),
  };
}

/** Each key has one caller, who waits for each answer and checks it. */
async function callsPerSec(
  add: (key: string) => Promise<number>,
  name: string,
  keys: number,
  seconds: number,
): Promise<number> {
  // The first call creates its key, which is not what is measured.
  await inParallel(keys, keys, (key) => add(`${name}-${key}`));
  const began = performance.now();
  let calls = 0;
  await inParallel(keys, keys, async (key) => {
    for (let sent = 2; performance.now() - began < seconds * 1_000; sent++, calls++) {
      const sum = await add(`${name}-${key}`);
      if (sum !== sent) throw new Error(`After ${sent} calls, a counter is at ${sum}.`);
    }
  });
  return (calls * 1_000) / (performance.now() - began);
}

const pairs = 64;
const sendsPerRally = 79;
const hopsPerChain = 10;
const chains = 20;

/** Each pair has one message under way at a time, and so has the chain. */
async function messageFigures(client: Client): Promise<Figures> {
  let rallies = 0;
  let lastHits = 0;
  const players = client.players?.(() => lastHits++);
  if (players === undefined) return {};
  const rally = async (): Promise<void> => {
    rallies += 1;
    await inParallel(pairs, pairs, (n) => players.hit(`a-${n}`, { partner: `b-${n}`, left: sendsPerRally }));
    await until('The last hit', () => lastHits >= rallies * pairs, 5);
    await inParallel(pairs, pairs, async (n) => {
      const hits = await players.hits(`b-${n}`);
      if (2 * hits !== rallies * (sendsPerRally + 1))
        throw new Error(`After ${rallies} rallies, a player has ${hits}.`);
    });
  };
  const relay = (): Promise<void> =>
    inParallel(chains, 1, async () => {
      const hops = await players.relay(hopsPerChain);
      if (hops !== hopsPerChain) throw new Error(`A chain of ${hopsPerChain} calls returned ${hops}.`);
    });
  await rally();
  const sendsPerSec = (pairs * sendsPerRally * 1_000) / (await medianMs(rally));
  await relay();
  return { sendsPerSec, hopMs: (await medianMs(relay)) / (chains * hopsPerChain) };
}

async function medianMs(work: () => Promise<void>): Promise<number> {
  const times: number[] = [];
  for (const _ of [1, 2, 3]) {
    const began = performance.now();
    await work();
    times.push(performance.now() - began);
  }
  return quantile(times, 0.5) as number;
}
