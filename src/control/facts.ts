/** The context that operations need besides the mesh: the node's startup options and its recent events. */
import type { Mesh } from '../node/mesh.ts';
import type { MeshOptions } from '../node/options.ts';
import { EventLog } from './overview/event-log.ts';

export interface Facts {
  /** The options that the node was started with, which `mesh.status()` does not include. */
  readonly options: Pick<MeshOptions, 'bootstrap'> & { readonly dashboard?: string };
  readonly events: EventLog;
}

/** Starts recording events, until the result is disposed. */
export function gatherFacts(mesh: Mesh, options: Facts['options']): Facts & Disposable {
  const events = new EventLog(mesh);
  return { options, events, [Symbol.dispose]: () => events[Symbol.dispose]() };
}
