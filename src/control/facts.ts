/** The context that operations need besides the mesh: the node's startup options and its recent events. */
import type { Mesh } from '../node/mesh.ts';
import type { DiagnosisFacts } from './diagnosis/diagnosis.ts';
import { EventLog } from './overview/event-log.ts';

export interface Facts extends DiagnosisFacts {
  readonly events: EventLog;
}

/** Starts recording events, until the result is disposed. */
export function gatherFacts(mesh: Mesh, options: DiagnosisFacts['options']): Facts & Disposable {
  const events = new EventLog(mesh);
  return { options, events, [Symbol.dispose]: () => events[Symbol.dispose]() };
}
