import { hash } from 'node:crypto';
import * as v from 'valibot';
import { checkOptions, numberFrom, oneOf, type Problems, text, wholeFrom } from '../../../base/checks/arguments.ts';
import { scope } from '../../sharing/scope.ts';
import { aggregations, type BuiltInMetric, builtInMetrics, type MonitorOptions } from './monitor.ts';

const byAgent: ReadonlySet<string> = new Set<BuiltInMetric>(['callLatency', 'mailboxDepth']);

const finite = v.pipe(v.number('must be a number'), v.finite('must be finite'));

const schema = v.strictObject({
  id: text(128),
  metric: text(64),
  aggregation: v.optional(oneOf(...aggregations), 'p95'),
  agent: v.optional(text(256)),
  thresholds: v.optional(v.strictObject({ warning: v.optional(finite), critical: v.optional(finite) }), {}),
  direction: v.optional(oneOf('above', 'below'), 'above'),
  hysteresis: v.optional(numberFrom(0, 1), 0.1),
  // A shorter window would be published too often. For a longer one, use logs.
  windowMs: v.optional(numberFrom(1_000, 86_400_000), 60_000),
  minSamples: v.optional(wholeFrom(0, 1e9), 1),
  scope,
  notify: v.optional(
    v.strictObject({
      agents: v.pipe(
        v.array(text(256), 'must be a list of agents'),
        v.minLength(1, 'must name at least one agent'),
        v.maxLength(32, 'must name at most 32 agents'),
      ),
      method: v.optional(text(128), 'alert'),
    }),
  ),
});

export type MonitorConfig = ReturnType<typeof monitorConfig>;
export type Thresholds = MonitorConfig['thresholds'];

/** Validates the options. Throws `INVALID_ARGUMENT` with every invalid field in `data.fields`. */
export function monitorConfig(options: MonitorOptions) {
  const { thresholds, direction, hysteresis, ...config } = checkOptions('monitor', schema, options, problemsBetween);
  return { ...config, thresholds: { ...thresholds, direction, hysteresis } };
}

function problemsBetween(options: Partial<v.InferOutput<typeof schema>>): Problems {
  const { agent, metric = '', direction = 'above', thresholds: { warning, critical } = {} } = options;
  const problems: Problems = {};
  if (agent !== undefined && !byAgent.has(metric) && v.is(v.picklist(builtInMetrics), metric)) {
    problems['agent'] = `does not apply to ${metric}, which is not measured per agent`;
  }
  const isBetter = (a: number, b: number): boolean => (direction === 'above' ? a < b : a > b);
  if (warning !== undefined && critical !== undefined && isBetter(critical, warning)) {
    problems['thresholds.critical'] = `must be ${direction} the warning, or be equal to it`;
  }
  return problems;
}

/** Returns a digest that is equal for monitors whose measurements can be merged. Thresholds are not part of it. */
export function measureDigest({ metric, agent, windowMs, scope }: MonitorConfig): string {
  return hash('sha256', JSON.stringify([metric, agent ?? null, windowMs, scope]), 'hex').slice(0, 16);
}
