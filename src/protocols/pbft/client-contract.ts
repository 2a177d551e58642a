/** The inputs and effects of the client core (client.ts). */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { CommandResult } from './encoding.ts';
import type { Message } from './messages.ts';
import type { Anchor } from './succession.ts';
import type { Accepted } from './validate.ts';

export type ClientOptions = Readonly<typeof defaultClientOptions>;

export const defaultClientOptions = {
  /**
   * An unanswered request is resent to all validators after this time, or later if commands are usually slow
   * (`retryTimeoutOf`). The delay then doubles twice.
   */
  retryMs: 200,
  /** The longest delay before the first retry, whatever the usual latency is. */
  maxRetryMs: 2_000,
  /** The shortest interval at which a request is also sent to one backup. */
  showMs: 100,
  /** A command that has no result after this time is abandoned, and its outcome is unknown. */
  deadlineMs: 5_000,
  /** A read that has no quorum after this time is ordered instead. The timeout grows with the usual latency. */
  readTimeoutMs: 100,
  /** The most requests in flight. Further commands are queued and bundled. */
  maxOutstanding: 8,
  /** The most commands in the queue. */
  maxQueued: 16_384,
};

/** How a command ended. */
export type CommandOutcome =
  | { readonly kind: 'result'; readonly result: CommandResult }
  | { readonly kind: 'voted'; readonly effective: number }
  | { readonly kind: 'refused' }
  /** The vote came before the last change was recorded. It can be repeated. */
  | { readonly kind: 'early' }
  /** The command was never sent, so it has not run and never will. `silent` lists the validators that sent nothing. */
  | { readonly kind: 'unsent'; readonly silent: readonly NodeId[] }
  /** The command may have run, or may still run. `silent` lists the validators that sent nothing since it was sent. */
  | { readonly kind: 'unknown'; readonly silent: readonly NodeId[] }
  /** The validators evicted this client's session, and with it the record of whether the command ran. */
  | { readonly kind: 'forgotten' }
  /** The queue is full, so the command was not sent. */
  | { readonly kind: 'overloaded' };

export type ClientInput =
  /** `timeoutMs` overrides the option `deadlineMs`. An urgent command overtakes those that have to wait. */
  | {
      readonly type: 'submit';
      readonly id: number;
      readonly command: Uint8Array;
      readonly timeoutMs?: number;
      readonly isUrgent?: boolean | undefined;
    }
  | {
      readonly type: 'reconfigure';
      readonly id: number;
      readonly validators: readonly NodeId[];
      readonly f: number;
      readonly timeoutMs?: number;
    }
  /**
   * `ordered` is a command that gets the same answer through the log. It is used when no quorum agrees.
   * Without it, f + 1 equal answers suffice: the state is then genuine, but may be stale.
   */
  | {
      readonly type: 'read';
      readonly id: number;
      readonly query: Uint8Array;
      readonly ordered?: Uint8Array;
      readonly timeoutMs?: number;
    }
  /** Cancels a command. If it is still queued, it is not sent and no outcome is reported. */
  | { readonly type: 'forget'; readonly id: number }
  /** Inputs that arrived together. Their commands share a request. */
  | { readonly type: 'together'; readonly inputs: readonly ClientInput[] }
  | { readonly type: 'message'; readonly accepted: Accepted }
  /** Trusts these validators without a proof, unless the client knows their epoch or a later one. */
  | { readonly type: 'anchor'; readonly anchor: Anchor }
  /** A channel to the peer was opened, or could not be. */
  | { readonly type: 'link'; readonly peer: NodeId; readonly isOpen: boolean }
  | { readonly type: 'wake' };

export type ClientEffect =
  | { readonly type: 'send'; readonly to: readonly NodeId[]; readonly message: Message }
  | { readonly type: 'wake'; readonly atMs: number }
  | { readonly type: 'settled'; readonly id: number; readonly outcome: CommandOutcome };
