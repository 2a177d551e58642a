/** Describes calls as telemetry spans, following OpenTelemetry's conventions for remote procedure calls. */

import type { Activity, Telemetry, TraceContext, Work } from '../../base/reporting/telemetry.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { CastOptions } from './call-options.ts';
import type { Invocation } from './invocation.ts';

/** Returns the kind of an agent from the registry. */
type KindOf = (agent: AgentId) => string | undefined;

/** Returns the span name. It uses the agent's kind instead of its id, to keep the cardinality low. */
const methodOf = (kind: string | undefined, method = ''): string =>
  [kind, method].filter((part) => part !== undefined && part !== '').join('/') || 'call';

function workOf(side: 'client' | 'server', method: string): Pick<Work, 'name' | 'kind' | 'duration'> {
  const labels = { 'rpc.system.name': 'quorate', 'rpc.method': method };
  return {
    name: method === '_OTHER' ? 'quorate' : method,
    kind: side,
    duration: { metric: `rpc.${side}.call.duration`, labels },
  };
}

export function clientSpan(
  target: AgentId | Criteria,
  options: CastOptions | undefined,
  scope: Invocation | undefined,
  kindOf: KindOf,
): Work {
  const isNamed = typeof target === 'string';
  const { kind: wanted } = isNamed ? { kind: kindOf(target) } : (target as { readonly kind?: unknown });
  const kind = typeof wanted === 'string' ? wanted : undefined;
  return {
    ...workOf('client', methodOf(kind, options?.method)),
    parent: options?.trace,
    scope: scope?.trace,
    agent: isNamed ? { id: target, kind } : undefined,
    details: {},
  };
}

export function serverSpan({ agent, method, handler, trace, callerAgent }: Invocation, kindOf: KindOf): Work {
  const kind = kindOf(agent);
  // A function handler accepts any method name, so callers could otherwise create unlimited metric labels.
  const isKnown = method === '' || typeof handler !== 'function';
  return {
    ...workOf('server', isKnown ? methodOf(kind, method) : '_OTHER'),
    parent: trace,
    agent: { id: agent, kind },
    details: callerAgent === undefined ? {} : { 'quorate.caller': callerAgent },
  };
}

export const withTrace = <Options extends CastOptions>(
  options: Options | undefined,
  trace: TraceContext | undefined,
): Options | undefined => (trace === undefined ? options : ({ ...options, trace, signal: options?.signal } as Options));

/** Records a span that lasts from the opening of a stream to its end. */
export function tracedStream<Item>(
  telemetry: Telemetry,
  work: Work,
  open: (trace: TraceContext | undefined) => AsyncIterator<Item>,
): AsyncIterator<Item> {
  const activity: Activity = telemetry.begin(work);
  const traced = async <Result>(step: () => Promise<Result>, isEnd: (result: Result) => boolean): Promise<Result> => {
    try {
      const result = await activity.within(step);
      if (isEnd(result)) activity.end();
      return result;
    } catch (error) {
      activity.end(error);
      throw error;
    }
  };
  let items: AsyncIterator<Item>;
  try {
    items = activity.within(() => open(activity.trace));
  } catch (error) {
    activity.end(error);
    throw error;
  }
  return {
    next: () =>
      traced(
        () => items.next(),
        ({ done }) => done === true,
      ),
    return: () =>
      traced(
        async () => (await items.return?.()) ?? { done: true, value: undefined },
        () => true,
      ),
  };
}
