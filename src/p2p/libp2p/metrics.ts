/**
 * Exports libp2p's metrics to OpenTelemetry. libp2p's own package for this is not used. It writes only to the global
 * meter provider, not to that of a mesh, and goes on after the node has stopped.
 * test/p2p/libp2p/stock-metrics.test.ts shows both.
 */
import type { Metrics } from '@libp2p/interface';
import type { Meter, ObservableCallback } from '@opentelemetry/api';

interface MetricOptions {
  readonly label?: string;
  readonly help?: string;
  readonly calculate?: () => unknown;
}
/** Values by label. An unlabelled value has the key ''. */
type Values = Readonly<Record<string, number | true | undefined>>;

const byLabel = (given: number | Values = 1): Values => (typeof given === 'object' ? given : { '': given });

export class Libp2pMetrics {
  readonly #meter: Meter;
  readonly #stopped: (() => void)[] = [];

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  /** The object to pass to libp2p as `metrics`. */
  get metrics(): Metrics {
    const gauge = (name: string, options?: MetricOptions) => this.#sampled('createObservableGauge', name, options);
    const counter = (name: string, options?: MetricOptions) => this.#sampled('createObservableCounter', name, options);
    const histogram = (name: string, options?: MetricOptions) => this.#histogram(name, options);
    const all = {
      start: () => undefined,
      stop: () => {
        for (const remove of this.#stopped.splice(0)) remove();
      },
      registerMetric: gauge,
      registerMetricGroup: gauge,
      registerCounter: counter,
      registerCounterGroup: counter,
      registerHistogram: histogram,
      registerHistogramGroup: histogram,
      registerSummary: histogram,
      registerSummaryGroup: histogram,
      // The network counts bytes itself, and calls are traced above it.
      trackMultiaddrConnection: () => undefined,
      trackProtocolStream: () => undefined,
      traceFunction: (_name: string, traced: unknown) => traced,
      createTrace: () => undefined,
    };
    return all as unknown as Metrics;
  }

  /** Creates a gauge or counter, with one value per label, that libp2p either sets or calculates on demand. */
  #sampled(make: 'createObservableGauge' | 'createObservableCounter', name: string, options: MetricOptions = {}) {
    const { label = 'kind', calculate } = options;
    const values = new Map<string, number>();
    const change = (given: number | Values | undefined, by: (old: number, value: number) => number): void => {
      for (const [key, value] of Object.entries(byLabel(given))) {
        values.set(key, by(values.get(key) ?? 0, Number(value)));
      }
    };
    const instrument = this.#meter[make](nameOf(name), { description: descriptionOf(name, options) });
    const collect: ObservableCallback = async (result) => {
      if (calculate !== undefined) change((await calculate()) as number | Values, (_old, value) => value);
      for (const [key, value] of values) result.observe(value, key === '' ? {} : { [label]: key });
    };
    instrument.addCallback(collect);
    this.#stopped.push(() => instrument.removeCallback(collect));
    return {
      update: (given: number | Values) => change(given, (_old, value) => value),
      increment: (given?: number | Values) => change(given, (old, value) => old + value),
      decrement: (given?: number | Values) => change(given, (old, value) => old - value),
      reset: () => values.clear(),
      timer: (key = '') => timer((seconds) => values.set(key, seconds)),
    };
  }

  #histogram(name: string, options: MetricOptions = {}) {
    const { label = 'kind' } = options;
    const instrument = this.#meter.createHistogram(nameOf(name), { description: descriptionOf(name, options) });
    const record = (key: string, value: number): void => instrument.record(value, key === '' ? {} : { [label]: key });
    return {
      observe: (given: number | Values) => {
        for (const [key, value] of Object.entries(byLabel(given))) record(key, Number(value));
      },
      reset: () => undefined,
      timer: (key = '') => timer((seconds) => record(key, seconds)),
    };
  }
}

function timer(record: (seconds: number) => void): () => void {
  const began = performance.now();
  return () => record((performance.now() - began) / 1_000);
}

/** Strips `_total`. Prometheus expects that suffix only on counters, and the exporter adds it there. */
const nameOf = (name: string): string => name.replace(/_total$/, '');
const descriptionOf = (name: string, { help }: MetricOptions): string =>
  help ??
  `Libp2p: ${nameOf(name)
    .replace(/^libp2p_/, '')
    .replaceAll('_', ' ')}`;
