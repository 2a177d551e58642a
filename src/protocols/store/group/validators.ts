/** The validators of this mesh, and how they are changed while it runs. */
import { checkCall } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { orderingArguments } from '../client/arguments.ts';
import type { OrderingOptions } from '../options.ts';

/** The progress of a replica. */
export interface Progress {
  readonly view: number;
  /** False while the validators change their primary. */
  readonly active: boolean;
  /** Sequence of the last batch executed. */
  readonly executed: number;
  /** Sequence of the last checkpoint that a quorum has on disk. */
  readonly stable: number;
  readonly logBytes: number;
}

export interface ValidatorHealth {
  readonly id: NodeId;
  readonly primary: boolean;
  /** Undefined if the validator did not answer in time. `lag` is how many batches it trails the most advanced one. */
  readonly health: (Progress & { readonly epoch: number; readonly lag: number }) | undefined;
}

export interface ValidatorSet {
  /** The group's id in hexadecimal, which `coordination.group` pins. */
  readonly group: string;
  /** The latest anchor, for `coordination.anchor` and for verifiers. Absent until the validators have changed. */
  readonly anchor?: string | undefined;
  readonly epoch: number;
  readonly validators: readonly NodeId[];
  readonly f: number;
  /** How many validators must agree. */
  readonly quorum: number;
}

export interface ValidatorChange {
  /** `voted`: this vote was counted, but more are needed. `decided`: the change will take effect automatically. */
  readonly state: 'voted' | 'decided';
  readonly validators: readonly NodeId[];
  readonly f: number;
  /** The new set takes effect after this batch; undefined while votes are missing. */
  readonly effectiveAfter: number | undefined;
}

export interface ValidatorChangeOptions extends OrderingOptions {
  /** How many malicious validators the new set tolerates. Default: 0 if it is 0 now; otherwise the most possible. */
  readonly f?: number | undefined;
}

/**
 * Lists and changes the validators. A change is a vote: an operator runs the same command on each validator
 * (`quorate validators add …`), and a quorum decides. With `changes: 'trust'` the other validators agree automatically.
 * A new validator must already be running, as a member of the mesh with a `dataDir`. It copies the state before the
 * vote is cast. Without `timeoutMs`, the call waits for as long as that copy grows.
 *
 * A change rejects with `NOT_PERMITTED` on a node that is not a validator, or for a node that cannot hold the state,
 * with `TIMED_OUT` if the copy is not done in time, with `INVALID_ARGUMENT` if the new set is
 * not valid, and with the errors of any command.
 *
 * @remarks
 * After a timeout, the new node goes on copying for two minutes, so call again. A state below 2 MiB is copied after the
 * change. A node without a data directory can then be added although it never votes, and must be replaced.
 *
 * A change takes effect up to a few hundred batches after the last vote, even in an idle mesh, and starts a new epoch.
 */
export interface Validators {
  /** Returns the latest set that this node has a proof of. Throws `NO_VALIDATORS` while none is known. */
  list(): ValidatorSet;
  /** Asks each validator for its state. One that does not answer within `timeoutMs` (default 1,000) has no `health`. */
  health(options?: OrderingOptions): Promise<readonly ValidatorHealth[]>;
  add(node: NodeId, options?: ValidatorChangeOptions): Promise<ValidatorChange>;
  /**
   * Waits until a quorum of the remaining validators has checked and repaired its copy of every large value. Keep the
   * removed validator's log, in case you add it again.
   */
  remove(node: NodeId, options?: ValidatorChangeOptions): Promise<ValidatorChange>;
  replace(node: NodeId, by: NodeId, options?: ValidatorChangeOptions): Promise<ValidatorChange>;
  /**
   * Chooses between two groups of validators in one mesh. This node follows `group` from now on, and so do the other
   * members, unless their options name validators. Each validator of the other group exports its agents, shared
   * data and open calls to `given-up-GROUP.jsonl` in its data directory, unless that is encrypted.
   *
   * `group` is a group's id, or at least its first 8 digits. Resolves with the whole id. Rejects with `INVALID_ARGUMENT`
   * if no such group is present, and with `NOT_PERMITTED` if the options of this node name another one.
   *
   * @remarks
   * Until you choose, writes to one of the groups fail with `REJECTED` (`two-groups`). Repeat the call on validators
   * that were added by hand, and on nodes that were away. It also serves a node whose own validators are gone.
   *
   * A validator keeps the log of its former group. To go back, restart that group's validators with its id in
   * `coordination.group`.
   */
  follow(group: string, options?: OrderingOptions): Promise<string>;
}

/** The validators of a single-process mesh: only the process itself. */
export class LocalValidators implements Validators {
  readonly #self: NodeId;
  readonly #group: string;

  constructor(self: NodeId, group: Uint8Array) {
    this.#self = self;
    this.#group = group.toHex();
  }

  list(): ValidatorSet {
    return { group: this.#group, epoch: 0, validators: [this.#self], f: 0, quorum: 1 };
  }

  async health(options?: OrderingOptions): Promise<readonly ValidatorHealth[]> {
    checkCall('health', orderingArguments, options);
    const health = { epoch: 0, view: 0, active: true, executed: 0, stable: 0, lag: 0, logBytes: 0 };
    return [{ id: this.#self, primary: true, health }];
  }

  readonly add = refuseChange;
  readonly remove = refuseChange;
  readonly replace = refuseChange;
  readonly follow = refuseChange;
}

async function refuseChange(): Promise<never> {
  throw new QuorateError('NOT_PERMITTED', "A single-process mesh has no validators to change. Use mode: 'cluster'.", {
    reason: 'local',
  });
}
