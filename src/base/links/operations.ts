/** The operations lie above a node, so `createMesh` hands it those that cross links through this interface. */
import type { Principal } from '../access/access.ts';
import type { Dependent } from '../dependent.ts';

export interface PeerContext {
  readonly client: Principal;
  readonly signal: AbortSignal;
  /** The peer's step that has sent a call, and may send it again. */
  readonly dependent?: Dependent | undefined;
}

/** Runs an operation within a peer's grant, and yields its replies. Throws `NOT_PERMITTED` unless it crosses links. */
export type RunForPeer = (
  name: string,
  input: Readonly<Record<string, unknown>>,
  context: PeerContext,
) => AsyncGenerator<unknown, void>;
