/** `/metrics`: the metrics of this node and of libp2p, in the Prometheus text format. */
import * as api from '@opentelemetry/api';
import type { OpenTelemetryApi } from '../../index.ts';
import { PrometheusMeter } from './prometheus-meter.ts';

/** The response is cached for this long, because the endpoint is public and has no rate limit. */
const freshMs = 1_000;

/** A `fetch` handler that answers every request with the metrics. */
export interface MetricsHandler {
  (request?: Request): Promise<Response>;
  /** The value for the mesh's `telemetry` option. */
  readonly telemetry: OpenTelemetryApi;
}

/**
 * Serves the metrics of a node to Prometheus, without an OpenTelemetry SDK. It checks no token, so keep it off the
 * public internet.
 *
 * @example
 * const metrics = metricsHandler();
 * const mesh = await createMesh({ telemetry: metrics.telemetry });
 * const response = await metrics();
 */
export function metricsHandler(): MetricsHandler {
  const meter = new PrometheusMeter();
  observeProcess(meter);
  const metrics = { getMeter: () => meter };
  const read = async (): Promise<Uint8Array> => new TextEncoder().encode(await meter.read());
  let last: { readonly at: number; readonly bytes: Promise<Uint8Array> } | undefined;
  const answer = async (): Promise<Response> => {
    const now = performance.now();
    if (last === undefined || now - last.at >= freshMs) last = { at: now, bytes: read() };
    // A stream, because `Response` would copy a byte array.
    const body = ReadableStream.from([await last.bytes]);
    return new Response(body, { headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' } });
  };
  return Object.assign(answer, { telemetry: { ...api, metrics } });
}

/** Adds process metrics under the standard Prometheus names, so that generic dashboards work. */
function observeProcess(meter: PrometheusMeter): void {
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
