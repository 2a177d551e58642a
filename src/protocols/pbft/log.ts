/**
 * The slots between the watermarks: the proposal, votes and decision for each sequence h < seq ≤ h + L.
 *
 * Bounds: at most L slots. Each holds one vote of each kind per validator (a newer view replaces an older one),
 * and the few batches that the proposal, the certificate and the decision refer to.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Batch, Digest, PrePrepare, Prepare, PreparedCertificate, Proposal } from './messages.ts';

export interface Slot {
  readonly seq: number;
  /** The accepted proposal, from the view that it names. It is kept after that view ends. */
  proposal: Proposal | undefined;
  /** When the proposal was accepted, on the monotonic clock. A recent one is assumed to be in flight, not lost. */
  acceptedAt: number;
  /** A proposal that a new view requires, not yet accepted because its batch is missing. */
  awaiting: Proposal | undefined;
  /** A proposal rejected for its timestamp. It is reconsidered if enough other replicas accept it. */
  untimely: PrePrepare | undefined;
  /** When the wait for others to accept `untimely` ends. */
  untimelyDeadline: number;
  readonly batches: Map<Digest, Batch>;
  readonly prepares: Map<NodeId, Prepare>;
  readonly commits: Map<NodeId, { readonly view: number; readonly digest: Digest }>;
  readonly claims: Map<NodeId, Digest>;
  /** The certificate of the highest view in which this replica prepared the slot. View changes include it. */
  certificate: PreparedCertificate | undefined;
  /** The view in which this replica voted to commit, or −1 if it has not. */
  commitView: number;
  committed: Digest | undefined;
  /** True if the decision came from `committed` claims rather than votes, because this replica was behind. */
  byClaims: boolean;
  /** The number of this replica's latest vote among the records since its start, or 0. */
  lastRecord: number;
  /** When the batch was last requested, and how many times. */
  fetchedAt: number;
  fetches: number;
  /** The replicas that were sent the primary's conflicting proposal. Each gets it only once. */
  readonly shown: Set<NodeId>;
}

export interface Log {
  /** h: the last stable checkpoint. */
  low: number;
  /** The highest sequence with a slot. */
  highest: number;
  readonly slots: Map<number, Slot>;
}

export const createLog = (): Log => ({ low: 0, highest: 0, slots: new Map() });

/** Returns the slot of a sequence, creating it if needed. The caller must check the window. */
export function slotAt(log: Log, seq: number): Slot {
  const known = log.slots.get(seq);
  if (known !== undefined) return known;
  const slot: Slot = {
    seq,
    proposal: undefined,
    acceptedAt: Number.NEGATIVE_INFINITY,
    awaiting: undefined,
    untimely: undefined,
    untimelyDeadline: 0,
    batches: new Map(),
    prepares: new Map(),
    commits: new Map(),
    claims: new Map(),
    certificate: undefined,
    commitView: -1,
    committed: undefined,
    byClaims: false,
    lastRecord: 0,
    fetchedAt: Number.NEGATIVE_INFINITY,
    fetches: 0,
    shown: new Set(),
  };
  log.slots.set(seq, slot);
  if (seq > log.highest) log.highest = seq;
  return slot;
}

/** Garbage collection at a stable checkpoint (OSDI '99 section 4.3). */
export function collectGarbage(log: Log, stable: number): void {
  for (const seq of log.slots.keys()) if (seq <= stable) log.slots.delete(seq);
  log.low = stable;
  if (log.highest < stable) log.highest = stable;
}

/** Drops the batches that the slot no longer refers to. They were proposed in earlier views. */
export function dropUnneededBatches(slot: Slot): void {
  const needed = [slot.proposal?.digest, slot.awaiting?.digest, slot.certificate?.digest, slot.committed];
  for (const digest of slot.batches.keys()) if (!needed.includes(digest)) slot.batches.delete(digest);
}
