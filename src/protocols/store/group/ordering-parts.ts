import type { NodeId } from '../../../base/identity/node-id.ts';
import { SignatureVerifier } from '../../pbft/driver/verifier.ts';
import type { Group } from '../../pbft/group.ts';
import type { SplitBrain } from './announcements.ts';
import type { GroupDefinition } from './definition.ts';
import type { FinderParts } from './finder.ts';
import type { FoundingRole } from './founding-driver.ts';
import type { GroupNetwork } from './group-networks.ts';
import type { SwitchReason } from './switching.ts';
import type { GroupTools } from './traffic.ts';
import type { LifecycleParts, ValidatorEvent } from './validator-lifecycle.ts';

export interface GroupOptions extends Pick<FinderParts, 'founders' | 'pinned'>, Pick<LifecycleParts, 'trustChanges'> {
  /** The id of the anchor at which to start following the pinned group. */
  readonly anchor?: string | undefined;
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
  /** True if any member may become a validator. Default false. */
  readonly trustsMembers?: boolean;
}

export interface GroupOrderingParts
  extends Pick<FinderParts, 'meshName' | 'memory' | 'entries'>,
    Pick<LifecycleParts, 'makeMachine' | 'loadMachine' | 'openLog' | 'stores' | 'validatorSince'>,
    Pick<LifecycleParts, 'openVotes' | 'setLogAside'>,
    Pick<GroupTools, 'identity' | 'clock' | 'rng' | 'nameOf' | 'wouldDiverge' | 'makeArchive'> {
  readonly network: GroupNetwork;
  readonly anchorMemory?: FinderParts['memory'] | undefined;
  /** Called when those for whom `lookUp` has returned undefined should ask again. */
  readonly onLookedUp?: () => void;
  /** The name of the group's home, for errors. */
  readonly home?: string | undefined;
  /** True if this node does not belong to that home. It then never validates, and follows whichever group prevails. */
  readonly isOutsider?: boolean;
  /** Omitted if this node takes no part in founding the group. */
  readonly founding?: FoundingRole | undefined;
  readonly ensureConnected: (peer: NodeId, signal?: AbortSignal) => Promise<void>;
  /** Returns true if this node was a validator of the group. Its log then shows whether it still is. */
  readonly validatedBefore: (definition: GroupDefinition) => Promise<boolean>;
  readonly verifier?: SignatureVerifier;
  /** Runs a function after the current turn of the event loop. */
  readonly defer?: ((run: () => void) => void) | undefined;
  readonly options: GroupOptions;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  readonly onListenerError: (error: unknown, where: string) => void;
  readonly log: (level: 'debug' | 'info' | 'warn' | 'error', message: string, data?: Record<string, unknown>) => void;
  readonly onEvent: (event: GroupEvent) => void;
  readonly onExecuted?: LifecycleParts['onExecuted'];
}

export type GroupEvent =
  | { readonly kind: 'learned'; readonly definition: GroupDefinition }
  | { readonly kind: 'group'; readonly group: Group }
  | ValidatorEvent
  /** This node leaves its group for another one. `learned` follows. */
  | { readonly kind: 'switched'; readonly former: string; readonly group: string; readonly reason: SwitchReason }
  /** A rival group of validators has appeared in this mesh, or has disappeared. */
  | { readonly kind: 'splitBrain'; readonly splitBrain: SplitBrain | undefined };

export function groupTools(
  parts: GroupOrderingParts,
  own: Pick<GroupTools, 'traffic' | 'ownFailure' | 'replicateValues' | 'ownEvents'>,
): GroupTools {
  const { identity, clock, rng, nameOf, wouldDiverge, makeArchive } = parts;
  const { verifier = new SignatureVerifier(), onListenerError: onError } = parts;
  const sign = (bytes: Uint8Array): Uint8Array => {
    const signature = identity.sign(bytes);
    verifier.remember({ signer: identity.id, bytes, signature });
    return signature;
  };
  return { ...own, identity, clock, rng, verifier, nameOf, sign, wouldDiverge, onError, makeArchive };
}

/** No file is opened before `logsClosed` has resolved. */
export function lifecycleParts(parts: GroupOrderingParts, logsClosed: Promise<unknown>) {
  const { openLog, openVotes, stores, options } = parts;
  return {
    ...parts,
    openLog: (definition) => logsClosed.then(() => openLog(definition)),
    openVotes: (definition) => logsClosed.then(() => openVotes?.(definition)),
    stores: {
      pageBudget: stores.pageBudget,
      openStore: (definition, name) => logsClosed.then(() => stores.openStore(definition, name)),
      removeStore: (definition, name) => stores.removeStore(definition, name),
      salvageValues: stores.salvageValues?.bind(stores),
    },
    isGuarded: options.pinned !== undefined || (options.founders?.f ?? 0) > 0,
    trustChanges: options.trustChanges,
  } satisfies Partial<LifecycleParts>;
}
