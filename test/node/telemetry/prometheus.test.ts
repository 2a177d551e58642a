/** What Prometheus gets from `/metrics`, and from an application's SDK, is what the docs say. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as api from '@opentelemetry/api';
import { PrometheusExporter, PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import { DataPointType, MeterProvider, type MetricData } from '@opentelemetry/sdk-metrics';
import { expect, it, vi } from 'vitest';
import { metricsHandler } from '../../../src/http.ts';
import { createMesh, defineAgent, type Mesh, type OpenTelemetryApi } from '../../../src/index.ts';

/** An SDK with its exporter for Prometheus. Like the exporters for OTLP, it asks for cumulative values. */
function sdk() {
  const exporter = new PrometheusExporter({ preventServerStart: true });
  const collect = async () => (await exporter.collect()).resourceMetrics;
  const serializer = new PrometheusSerializer('', false, undefined, true, true);
  const telemetry = { ...api, metrics: new MeterProvider({ readers: [exporter] }) };
  return { telemetry, collect, read: async () => serializer.serialize(await collect()) };
}

function endpoint() {
  const metrics = metricsHandler();
  const { telemetry } = metrics;
  let ahead = 0;
  const read = async () => {
    // Moves past the time for which an answer is reused.
    ahead += 3_600_000;
    const now = vi.spyOn(performance, 'now').mockReturnValueOnce(ahead);
    const answer = metrics(new Request('http://localhost/metrics'));
    now.mockRestore();
    return ((await answer) as Response).text();
  };
  return { telemetry, read };
}

/** Translates as "Prometheus and OpenMetrics Compatibility" in the OpenTelemetry specification says. */
function overOtlp({ descriptor: { name, unit }, dataPointType }: MetricData): string {
  const words: Record<string, string> = {
    s: 'seconds',
    By: 'bytes',
    1: dataPointType === DataPointType.GAUGE ? 'ratio' : '',
  };
  const parts = [name, words[unit] ?? unit.replace(/\{.*\}/, ''), dataPointType === DataPointType.SUM ? 'total' : ''];
  return parts.filter(Boolean).join('_').replaceAll('.', '_');
}

async function working(telemetry: OpenTelemetryApi) {
  const coordination = { validators: ['self'], durable: false } as const;
  const mesh = await createMesh({ mode: 'cluster', name: 'ada', discover: false, coordination, telemetry });
  await mesh.registry.register('worker', () => 1);
  await mesh.call('worker', 1);
  await mesh.coordination.counter('hits').add(1);
  // The counter is a row, which the metrics show only after a reading of the storage.
  await mesh.coordination.storage();
  return mesh;
}

/** Makes the node say this of itself, until the mock is restored. */
function pretend(mesh: Mesh) {
  const status = mesh.status();
  const monitors = [{ id: 'heat', value: 7, level: 'warning' }];
  const infrastructure = { ...status.infrastructure, monitors } as never;
  const findings = [{ check: 'disk', level: 'warn', found: 'nearly full' }] as const;
  const spies = [
    vi.spyOn(mesh, 'status').mockReturnValue({ ...status, infrastructure }),
    vi.spyOn(mesh, 'health').mockReturnValue({ alive: true, ready: true, findings }),
  ];
  return () => {
    for (const spy of spies) spy.mockRestore();
  };
}

