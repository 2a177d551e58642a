/** `/metrics`: the metrics of this node and of libp2p, in the Prometheus text format. */
import * as api from '@opentelemetry/api';
import { PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import {
  AggregationTemporality,
  InstrumentType,
  MeterProvider,
  type MetricData,
  MetricReader,
} from '@opentelemetry/sdk-metrics';
import type { OpenTelemetryApi } from '../../index.ts';
import type { WebOptions } from './server.ts';

/** A reader that collects metrics on demand. */
class Asked extends MetricReader {
  constructor() {
    // With cumulative temporality, gauges that are no longer observed would be exported forever.
    const { DELTA, CUMULATIVE } = AggregationTemporality;
    super({
      aggregationTemporalitySelector: (type) => (type === InstrumentType.OBSERVABLE_GAUGE ? DELTA : CUMULATIVE),
    });
  }

  protected override async onForceFlush(): Promise<void> {}
  protected override async onShutdown(): Promise<void> {}
}

/** The response is cached for this long, because the endpoint is public and has no rate limit. */
const freshMs = 1_000;

export interface Measured {
  /** The value for the mesh's `telemetry` option. */
  readonly telemetry: OpenTelemetryApi;
  readonly routes: WebOptions['routes'];
}

export function measured(): Measured {
  const reader = new Asked();
  const metrics = new MeterProvider({ readers: [reader] });
  observeProcess(metrics.getMeter('process'));
  const serializer = new PrometheusSerializer('', false, undefined, true, true);
  const read = async (): Promise<Uint8Array> => {
    const { resourceMetrics } = await reader.collect();
    const scopeMetrics = resourceMetrics.scopeMetrics.map((scope) => ({
      ...scope,
      metrics: scope.metrics.map(named).toSorted((a, b) => Number(isOfLibp2p(a)) - Number(isOfLibp2p(b))),
    }));
    return new TextEncoder().encode(`${serializer.serialize({ ...resourceMetrics, scopeMetrics })}\n`);
  };
  let last: { readonly at: number; readonly bytes: Promise<Uint8Array> } | undefined;
  const answer = async (): Promise<Response> => {
    const now = performance.now();
    if (last === undefined || now - last.at >= freshMs) last = { at: now, bytes: read() };
    // A stream, because `Response` would copy a byte array.
    const body = ReadableStream.from([await last.bytes]);
    return new Response(body, { headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' } });
  };
  return { telemetry: { ...api, metrics }, routes: { '/metrics': { isOpen: true, answer } } };
}

const unitNames: Readonly<Record<string, string>> = { s: '_seconds', By: '_bytes' };

/** The libp2p metrics are listed last, because fewer users need them. */
const isOfLibp2p = ({ descriptor }: MetricData): boolean => descriptor.name.startsWith('libp2p');

/** Appends the unit to the metric name, as is the convention in Prometheus. */
function named(metric: MetricData): MetricData {
  const { name, unit } = metric.descriptor;
  return { ...metric, descriptor: { ...metric.descriptor, name: `${name}${unitNames[unit] ?? ''}`, unit: '' } };
}

/** Adds process metrics under the standard Prometheus names, so that generic dashboards work. */
function observeProcess(meter: api.Meter): void {
  const startedAt = Date.now() / 1_000 - process.uptime();
  const cpu = meter.createObservableCounter('process.cpu', { unit: 's', description: 'Processor time used' });
  cpu.addCallback((result) => {
    const { user, system } = process.cpuUsage();
    result.observe((user + system) / 1e6);
  });
  const memory = { unit: 'By', description: 'Memory in use' };
  const resident = meter.createObservableGauge('process.resident_memory', memory);
  resident.addCallback((result) => result.observe(process.memoryUsage.rss()));
  const start = { unit: 's', description: 'When the process started, since 1970' };
  meter.createObservableGauge('process.start_time', start).addCallback((result) => result.observe(startedAt));
}
