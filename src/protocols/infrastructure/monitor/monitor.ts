/** Monitors: a metric aggregated across a mesh, with percentiles over all measurements and alerts raised only once. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Scope } from '../../sharing/shared-entries.ts';

/**
 * The metrics that the mesh measures itself. For any other metric, the application calls `record`.
 * - `coordinationLatency`: the duration of a node's ordered commands, in milliseconds.
 * - `callLatency`: the duration of outgoing calls in milliseconds, optionally for one `agent`.
 * - `eventLoopLag`: how late timers fire, in milliseconds.
 * - `cpu`: the fraction of all cores that this process uses, from 0 to 1.
 * - `memory`: the resident set size, in bytes.
 * - `mailboxDepth`: the number of queued messages, optionally for one `agent`.
 * - `variableSkew`: the age difference between contributions to a variable, in milliseconds.
 * - `replicationLag`: the number of neighbours whose feeds differ from this node's.
 */
export type BuiltInMetric = (typeof builtInMetrics)[number];
export const builtInMetrics = [
  'coordinationLatency',
  'callLatency',
  'eventLoopLag',
  'cpu',
  'memory',
  'mailboxDepth',
  'variableSkew',
  'replicationLag',
] as const;

/**
 * How measurements are combined. Percentiles have a relative error of at most 1 %.
 * `min`, `max` and `count` are exact.
 * `rate` is measurements per second over the window, or since a node created the monitor if that is shorter.
 */
export type Aggregation = (typeof aggregations)[number];
export const aggregations = ['p50', 'p90', 'p95', 'p99', 'mean', 'min', 'max', 'sum', 'count', 'rate'] as const;

/** The severity of an alert. `ok` ends an incident. */
export type AlertLevel = 'ok' | 'warning' | 'critical';

/** Use the same options on all nodes. Measurements are merged only if id, metric, agent, window and scope are equal. */
export interface MonitorOptions {
  /** The same on all nodes that take part: 1 to 128 characters. */
  readonly id: string;
  readonly metric: BuiltInMetric | (string & {});
  /** Default `p95`. */
  readonly aggregation?: Aggregation | undefined;
  /** Restricts `callLatency` or `mailboxDepth` to this agent. */
  readonly agent?: AgentId | undefined;
  /** In the unit of the metric. Either may be left out. */
  readonly thresholds?: { readonly warning?: number | undefined; readonly critical?: number | undefined } | undefined;
  /** Whether values above or below a threshold raise an alert. Default `above`. */
  readonly direction?: 'above' | 'below' | undefined;
  /** A level ends only when the value is better than its threshold by this fraction. Default 0.1. */
  readonly hysteresis?: number | undefined;
  /** The length of the sliding window, in milliseconds. Default 60,000. */
  readonly windowMs?: number | undefined;
  /**
   * With fewer measurements in the scope, the level is `ok`. Default 1. Use 0 to alert on missing measurements:
   * `count`, `sum` and `rate` are then evaluated as 0, starting one window after the monitor was created.
   */
  readonly minSamples?: number | undefined;
  /** Default `'cluster'`. */
  readonly scope?: Scope | undefined;
  /**
   * Agents to call with each alert, once per level change in the whole scope. The default method is `alert`.
   *
   * @remarks
   * A call is retried for about a minute. When a node dies, or during a partition, an agent may be called twice with
   * the same `incident` and `level`.
   */
  readonly notify?: { readonly agents: readonly AgentId[]; readonly method?: string | undefined } | undefined;
}

/** A change of level. Passed to listeners, to the `alert` event and to the agents in `notify`. */
export interface Alert {
  readonly monitor: string;
  /** The id of the incident, which lasts from the first alert until the level is `ok`. The same on all nodes. */
  readonly incident: string;
  readonly level: AlertLevel;
  readonly previous: AlertLevel;
  /** Undefined if the incident ended for lack of measurements. */
  readonly value: number | undefined;
  /** The threshold crossed. */
  readonly threshold: number | undefined;
  readonly metric: string;
  readonly aggregation: Aggregation;
  readonly scope: Scope;
  /** The node that raised the alert, as reported by the node that published it. */
  readonly raisedBy: NodeId;
  /** The wall-clock time on that node, in milliseconds since 1970. */
  readonly at: number;
}

/** The current state of a monitor. */
export interface MonitorStatus {
  readonly id: string;
  readonly metric: string;
  readonly aggregation: Aggregation;
  readonly scope: Scope;
  readonly value: number | undefined;
  readonly level: AlertLevel;
  /** The number of measurements in the window across the scope, and the nodes that they come from. */
  readonly samples: number;
  readonly nodes: readonly NodeId[];
  readonly incident: string | undefined;
  /** Set if another node uses this id with different options. Names the node and the remedy. */
  readonly conflict: string | undefined;
}

/**
 * Collects measurements and raises alerts until it is disposed of.
 *
 * @remarks
 * A node sees its own measurements at once, and those of others twenty times per window, or less often in a large mesh.
 * A brief change of level may be missed. After a partition, a node may see an incident end and begin again.
 *
 * In percentiles, the busiest node gets no more weight than the second busiest, because it may be malicious.
 * `membership.liars: 0` weights all measurements equally. Malicious nodes can still raise a false alert or hide one.
 */
export interface Monitor extends Disposable {
  readonly id: string;
  /** Adds a measurement, even to a built-in metric. Throws `INVALID_ARGUMENT` unless `value` is a finite number. */
  record(value: number): void;
  /** The aggregate over the scope, from the data that this node has received. Undefined without measurements. */
  readonly value: number | undefined;
  /** Returns any percentile from 0 to 100, or undefined without measurements. */
  percentile(percent: number): number | undefined;
  readonly level: AlertLevel;
  status(): MonitorStatus;
  /** Calls `listener` when an incident starts, changes level or ends (`ok`). Each node receives each alert once. */
  onAlert(listener: (alert: Alert) => void): () => void;
  [Symbol.dispose](): void;
}