it('has the same names on both routes, and the docs use them', async () => {
  const [pushed, scraped] = [sdk(), endpoint()];
  await using one = await working(pushed.telemetry);
  await using other = await working(scraped.telemetry);
  for (const mesh of [one, other]) pretend(mesh);
  const ours = (names: string[]) => names.filter((name) => /^(quorate|rpc)_/.test(name)).sort();
  const names = ours((await pushed.collect()).scopeMetrics.flatMap(({ metrics }) => metrics.map(overOtlp)));
  expect(ours((await scraped.read()).match(/(?<=^# TYPE )\w+/gm) ?? [])).toEqual(names);
  expect(names).toEqual(expect.arrayContaining(['quorate_monitor_value', 'quorate_monitor_level']));

  const namesIn = (page: string): string[] =>
    readFileSync(join(import.meta.dirname, '../../../docs', page), 'utf8').match(/\b(quorate|rpc)_\w+\b(?!=)/g) ?? [];
  expect(namesIn('reference/metrics.md')).toEqual(expect.arrayContaining(names));
  const documented = namesIn('operations/monitoring.md').map((name) => name.replace(/_duration$/, '_duration_seconds'));
  expect(documented).toContain('quorate_ready');
  expect(namesIn('reference/metrics.md')).toEqual(expect.arrayContaining(documented));
});

it.each([
  // What the SDK repeats is at least a value that the gauge has had.
  ['an SDK', sdk, ['7', '1'], '0'],
  ['/metrics', endpoint, [undefined, undefined], undefined],
])('invents no value for a gauge that has none any more: %s', async (_, route, ofMonitor, readyLater) => {
  const { telemetry, read } = route();
  const values = async (...names: string[]) => {
    const text = await read();
    return names.map((name) => new RegExp(`^quorate_${name}\\{.*\\} (\\S+)$`, 'm').exec(text)?.[1]);
  };
  await using mesh = await working(telemetry);
  const restore = pretend(mesh);
  expect(await values('monitor_value', 'monitor_level', 'findings', 'ready')).toEqual(['7', '1', '1', '1']);
  restore();
  vi.spyOn(mesh, 'health').mockReturnValue({ alive: true, ready: true, findings: [] });
  expect(await values('monitor_value', 'monitor_level', 'findings', 'ready')).toEqual([...ofMonitor, '0', '1']);
  await mesh.stop();
  expect(await values('ready')).toEqual(['0']);
  expect(await values('ready')).toEqual([readyLater]);

  await using again = await working(telemetry);
  pretend(again);
  expect(await values('ready')).toEqual(['1']);
});

it('has the backlog of each queue', async () => {
  const { telemetry, read } = endpoint();
  await using mesh = await working(telemetry);
  await mesh.coordination.tasks('invoices').add([{ input: 1 }, { input: 2 }, { input: 3, delayMs: 3_600_000 }]);
  const backlog = async () => select(await read(), 'quorate_queue_backlog{quorate_queue="invoices"}');
  await expect.poll(backlog, { timeout: 60_000 }).toEqual([2]);
});

/** Returns the values of the series that a PromQL selector matches. */
function select(page: string, selector: string): number[] {
  const pairsOf = (text: string) => [...text.replace(/^\w+/, '__name__="$&"').matchAll(/(\w+)(=~|!=|=)"([^"]*)"/g)];
  const matches = (line: string): boolean =>
    pairsOf(selector).every(([, label, operator, wanted]) => {
      const value = pairsOf(line).find(([, name]) => name === label)?.[3] ?? '';
      return operator === '=~' ? new RegExp(`^(${wanted})$`).test(value) : (value === wanted) === (operator === '=');
    });
  return page
    .split('\n')
    .filter(matches)
    .map((line) => Number(line.split(' ').at(-1)));
}

it.each([
  ['an SDK', sdk],
  ['/metrics', endpoint],
])('has the series of every documented alert after an outage: %s', async (_, route) => {
  const { telemetry, read } = route();
  await using mesh = await working(telemetry);
  const fail = (): never => {
    throw new Error('503 for grace');
  };
  const payments = mesh.agents.host(defineAgent({ name: 'payment', actions: { charge: fail } }));
  for (let at = 0; at < 10; at++) await expect(payments.get('grace').charge()).rejects.toThrow('503');
  await mesh.workflows.define('bill', (flow) => flow.step('pay', fail, { retries: 100 })).start();
  await expect.poll(read, { timeout: 20_000 }).toContain('quorate_runs_retrying{');
  const page = await read();

  const manual = readFileSync(join(import.meta.dirname, '../../../docs/operations/monitoring.md'), 'utf8');
  const alerts = manual.split('## Set up alerts')[1]?.match(/(?<=\| `).*(?=` \|)/g) ?? [];
  expect(alerts).toHaveLength(6);
  for (const alert of alerts) {
    const selectors = alert.match(/\w*\{.*?\}|\w+_\w+/g) ?? [alert];
    for (const selector of selectors) expect(Math.max(...select(page, selector)), selector).toBeGreaterThan(0);
  }
  const labels = 'quorate_kind="payment",quorate_action="charge",quorate_outcome="failed",error_type="503"';
  expect(select(page, `quorate_runs_ended_total{${labels}}`)).toEqual([10]);
  expect(select(page, '{__name__=~"rpc_client.*_count",rpc_method="payment/charge"}')).toEqual([10]);
  expect(page).not.toContain('grace');
});
