/**
 * The interface through which the parts of a node report spans and their durations. A trace links spans across nodes.
 * If telemetry is off, the parts receive undefined, and the overhead is one comparison.
 */

/** A W3C trace context, which identifies the parent span. */
export interface TraceContext {
  readonly traceparent: string;
  readonly tracestate?: string;
}

export interface Work {
  /** The span name. Keep its cardinality low, because tools group by it. */
  readonly name: string;
  readonly kind: 'client' | 'server' | 'producer' | 'consumer' | 'internal';
  /** The parent span. Default: the active span for `client` and `producer`, and a new trace for the other kinds. */
  readonly parent?: TraceContext | undefined;
  /** The parent span to use if the active span cannot be determined. */
  readonly scope?: TraceContext | undefined;
  /** The agent that is asked to do the work. */
  readonly agent?: { readonly id: string; readonly kind: string | undefined } | undefined;
  /** Attributes of this span only. */
  readonly details: Facts;
  /** The histogram that records the duration. Keep the cardinality of its labels low. */
  readonly duration?: { readonly metric: string; readonly labels: Facts };
}

export type Facts = Readonly<Record<string, string | number | undefined>>;

/** A span that has started. */
export interface Activity {
  /** The context to pass to related work on other nodes. */
  readonly trace: TraceContext | undefined;
  /** Runs `part` with this span active, so that spans started inside become its children. */
  within<T>(part: () => T): T;
  /** Ends the span, as failed if `error` is given. Only the first call has an effect. */
  end(error?: unknown): void;
}

export interface Telemetry {
  begin(work: Work): Activity;
}

/** Records a span that lasts until the promise of `run` settles. `run` receives the trace context to propagate. */
export async function during<T>(
  telemetry: Telemetry | undefined,
  work: () => Work,
  run: (trace: TraceContext | undefined) => Promise<T>,
): Promise<T> {
  if (telemetry === undefined) return run(undefined);
  const activity = telemetry.begin(work());
  try {
    const result = await activity.within(() => run(activity.trace));
    activity.end();
    return result;
  } catch (error) {
    activity.end(error);
    throw error;
  }
}
