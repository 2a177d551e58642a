/**
 * The replicated store, as locks, workflows and agents use it. They import this file and `declare.ts`, not its folders.
 *
 * - Send a command with `client.submit`, or with `client.repeat` if it is idempotent.
 * - Query with `client.query` and `client.pages`. `client.load` fetches a large value that an answer names.
 * - Watch with `client.follow`, `client.until` and `client.watch`, which read again after a missed event.
 * - Hold something for as long as this process lives with `sessions`.
 */

import type { OperatorChange } from '../../base/access/attribution.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { LoadControl } from '../../base/load/load-control.ts';
import type { FillNotes } from '../../base/reporting/fill-notes.ts';
import type { OnThrown } from '../../base/reporting/log.ts';
import type { Telemetry } from '../../base/reporting/telemetry.ts';
import type { Warn } from '../../base/reporting/warn-once.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { AgentId } from '../../base/value.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import type { CommandClient } from './client/client.ts';
import type { Sessions } from './client/session.ts';
import type { Suspects } from './client/suspects.ts';
import type { OrderingOptions } from './options.ts';

export {
  decodeStored,
  defineRefusals,
  type ErrorMessages,
  isReleased,
  notAHost,
  otherVersion,
  parseReply,
  type ReasonOf,
  unwrap,
} from './client/answers.ts';
export {
  checkNames,
  encodedWithin,
  encodeInput,
  givenName,
  namesIn,
  orderingArguments,
  orderingOptions,
  readArguments,
  readOptions,
  signalArguments,
  startFields,
  subjectField,
  subjectOption,
  waitingOptions,
  workFields,
} from './client/arguments.ts';
export { type CommandClient, isExpected, isRetryable } from './client/client.ts';
export type { TopicListener } from './client/keyed-waits.ts';
export type { RetryOptions, Sent } from './client/ordering.ts';
export { ReadingClient, type StateReader } from './client/reading-client.ts';
export {
  asRenewal,
  grantLost,
  isOver,
  type KeptLease,
  type Lease,
  type LossReason,
  leaseAfter,
  leaseFromNow,
  leftOf,
  longLease,
  lossReasonOf,
  underLease,
} from './client/session.ts';
export { defaultMaxCrashes, graceMs, isPoison, isSuspect, type Trial } from './client/suspects.ts';
export type { Following } from './client/watcher.ts';
export { keyOf as keyOfValue } from './values/carrier.ts';
export { type CutValue, cut, dataBytes } from './values/chunk-tree.ts';
export { dataPartsOf, type FetchChunks } from './values/tree-walk.ts';
export { ValueStore } from './values/value-store.ts';

/** An agent as the local registry has it: its whole record, or at least its location. */
export type KnownAgent = Pick<AgentRecord, 'node' | 'zone'> & Partial<AgentRecord>;

/** Returns a random unique id of 32 hexadecimal digits. */
export const newId = ({ rng }: Pick<Store, 'rng'>): string => rng.bytes(16).toHex();

/** The stamp in the last id that each node made up. */
const stamps = new WeakMap<Store, number>();

/**
 * Returns 32 hexadecimal digits: a rising stamp that begins like `stampOf`, and 72 random bits. Ids that are made together
 * are neighbours in the validators' indexes. The random bits keep them unique, whatever the clock does.
 */
export function newAscendingId(store: Store): string {
  const stamp = Math.max((stamps.get(store) ?? 0) + 1, Math.floor(store.clock.wallNow()) * 1_024);
  stamps.set(store, stamp);
  return stamp.toString(16).padStart(14, '0').slice(-14) + store.rng.bytes(9).toHex();
}

/** The agents that may be asleep, and that a message wakes. */
export interface Sleepers {
  has(agent: AgentId): boolean;
  /** Resolves when `has` also goes by what the validators store. Returns undefined if it need not ask. Never rejects. */
  learn(agent: AgentId): Promise<void> | undefined;
  /** Whether the agent may live in another home than this store's, which then cannot tell who speaks for it. */
  mayBeElsewhere(agent: AgentId): boolean;
  /** Returns the peer that has the agent, if it is known to live across a link. */
  linkOf(agent: AgentId): string | undefined;
  /** Resolves with whether this node hosts the agent's kind in the agent's home. Rejects as queries do. */
  isHostOf(agent: AgentId, options?: OrderingOptions): Promise<boolean>;
  /**
   * Wakes an agent, and has it consider the vote or auction with this id. It tries until the agent has stored the
   * invitation, or `signal` aborts. It rejects only with `STOPPED`.
   */
  invite(agent: AgentId, to: 'vote' | 'bid', id: string, signal: AbortSignal): Promise<void>;
}

export interface HeldLock {
  readonly name: string;
  readonly held: boolean;
  release(): Promise<void>;
}

/** One group of validators, as one node sees it. A node that follows two groups has two stores. */
export interface Store extends Runtime {
  /** The name of the group's home. That of the whole mesh is empty. */
  readonly home: string;
  /** The group is across a link, so `client` refuses everything. */
  readonly isAcrossLink?: boolean;
  readonly self: NodeId;
  /** Higher at each start of this node. */
  readonly epoch: number;
  readonly zone: string;
  /** The release of the application on this node. */
  readonly release?: string | undefined;
  readonly client: CommandClient;
  readonly sessions: Sessions;
  readonly suspects: Suspects;
  readonly fillNotes?: FillNotes | undefined;
  readonly load?: LoadControl | undefined;
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
  /** Looks up an agent in the local registry. */
  locate(agent: AgentId): KnownAgent | undefined;
  readonly sleepers?: Sleepers | undefined;
  /** Adds an entry to the operations log. */
  readonly record?: ((change: OperatorChange) => Promise<void>) | undefined;
  /** If the calling code belongs to a run, returns a function that keeps a lock from outliving that code. */
  readonly tieToRun?: (() => ((lock: HeldLock) => void) | undefined) | undefined;
  /** Returns a node's display name (`Membership.nameOf`). */
  readonly nameOf: (node: string) => string;
  readonly telemetry?: Telemetry | undefined;
  sign(bytes: Uint8Array): Uint8Array;
  /** As in `Identity`. */
  secretWith(other: NodeId): Uint8Array | undefined;
  /** Logs each text once. */
  readonly warn?: Warn | undefined;
  readonly onThrown?: OnThrown | undefined;
}
export { largestSchema, limitsLastMs, maxLargest, thingsSchema, useSchema } from './machine/subjects-reducer.ts';
