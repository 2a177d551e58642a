/** The part of coordination that the registry needs. It grants each exclusive name to one node at a time. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';

export interface ExclusiveName {
  /** A fencing token, higher than that of every earlier owner of the name. */
  readonly token: number;
  /** Proof of the lease that any node can verify. It is replicated with the record. */
  readonly proof: Uint8Array;
  /** Aborts when the lease ends. */
  readonly signal: AbortSignal;
}

export interface ExclusiveNames {
  /**
   * Acquires the name. Rejects with `ALREADY_REGISTERED` if another node holds it, or with an error of coordination.
   */
  claim(
    id: AgentId,
    options: { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined },
  ): Promise<ExclusiveName>;
  /** Releases the name. If the validators are unreachable, the name is free when its lease expires. */
  release(id: AgentId): Promise<void>;
  /**
   * Reports whether the proof shows that the node was granted the name with this token. Returns undefined if it cannot
   * be verified yet.
   */
  verify(id: AgentId, node: NodeId, token: number, proof: Uint8Array): boolean | undefined;
}

/** The default for a standalone registry. It grants no names and cannot verify proofs. */
export const noNames: ExclusiveNames = {
  async claim() {
    throw new QuorateError(
      'NO_VALIDATORS',
      'This registry has no validators to grant ids; use the registry of a mesh.',
      {
        asked: [],
      },
    );
  },
  async release() {
    return undefined;
  },
  verify: () => undefined,
};
