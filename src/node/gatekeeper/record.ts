/** What a node must know of exclusions and keys before it has heard from any other. */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { keyringSchema } from './keyring.ts';

export const nodeIds = v.array(v.custom<NodeId>(isNodeId));
export const recordSchema = v.object({ excluded: nodeIds, keyring: v.optional(keyringSchema) });
export type GatekeeperRecord = v.InferOutput<typeof recordSchema>;

export interface GatekeeperFile {
  /** The content when the node started. */
  readonly stored: GatekeeperRecord | undefined;
  save(record: GatekeeperRecord): Promise<void>;
}
