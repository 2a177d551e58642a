/** Conformance suite for monitors. */
import assert from 'node:assert/strict';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import {
  type Alert,
  aggregations,
  type Monitor,
  type MonitorOptions,
} from '../protocols/infrastructure/monitor/monitor.ts';
import { type AgentNode, eventually, failure, type MeshSubject, numbers, suite, three, wrongFields } from './suite.ts';

export interface MonitorNode extends AgentNode {
  readonly infrastructure: Pick<Infrastructure, 'monitor' | 'status'>;
  call(agent: string, message: string, options: { readonly method: string }): Promise<unknown>;
}

/** Creates the monitor on three nodes. */
const made = (subject: MeshSubject<MonitorNode>, options: MonitorOptions): readonly [Monitor, Monitor, Monitor] =>
  three(subject).map(({ infrastructure }) => infrastructure.monitor(options)) as [Monitor, Monitor, Monitor];

/** Records the values 1 to `most`, spread over the monitors, and waits until every monitor has them all. */
async function measure(monitors: readonly Monitor[], most: number): Promise<void> {
  for (const n of numbers(most)) monitors[n % 3]?.record(n + 1);
  await eventually('all measurements', () => monitors.every((monitor) => monitor.status().samples === most));
}

/** Asserts equality within 1%, the relative error of the sketches. */
function assertNear(actual: number | undefined, expected: number): void {
  assert.ok(actual !== undefined && Math.abs(actual / expected - 1) <= 0.0101, `${actual} is not near ${expected}`);
}

const own = { id: 'response-time', metric: 'response-time' } as const;

