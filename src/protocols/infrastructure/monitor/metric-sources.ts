/**
 * The sources of built-in metrics, including those of this process. `Monitors.admit` measures `callLatency` instead.
 * A source runs only while a monitor needs it.
 */
import { availableParallelism } from 'node:os';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { BuiltInMetric } from './monitor.ts';

/**
 * `told`: the source pushes each measurement to `record`, from `start` until the returned function is called.
 * `sampled`: the source is polled for its current value, and returns undefined if it has none.
 */
export type MetricSource =
  | { readonly kind: 'told'; start(record: (value: number) => void): () => void }
  | { readonly kind: 'sampled'; sample(agent: AgentId | undefined): number | undefined };

export type SourcedMetric = Exclude<BuiltInMetric, 'callLatency'>;

/** An omitted metric has no measurements on this node, such as `replicationLag` in a single-process mesh. */
export type MetricSources = { readonly [Metric in SourcedMetric]?: MetricSource | undefined };

/** The interval between event loop probes. Any longer stall is detected, at the cost of ten wake-ups per second. */
const lagProbeMs = 100;
const cpuPeriodMs = 1_000;

export function processMetrics(clock: Clock): Required<Pick<MetricSources, 'eventLoopLag' | 'cpu' | 'memory'>> {
  return {
    eventLoopLag: eventLoopLag(clock),
    cpu: cpuShare(clock, () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1_000;
    }),
    memory: { kind: 'sampled', sample: () => process.memoryUsage.rss() },
  };
}

/** Measures how late timers fire, in milliseconds. */
export function eventLoopLag(clock: Clock): MetricSource {
  return { kind: 'told', start: (record) => every(clock, lagProbeMs, record) };
}

/** Measures CPU use as a fraction of all cores, from 0 to 1. `usedMs` returns the processor time used so far. */
export function cpuShare(clock: Clock, usedMs: () => number, cores = availableParallelism()): MetricSource {
  return {
    kind: 'told',
    start: (record) => {
      let before = { at: clock.now(), usedMs: usedMs() };
      return every(clock, cpuPeriodMs, () => {
        const after = { at: clock.now(), usedMs: usedMs() };
        const share = (after.usedMs - before.usedMs) / ((after.at - before.at) * cores);
        before = after;
        record(Math.min(1, Math.max(0, share)));
      });
    },
  };
}
