/**
 * An OpenTelemetry meter that writes Prometheus's text format, with the instruments that a node uses. OpenTelemetry's
 * SDK cannot be a dependency: it accepts only one minor version of the API, and the API is the application's.
 */
import type { Attributes, BatchObservableResult, Meter, MetricOptions, ObservableResult } from '@opentelemetry/api';

/** OpenTelemetry's defaults: the bounds of buckets, and the most series of one metric. Further series become one. */
const defaultBounds = [0, 5, 10, 25, 50, 75, 100, 250, 500, 750, 1_000, 2_500, 5_000, 7_500, 10_000];
const maxSeries = 2_000;
const overflow = 'otel_metric_overflow="true"';

const unitNames: Readonly<Record<string, string>> = { s: '_seconds', By: '_bytes' };
const nameOf = (name: string): string => name.replace(/[^a-z\d]+/gi, '_');
const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
const numberOf = (value: number): string =>
  String(value)
    .replace(/^Infinity/, '+Inf')
    .replace('Infinity', 'Inf');
const sample = (name: string, labels: string, value: number): string =>
  `${name}${labels && `{${labels}}`} ${numberOf(value)}`;

/** Returns the labels as they are written. They are the key in `series`, which does not grow beyond its limit. */
function labelsOf(attributes: Attributes, series: ReadonlyMap<string, unknown>): string {
  const labels = Object.entries(attributes)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${nameOf(key)}="${escaped(String(value)).replaceAll('"', '\\"')}"`)
    .join();
  return series.has(labels) || series.size < maxSeries - 1 ? labels : overflow;
}

class Histogram {
  readonly #bounds: readonly number[];
  readonly #series = new Map<string, { readonly counts: number[]; sum: number }>();

  constructor(bounds: readonly number[] = defaultBounds) {
    this.#bounds = [...bounds, Number.POSITIVE_INFINITY];
  }

  record(value: number, attributes: Attributes = {}): void {
    if (!(value >= 0)) return; // The sum must only grow.
    const labels = labelsOf(attributes, this.#series);
    const series = this.#series.get(labels) ?? { counts: this.#bounds.map(() => 0), sum: 0 };
    this.#series.set(labels, series);
    const bucket = this.#bounds.findIndex((bound) => value <= bound);
    series.counts[bucket] = (series.counts[bucket] as number) + 1;
    series.sum += value;
  }

  samples(name: string): string[] {
    return [...this.#series].flatMap(([labels, { counts, sum }]) => {
      let count = 0;
      const buckets = this.#bounds.map((bound, i) => {
        count += counts[i] as number;
        return sample(`${name}_bucket`, `${labels && `${labels},`}le="${numberOf(bound)}"`, count);
      });
      return [sample(`${name}_count`, labels, count), sample(`${name}_sum`, labels, sum), ...buckets];
    });
  }
}

/** A gauge or counter whose values are asked for at each reading. A series that is not observed again ends. */
class Observed {
  readonly callbacks = new Set<(result: ObservableResult) => unknown>();
  readonly #series = new Map<string, number>();

  addCallback(callback: (result: ObservableResult) => unknown): void {
    this.callbacks.add(callback);
  }

  removeCallback(callback: (result: ObservableResult) => unknown): void {
    this.callbacks.delete(callback);
  }

  observe(value: number, attributes: Attributes = {}): void {
    this.#series.set(labelsOf(attributes, this.#series), value);
  }

  samples(name: string): string[] {
    const samples = [...this.#series].map(([labels, value]) => sample(name, labels, value));
    this.#series.clear();
    return samples;
  }
}

interface Metric {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly instrument: Histogram | Observed;
}

type Batch = (result: BatchObservableResult) => unknown;
type Unused = 'createCounter' | 'createGauge' | 'createUpDownCounter' | 'createObservableUpDownCounter';

export class PrometheusMeter implements Omit<Meter, Unused> {
  readonly #metrics = new Map<string, Metric>();
  readonly #batches = new Set<Batch>();

  createHistogram(name: string, options: MetricOptions = {}): Histogram {
    return this.#metric('histogram', name, options, new Histogram(options.advice?.explicitBucketBoundaries));
  }

  createObservableGauge(name: string, options: MetricOptions = {}): Observed {
    return this.#metric('gauge', name, options, new Observed());
  }

  createObservableCounter(name: string, options: MetricOptions = {}): Observed {
    return this.#metric('counter', name, options, new Observed());
  }

  addBatchObservableCallback(batch: Batch): void {
    this.#batches.add(batch);
  }

  removeBatchObservableCallback(batch: Batch): void {
    this.#batches.delete(batch);
  }

  /** Returns all metrics as text. A callback that fails costs only its own values, and is named in a comment. */
  async read(): Promise<string> {
    const all: BatchObservableResult = { observe: (one, value, labels) => (one as Observed).observe(value, labels) };
    const asked = [...this.#batches].map(async (batch) => batch(all));
    for (const { instrument } of this.#metrics.values()) {
      if (instrument instanceof Observed) asked.push(...[...instrument.callbacks].map(async (ask) => ask(instrument)));
    }
    const failures = (await Promise.allSettled(asked)).flatMap((result) =>
      result.status === 'rejected' ? [`# A metric could not be read: ${escaped(String(result.reason))}`] : [],
    );
    // The metrics of libp2p are listed last, because fewer users need them.
    const rank = ([name]: [string, Metric]): number => Number(name.startsWith('libp2p'));
    const lines = [...this.#metrics]
      .sort((a, b) => rank(a) - rank(b))
      .flatMap(([name, { type, help, instrument }]) => {
        const samples = instrument.samples(name);
        return samples.length === 0 ? [] : [`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`, ...samples];
      });
    return `${[...failures, ...lines].join('\n')}\n`;
  }

  /** Returns the instrument of that name, which is `made` if there is none yet. Prometheus's names end in the unit. */
  #metric<T extends Histogram | Observed>(type: Metric['type'], given: string, options: MetricOptions, made: T): T {
    const name = `${nameOf(given)}${unitNames[options.unit ?? ''] ?? ''}${type === 'counter' ? '_total' : ''}`;
    const known = this.#metrics.get(name);
    if (known?.type === type) return known.instrument as T;
    this.#metrics.set(name, { type, help: options.description ?? given, instrument: made });
    return made;
  }
}
