/** The interface for ordering commands, within one process (`LocalOrdering`) or by validators (`GroupOrdering`). */

import type { Fill } from '../../../base/reporting/caps.ts';
import type { Emitter } from '../../../base/runtime/emitter.ts';
import type { Certificate } from '../certificates/certificate.ts';
import type { GroupTrust, LocalTrust } from '../certificates/verify.ts';
import type { OrderingOptions, ReadOptions } from '../options.ts';
import type { ValueCarrier } from '../values/carrier.ts';

export interface CommandOptions extends OrderingOptions {
  /** If true, the command overtakes those of this node that wait to be sent. That is for the renewal of leases. */
  readonly isUrgent?: boolean;
  /** True if it only keeps what its sender has. A simulation that sees no other commands is idle. */
  readonly isRenewal?: boolean;
}

/** How a command with large values is sent. */
export interface SubmitOptions extends CommandOptions {
  /** How far the command's large values may fill the quota (see `QuotaClass`). Default `new`. */
  readonly need?: 'new' | 'open' | undefined;
  /** Commands of one lane are sent in the order of the calls, even if an earlier one must first upload a value. */
  readonly lane?: string | undefined;
  /** If true, small values are uploaded too, if together they would not fit into the command. */
  readonly hasManyValues?: boolean;
}

export interface RetryOptions extends SubmitOptions {
  /** Rejects with `ARCHIVE_UNAVAILABLE`, instead of waiting for the archive. */
  readonly needsArchive?: boolean | undefined;
  /** The time for all attempts together; `timeoutMs` applies to each attempt. Default: `timeoutMs`. */
  readonly withinMs?: number | undefined;
  /** Also retries a command that has certainly not run. By default, retries start only after an unknown outcome. */
  readonly retryUnsent?: boolean;
}

/** A command or query before the machine checks it. */
export interface Sent {
  readonly kind: string;
  readonly [field: string]: unknown;
}

/** Receives a topic's events in log order. `undefined` means that events may have been missed: read the state again. */
export type Subscriber = (payload: Uint8Array | undefined) => void;

/** Subscribers by topic. */
export type Topics = Emitter<Record<string, Uint8Array | undefined>>;

export type Reads = Pick<Ordering, 'query' | 'subscribe'>;

export interface Ordering {
  readonly values: ValueCarrier;
  /** Reads that need no quorum. Omitted where none does. */
  readonly replica?: Reads;
  /**
   * Runs a command once, and returns the machine's answer. Rejects with `NO_VALIDATORS`, `NO_QUORUM` (it has certainly
   * not run), `UNKNOWN_OUTCOME` (it may have run, or may still), `REJECTED` (too many commands are queued),
   * `PAYLOAD_TOO_LARGE`, `STOPPED`, or the reason of `signal`.
   */
  submit(command: Uint8Array, options?: CommandOptions): Promise<Uint8Array>;
  /** Answers a query without changing anything. Rejects like `submit`, but never with `UNKNOWN_OUTCOME`. */
  query(query: Uint8Array, options?: ReadOptions): Promise<Uint8Array>;
  /** Subscribes to the events of one topic, until the returned function is called. */
  subscribe(topic: string, subscriber: Subscriber): () => void;
  /** Returns a result signed by enough validators. It may lack its succession. Rejects with `NOT_SETTLED` until it is final. */
  certify(query: Uint8Array, options?: OrderingOptions): Promise<Certificate>;
  /** Whether a quorum of validators announces itself. It asks nobody. Omitted where none is needed. */
  hasQuorum?(): boolean;
  /** Says how full the caps of the state are, if this process has a copy of it. It asks nobody. */
  fills?(): readonly Fill[];
  /** Adds the succession, as far as the validators have it. Omitted where validators never change. */
  complete?(certificate: Certificate, options?: OrderingOptions): Promise<Certificate>;
  /** Returns the founders, against which those certificates verify. Throws `NO_VALIDATORS` while none are known. */
  trust(): GroupTrust | LocalTrust;
}
