/** The sources of a node's built-in metrics. Each is measured only while a monitor needs it. */
import type { Clock } from '../../base/runtime/clock.ts';
import { type MetricSources, processMetrics } from '../../protocols/infrastructure/monitor/metric-sources.ts';
import type { MailboxStatus } from '../../protocols/messaging/messaging.ts';

export interface MetricParts {
  readonly clock: Clock;
  readonly mailboxes: () => readonly MailboxStatus[];
  readonly variableSkewMs: () => number | undefined;
  readonly onCoordinationLatency: (listener: (ms: number) => void) => () => void;
  /** Returns the number of neighbours whose feeds differ. Undefined in a single-process mesh. */
  readonly replicationLag: (() => number) | undefined;
}

export function metricSources(parts: MetricParts): MetricSources {
  const { clock, mailboxes, variableSkewMs, onCoordinationLatency, replicationLag } = parts;
  return {
    ...processMetrics(clock),
    coordinationLatency: { kind: 'told', start: onCoordinationLatency },
    mailboxDepth: {
      kind: 'sampled',
      sample: (agent) =>
        mailboxes().reduce((sum, box) => (agent === undefined || box.agent === agent ? sum + box.queued : sum), 0),
    },
    variableSkew: { kind: 'sampled', sample: variableSkewMs },
    replicationLag: replicationLag && { kind: 'sampled', sample: replicationLag },
  };
}