export const monitorConformance = suite<MeshSubject<MonitorNode>>({
  'percentiles cover the measurements of all nodes': async (subject) => {
    const monitors = made(subject, own);
    const [one] = monitors;
    assert.deepEqual([one.value, one.percentile(50), one.level], [undefined, undefined, 'ok']);
    await measure(monitors, 300);
    for (const monitor of monitors) {
      assertNear(monitor.value, 285);
      assertNear(monitor.percentile(50), 150);
      assert.deepEqual([monitor.percentile(0), monitor.percentile(100)], [1, 300]);
      const { id, metric, aggregation, scope, value, level, incident } = monitor.status();
      assert.deepEqual([id, metric, aggregation, scope], [own.id, own.metric, 'p95', 'cluster']);
      assert.deepEqual([value, level, incident], [monitor.value, 'ok', undefined]);
    }
  },

  'every aggregation gives the expected value': async (subject) => {
    const expected = { p50: 50, p90: 90, p95: 95, p99: 99, mean: 50.5, min: 1, max: 100, sum: 5_050, count: 100 };
    for (const aggregation of aggregations) {
      const monitors = made(subject, { ...own, id: aggregation, aggregation });
      await measure(monitors, 100);
      for (const { value = 0 } of monitors) {
        if (aggregation === 'rate') assert.ok(value > 0, `a rate of ${value}`);
        else {
          const tolerance = /^p\d/.test(aggregation) ? 2 : 1e-6;
          assert.ok(Math.abs(value - expected[aggregation]) <= tolerance, `${aggregation} is ${value}`);
        }
      }
    }
  },

  'measurements expire at the end of the window': async (subject) => {
    const [one, two] = made(subject, { ...own, windowMs: 1_000, aggregation: 'count' });
    // Record on every poll, because on a slow machine one sample may expire before it is seen.
    await eventually('a measurement', () => {
      one.record(5);
      return two.value !== undefined;
    });
    await eventually('its end', () => one.value === undefined && two.value === undefined);
  },

  'an incident is raised once, reported once to each listener, and cleared': async (subject) => {
    const calls: Alert[] = [];
    await subject.nodes[0].register('pager', { page: (alert: Alert) => void calls.push(alert) });
    const monitors = [
      ...new Set(
        made(subject, {
          ...own,
          windowMs: 1_500,
          aggregation: 'max',
          thresholds: { warning: 100, critical: 500 },
          notify: { agents: ['pager'], method: 'page' },
        }),
      ),
    ];
    const heard = monitors.map((monitor) => {
      const alerts: Alert[] = [];
      monitor.onAlert((alert) => alerts.push(alert));
      return alerts;
    });
    for (const [value, level] of [
      [300, 'warning'],
      [900, 'critical'],
    ] as const) {
      // Record on every poll, so that the sample does not expire on a slow machine.
      await eventually(`the level ${level}`, () => {
        monitors.at(-1)?.record(value);
        return monitors.every((monitor) => monitor.level === level);
      });
    }
    await eventually('the end', () => heard.every((alerts) => alerts.at(-1)?.level === 'ok'));
    const [first = []] = heard;
    const brief = ({ level, previous, value, threshold }: Alert) => [level, previous, value, threshold];
    for (const alerts of heard) {
      assert.deepEqual(alerts.map(brief), first.map(brief));
      const [warning, critical] = alerts as [Alert, Alert];
      assert.deepEqual(brief(warning), ['warning', 'ok', 300, 100]);
      assert.deepEqual(brief(critical).slice(0, 3), ['critical', 'warning', 900]);
      assert.deepEqual([warning.monitor, warning.metric, warning.aggregation], [own.id, own.metric, 'max']);
      assert.equal(new Set(alerts.map(({ incident }) => incident)).size, 1);
    }
    await eventually('the calls', () => calls.length === first.length);
    for (const [index, { level }] of calls.entries()) assert.equal(level, first[index]?.level);
    for (const monitor of monitors) assert.deepEqual([monitor.level, monitor.status().incident], ['ok', undefined]);
  },

  'hysteresis: a value that hovers around the threshold raises one alert': async ({ nodes: [{ infrastructure }] }) => {
    const terms = { scope: 'node', aggregation: 'mean', windowMs: 60_000, thresholds: { warning: 100 } } as const;
    const monitor = infrastructure.monitor({ ...own, ...terms });
    const heard: string[] = [];
    monitor.onAlert(({ level }) => heard.push(level));
    monitor.record(101);
    await eventually('the warning', () => monitor.level === 'warning');
    // The mean becomes 98: below the threshold, but by less than 10%.
    monitor.record(95);
    monitor.record(60);
    monitor.record(40);
    // The mean is now 74, which is low enough to clear the warning.
    await eventually('the end', () => monitor.level === 'ok');
    assert.deepEqual(heard, ['warning', 'ok']);
  },

  'call latency is measured per agent': async (subject) => {
    const agents = ['worker', 'idler'];
    for (const agent of agents) await subject.nodes[0].register(agent, { work: () => 'done' });
    const options = { id: 'calls', metric: 'callLatency', agent: 'worker', aggregation: 'count' } as const;
    const monitors = made(subject, options);
    for (const node of three(subject)) {
      for (const agent of agents) assert.equal(await node.call(agent, 'go', { method: 'work' }), 'done');
    }
    await eventually('three calls', () => monitors.every((monitor) => monitor.value === 3));
    assert.ok((monitors[0].percentile(99) ?? -1) >= 0);
  },

  'process metrics are recorded automatically': async ({ nodes: [{ infrastructure }] }) => {
    for (const [metric, least] of Object.entries({ cpu: 0, memory: 1_000_000, eventLoopLag: 0 })) {
      const monitor = infrastructure.monitor({ id: metric, metric, aggregation: 'max', scope: 'node' });
      await eventually(metric, () => monitor.value !== undefined);
      assert.ok((monitor.value ?? -1) >= least, `${metric} is ${monitor.value}`);
    }
  },

  'equal options return the same monitor, and others are rejected': async ({ nodes: [{ infrastructure }] }) => {
    const monitor = infrastructure.monitor(own);
    assert.equal(infrastructure.monitor({ ...own }), monitor);
    const { monitors } = infrastructure.status();
    assert.deepEqual([monitors.length, monitors[0]?.id], [1, own.id]);
    await failure('ALREADY_EXISTS', () => infrastructure.monitor({ ...own, aggregation: 'max' }));
    monitor[Symbol.dispose]();
    monitor[Symbol.dispose]();
    assert.deepEqual(infrastructure.status().monitors, []);
    assert.notEqual(infrastructure.monitor({ ...own, aggregation: 'max' }), monitor);
  },

  'invalid options and measurements are rejected, naming every field': async (subject) => {
    const [{ infrastructure }] = subject.nodes;
    const wrong = { id: '', metric: 'x', aggregation: 'p42', windowMs: -1 } as never;
    const error = await failure('INVALID_ARGUMENT', () => infrastructure.monitor(wrong));
    assert.deepEqual(wrongFields(error), ['aggregation', 'id', 'windowMs']);
    const monitor = infrastructure.monitor(own);
    await failure('INVALID_ARGUMENT', () => monitor.record(Number.NaN));
    await failure('INVALID_ARGUMENT', () => monitor.percentile(101));
  },

  'a stopped node cannot create monitors': async (subject) => {
    const [{ infrastructure }] = subject.nodes;
    await subject.stop();
    await failure('STOPPED', () => infrastructure.monitor(own));
  },
});
