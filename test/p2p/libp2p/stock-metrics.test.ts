/** Why figures.ts exists. When this fails, delete that file and give libp2p `@libp2p/opentelemetry-metrics`. */
import { openTelemetryMetrics } from '@libp2p/opentelemetry-metrics';
import { metrics } from '@opentelemetry/api';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { createLibp2p } from 'libp2p';
import { expect, it, onTestFinished } from 'vitest';
import { Libp2pMetrics } from '../../../src/p2p/libp2p/metrics.ts';

class Reader extends MetricReader {
  protected async onShutdown() {}
  protected async onForceFlush() {}
}

function provider() {
  // With deltas, a reader sees only what was observed since it last looked.
  const reader = new Reader({ aggregationTemporalitySelector: () => 0 });
  const hasFigures = async (): Promise<boolean> => {
    const all = (await reader.collect()).resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
    return all.some(({ descriptor }) => descriptor.name === 'libp2p_connection_manager_connections');
  };
  return { meterProvider: new MeterProvider({ readers: [reader] }), hasFigures };
}

it('libp2p’s package writes only to the global provider, even after the node has stopped', async () => {
  const [global, ofMesh] = [provider(), provider()];
  expect(metrics.setGlobalMeterProvider(global.meterProvider)).toBe(true);
  onTestFinished(() => metrics.disable());
  const meter = ofMesh.meterProvider.getMeter('mesh');

  const ours = await createLibp2p({ metrics: () => new Libp2pMetrics(meter).metrics });
  expect([await global.hasFigures(), await ofMesh.hasFigures()]).toEqual([false, true]);
  await ours.stop();
  expect(await ofMesh.hasFigures()).toBe(false);

  // @ts-expect-error It has no option for either.
  const stock = await createLibp2p({ metrics: openTelemetryMetrics({ meter, meterProvider: ofMesh.meterProvider }) });
  expect([await global.hasFigures(), await ofMesh.hasFigures()]).toEqual([true, false]);
  await stock.stop();
  expect(await global.hasFigures()).toBe(true);
});
