/** What the code of an action or workflow can do together with the rest of the mesh. */
import type { Flow } from './calls.ts';

/** The flow that the mesh gives to actions and workflows. `Flow` is the part that a test double must have. */
export interface MeshFlow extends Flow {
  patched(name: string): boolean;
}

/** @internal What flows need of their node besides the store: `execution.tenure.run.store.services`. */
// biome-ignore lint/suspicious/noEmptyInterface: the node's parts add their members.
export interface FlowServices {}
