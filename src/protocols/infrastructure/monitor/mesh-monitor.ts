/** A monitor of this node: measurements, alerts and listeners. */

import { QuorateError } from '../../../base/errors.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { InfrastructureTools } from '../tools.ts';
import type { Aggregate } from './aggregate.ts';
import { Alerting } from './alerting.ts';
import type { Aggregation, Alert, AlertLevel, Monitor, MonitorStatus } from './monitor.ts';
import type { MonitorConfig } from './monitor-options.ts';
import { SharedMeasurements } from './shared-measurements.ts';

export interface MeshMonitorHooks {
  measure(record: (value: number) => void): () => void;
  onAlert(alert: Alert): void;
  onDisposed(): void;
}

export class MeshMonitor implements Monitor {
  readonly id: string;
  readonly #config: MonitorConfig;
  readonly #measurements: SharedMeasurements;
  readonly #alerting: Alerting;
  readonly #hooks: MeshMonitorHooks;
  readonly #emitter: Emitter<{ alert: Alert }>;
  readonly #stopMeasuring: () => void;
  #stopped = false;

  constructor(tools: InfrastructureTools, config: MonitorConfig, hooks: MeshMonitorHooks) {
    this.id = config.id;
    this.#config = config;
    this.#hooks = hooks;
    this.#emitter = new Emitter((error) => tools.onError(error, `listener of alerts of monitor '${config.id}'`));
    this.#emitter.on('alert', hooks.onAlert);
    this.#measurements = new SharedMeasurements(tools, config, (members) => {
      if (members) this.#alerting.onMembers();
      else this.#alerting.onMeasurements();
    });
    this.#alerting = new Alerting(tools, config, this.#measurements, (alert) => this.#emitter.emit('alert', alert));
    this.#stopMeasuring = hooks.measure((value) => this.record(value));
  }

  record(value: number): void {
    if (typeof value !== 'number' || !Number.isFinite(value)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `Monitor '${this.id}' was given ${String(value)}, which is not a finite number; leave out what was not measured.`,
        { id: this.id, fields: { value: 'must be a finite number' } },
      );
    }
    if (!this.#stopped) this.#measurements.record(value);
  }

  get value(): number | undefined {
    return valueIn(this.#measurements.current().aggregate, this.#config.aggregation);
  }

  percentile(percent: number): number | undefined {
    if (typeof percent !== 'number' || !(percent >= 0 && percent <= 100)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `Monitor '${this.id}' was asked for percentile ${String(percent)}; it must be from 0 to 100.`,
        { id: this.id, fields: { percent: 'must be a number from 0 to 100' } },
      );
    }
    return this.#measurements.current().aggregate.percentile(percent);
  }

  get level(): AlertLevel {
    return this.#alerting.level;
  }

  status(): MonitorStatus {
    const { id, metric, aggregation, scope } = this.#config;
    const { aggregate, nodes } = this.#measurements.current();
    return {
      id,
      metric,
      aggregation,
      scope,
      value: valueIn(aggregate, aggregation),
      level: this.level,
      samples: aggregate.samples,
      nodes,
      incident: this.#alerting.incident,
      conflict: this.#measurements.conflict,
    };
  }

  onAlert(listener: (alert: Alert) => void): () => void {
    return this.#emitter.on('alert', listener);
  }

  /** Stops the monitor. `forget` also withdraws its entries, which is unnecessary when the whole node stops. */
  stop(forget: boolean): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#stopMeasuring();
    this.#alerting.stop(forget);
    this.#measurements.stop(forget);
  }

  [Symbol.dispose](): void {
    if (this.#stopped) return;
    this.stop(true);
    this.#hooks.onDisposed();
  }
}

function valueIn(aggregate: Aggregate, aggregation: Aggregation): number | undefined {
  return aggregate.samples === 0 ? undefined : aggregate.value(aggregation);
}
