/** A steady load on all parts of a node, and what its process uses meanwhile. For `npm run soak -- endurance`. */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { type AgentContext, isQuorateError, type Mesh } from '../../../src/index.ts';
import type { Results } from './protocol.ts';

/** Short, so that a run forgets many times as much as it keeps. */
export const keepMs = 60_000;
export const kilobyte = (): string => randomBytes(512).toString('hex');

const outcomes: Record<string, Record<string, number>> = {};

/** Repeats an operation until the process ends. An error that is not a `QuorateError` ends the process. */
export async function repeat(name: string, pauseMs: number, operation: (round: number) => unknown): Promise<never> {
  const counts: Record<string, number> = {};
  outcomes[name] = counts;
  for (let round = 0; ; round++) {
    let outcome = 'ok';
    try {
      await operation(round);
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      outcome = error.code;
    }
    counts[outcome] = (counts[outcome] ?? 0) + 1;
    await delay(pauseMs);
  }
}

export function startLoad(mesh: Mesh): void {
  const { agents, coordination, infrastructure, registry } = mesh;
  const soon = () => ({ timeoutMs: 10_000 });
  agents.define(
    'keeper',
    ({ save }: AgentContext<number>) =>
      async (round: number) => {
        if (round % 7 === 0) await save(round);
        return round;
      },
    { consistency: 'eventual' },
  );
  const queue = coordination.tasks<string, number>('load', { keepDoneMs: keepMs, keepFailedMs: keepMs });
  void queue.work(({ input }) => input.length, { concurrency: 8 });
  const workflow = mesh.workflows.define('load', (flow) => flow.step('only', kilobyte), { keepMs });
  const topic = mesh.streams.get<string>('load', { keepMs });
  const variable = mesh.variables.float('load', { min: 0, max: 100, default: 0 });
  const limiter = infrastructure.rateLimiter({ id: 'load', requestsPerSecond: 100 });
  infrastructure.circuitBreaker({ agent: 'keeper-0' });
  infrastructure.monitor({
    id: 'load',
    metric: 'coordinationLatency',
    aggregation: 'p95',
    thresholds: { warning: 500 },
  });

  void repeat('start', 2_000, (round) => agents.start('keeper', { id: `keeper-${round % 10}` }));
  void repeat('call', 50, (round) => mesh.call(`keeper-${round % 10}`, round, soon()));
  void repeat('limit', 200, () => limiter.acquire());
  void repeat('variable', 1_000, (round) => variable.set(round % 100));
  void repeat('counter', 500, () => coordination.counter('load').add(1));
  void repeat('lock', 1_000, async () => (await coordination.lock('load', soon())).release());
  void repeat('register', 500, async (round) => {
    const registration = await registry.register(`${mesh.id}-${round}`, () => null);
    await delay(500);
    await registration.unregister();
  });
  void repeat('tasks', 1_000, async (round) => {
    const keyOf = (n: number): string => `${mesh.id}-${round}-${n}`;
    await queue.add(Array.from({ length: 10 }, (_, n) => ({ key: keyOf(n), input: kilobyte() })));
    await queue.result(keyOf(9), soon());
  });
  void repeat('workflow', 1_000, async () => (await workflow.start(undefined)).result(soon()));
  void repeat('topic', 1_000, () => topic.append(kilobyte()));
}

/** The unit in which Linux counts `fsWrite`. */
const blockBytes = 512;

/** Needs `--expose-gc`. */
export function usage(): Results['usage'] {
  if (globalThis.gc === undefined) throw new Error('Run node with --expose-gc to measure the heap.');
  globalThis.gc();
  const { heapUsed, external, rss } = process.memoryUsage();
  const { userCPUTime, systemCPUTime, fsWrite } = process.resourceUsage();
  return {
    heapMB: (heapUsed + external) / 1e6,
    rssMB: rss / 1e6,
    handles: readdirSync('/dev/fd').length,
    spent: { cpuMs: (userCPUTime + systemCPUTime) / 1e3, writtenKB: (fsWrite * blockBytes) / 1e3 },
    outcomes,
  };
}
