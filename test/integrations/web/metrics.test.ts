/** What Prometheus reads of a node. `promtool check metrics` has no complaints about it either. */
import type { MeterProvider } from '@opentelemetry/api';
import { afterEach, expect, it } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { metricsHandler } from '../../../src/integrations/web/metrics.ts';
import { serveMounts } from '../../../src/integrations/web/mounts.ts';
import type { WebServer } from '../../../src/integrations/web/server.ts';

let servers: readonly WebServer[] = [];
afterEach(async () => {
  for (const server of servers) await server.stop();
});

it('has the figures of the node, and those of libp2p beside them', async () => {
  const answer = metricsHandler();
  const { telemetry } = answer;
  const coordination = { validators: ['self'], durable: false } as const;
  const options = { mode: 'cluster', mesh: `metrics-${process.pid}`, discover: false } as const;
  await using mesh = await createMesh({ ...options, name: 'ada-1', coordination, telemetry });
  servers = await serveMounts(mesh, [{ at: { port: 0 }, routes: { '/metrics': { answer } } }]);
  const read = async (): Promise<string> => (await fetch(`${servers[0]?.address}/metrics`)).text();

  const handler = { fine: () => 1, broken: () => Promise.reject(new Error('broken')) };
  await mesh.registry.register('worker', handler, { kind: 'worker' });
  await mesh.call('worker', 1, { method: 'fine' });
  await mesh.call('worker', 1, { method: 'broken' }).catch(() => undefined);
  await mesh.coordination.counter('hits').add(1);
  const text = await read();
  for (const line of [
    'rpc_client_call_duration_seconds_count{rpc_system_name="quorate",rpc_method="worker/fine"} 1',
    'rpc_server_call_duration_seconds_count{rpc_system_name="quorate",rpc_method="worker/broken",error_type="HANDLER_FAILED"} 1',
    'quorate_command_duration_seconds_count ',
    'quorate_members{quorate_node="ada-1",quorate_state="alive"} 1',
    'quorate_agents{quorate_node="ada-1"} 1',
    'quorate_ready{quorate_node="ada-1"} 1',
    'quorate_network_io_bytes_total{quorate_node="ada-1",network_io_direction="transmit"} 0',
    'libp2p_transport_manager_transports 3',
    'libp2p_tcp_inbound_connections{address="127.0.0.1:',
    'process_cpu_seconds_total ',
  ]) {
    expect(text).toContain(`\n${line}`);
  }
  expect(text.indexOf('\nlibp2p_')).toBeGreaterThan(text.lastIndexOf('\nquorate_'));
  // Prometheus takes the ending for that of a counter, and shows people the help.
  const types = [...text.matchAll(/^# HELP (\w+) (.+)\n# TYPE \1 (\w+)$/gm)];
  expect(types).toHaveLength(text.match(/^# TYPE/gm)?.length ?? 0);
  for (const [, name = '', help, type] of types) {
    expect([name, name.endsWith('_total')]).toEqual([name, type === 'counter']);
    expect(help).not.toBe('description missing');
  }

  await mesh.stop();
  await expect.poll(read, { timeout: 60_000 }).not.toContain('quorate_members');
});

it('measures once for all who ask at the same time', async () => {
  const answer = metricsHandler();
  const { telemetry } = answer;
  let times = 0;
  const gauge = (telemetry.metrics as MeterProvider).getMeter('test').createObservableGauge('times');
  gauge.addCallback((result) => result.observe(++times));
  const asked = Array.from({ length: 10 }, () => answer(new Request('http://localhost/metrics')));
  for (const response of await Promise.all(asked)) expect(await response?.text()).toContain('\ntimes 1\n');
  expect(times).toBe(1);
});
