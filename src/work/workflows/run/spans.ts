/**
 * The spans that put the run of a message below its sender in a trace. No span lasts while a run sleeps, because it would
 * be lost with its process. So a sender only marks the moment, and each execution of the receiver has a span below that.
 */

import type { Telemetry, TraceContext } from '../../../base/reporting/telemetry.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import { kindAbove } from '../../host-lists.ts';
import { failureIn } from '../failures.ts';
import { isLargeValue } from '../journal/commands.ts';
import type { Outgoing } from '../journal/rows/message.ts';
import type { Tenure } from './tenure.ts';

type Address = Pick<Outgoing, 'agent' | 'method'>;

const ownSpans = new WeakMap<Tenure, TraceContext | undefined>();

/** Returns the parent for the spans of a run. The process that started the run may be gone, so the journal has one. */
export function parentSpanIn(tenure: Tenure): TraceContext | undefined {
  const traceparent = tenure.state.entries[0]?.name;
  return ownSpans.get(tenure) ?? (traceparent === undefined ? undefined : { traceparent });
}

/** Records the moment at which a run sends something. Returns the `traceparent` for its receivers. */
export function markSending(tenure: Tenure, name: string, details?: Record<string, string>): string | undefined {
  const { telemetry } = tenure.run.store;
  if (telemetry === undefined || tenure.run.isDry) return undefined;
  const span = telemetry.begin({
    name,
    kind: 'producer',
    parent: parentSpanIn(tenure),
    details: { 'quorate.run': tenure.id, ...details },
  });
  span.end();
  return span.trace?.traceparent;
}

/** Records a span until this node stops executing the run of a message. */
export function traceReceiver(telemetry: Telemetry, tenure: Tenure, receiver: Address): void {
  if (tenure.over.aborted) return;
  const span = telemetry.begin({
    name: spanNameOf(receiver),
    kind: 'consumer',
    parent: parentSpanIn(tenure),
    agent: { id: receiver.agent, kind: kindAbove(receiver.agent) },
    details: { 'quorate.run': tenure.id },
  });
  ownSpans.set(tenure, span.trace);
  tenure.over.listen(() => span.end(tenure.endedAs === 'failed' ? errorOf(tenure) : undefined));
}

/** Tools group spans by their names, so a name has the kind and not the agent. */
export const spanNameOf = ({ agent, method }: Address): string => `${kindAbove(agent)}/${method}`;

function errorOf({ id, state }: Tenure): Error {
  const value = state.entries.at(-1)?.value;
  const isAtHand = typeof value === 'object' && !isLargeValue(value);
  return isAtHand ? reviveThrown(failureIn(value)) : new Error(`Run '${id}' has failed.`);
}
