/** The public view of a mesh's homes. */
import type { UnsetHomeOptions } from '../../agents/shared/homes/unset-options.ts';
import type { latest } from '../../base/forwarding.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { ChannelStatus } from '../../base/reporting/channel-status.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import type { Validators } from '../../protocols/store/group/validators.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { StorageUsage } from '../../protocols/store/quota/usage.ts';

/** Shows and manages the *homes* of a mesh: the groups of validators that keep its agents. */
export interface MeshHomes {
  /**
   * Returns the root, whose name is `''`, and then the other homes by name. It sends nothing: it reads what their
   * validators announce. `links.list()` has the linked sites, whose validators a hub does not know.
   */
  list(): readonly HomeStatus[];
  /** Returns the validators of one home, to ask or change them. Throws `NOT_FOUND` unless `list` has that name. */
  at(name: string): HomeGroup;
  /**
   * Resolves with the name of the home that keeps an agent, or a run, stream or document of it. That is the root while
   * a `spread` key is unused, unless `settle` gives it its home now, for good.
   * Rejects with `NO_VALIDATORS` if the key of a `byKey` agent names no home.
   */
  of(id: string, options?: OrderingOptions & { readonly settle?: boolean | undefined }): Promise<string>;
  /**
   * Closes a shard, or with `''` the root, to new `spread` keys. The keys that it has go on as before. Rejects with
   * `NOT_FOUND` for any other name.
   */
  close(name: string, options?: OrderingOptions): Promise<void>;
  /** Lets a closed home take new keys again. Rejects as `close` does. */
  open(name: string, options?: OrderingOptions): Promise<void>;
  /**
   * Gives up a home that is gone for good, so that health and listings no longer wait for it. Its agents are lost,
   * and its `spread` keys begin anew in other homes. If it returns, it dissolves as soon as it reaches the root, and
   * stores nothing more. Rejects with `CONFLICT` while its validators run, and `NOT_FOUND`.
   *
   * A linked site loses its link and the messages that wait for it. It keeps its own data.
   */
  forget(name: string, options?: OrderingOptions): Promise<void>;
  /**
   * Removes the `home` of a kind that no home has used, as after a deploy by mistake. Resolves with false if the
   * validators keep none. Call it on a validator of the root, while all homes answer. Rejects with `CONFLICT` if a home
   * has used it (but see `retire`), and while a node hosts the kind in a home or with that option.
   */
  unset(kind: string, options?: UnsetHomeOptions): Promise<boolean>;
}

/** The validators of one home. */
export interface HomeGroup {
  /** Whether it is a linked site of this hub, whose validators are out of reach. @internal */
  readonly isLinked: boolean;
  /** As `coordination.validators`. Only a validator of this home can vote for a change. */
  readonly validators: Validators;
  /** The maps and locks of this home. Their names should begin with `zone/HOME/`, as `scope: 'home'` makes them there. */
  readonly coordination: Pick<Coordination, 'map' | 'lock'>;
  /** The messages that this home sends to others. */
  readonly channels: HomeChannels;
  /** As `coordination.storage`. */
  storage(options?: OrderingOptions): Promise<StorageUsage>;
  /** @internal */
  readonly [latest]?: Coordination[typeof latest];
}

/** The *channels* that carry the messages of one home's agents and workflows to other homes. */
export interface HomeChannels {
  /** Resolves with one status for each home with which this one has exchanged messages, by name. */
  list(options?: OrderingOptions): Promise<ChannelStatus[]>;
  /** Clears the `losses` of the channel to a home, and so ends health's warning. Resolves with false if it has none. */
  acknowledge(to: string, options?: OrderingOptions): Promise<boolean>;
  /**
   * Gives up the messages for this `receiver` that the other side of a link has refused. If there are none, it gives up
   * the message that is first in a channel, if it is for this `receiver`, so that those behind it can pass.
   * Otherwise it gives up all that wait because the receiver's home is not known, as after a mistake in a key. That
   * covers the agents of the kind whose keys have the same first segment. Callers fail with `UNKNOWN_OUTCOME`.
   * Resolves with the number of messages.
   *
   * The name of a neighbour that is out of reach gives up all that wait for it. Call that on a validator. The one-way
   * messages then count as `losses`, as if the neighbour were forgotten.
   *
   * With `sentBy`, the name is that of a sender: an agent, an action such as `sensor.read`, or a workflow. All its
   * waiting messages are given up, except delayed ones. Those that are on their way may still arrive.
   */
  discard(receiver: string, options?: OrderingOptions & { readonly sentBy?: boolean | undefined }): Promise<number>;
}

/** One home, as this node sees it. */
export interface HomeStatus {
  readonly name: string;
  /** Whether this node belongs to it. A node without a home belongs to the root. */
  readonly isOwn: boolean;
  /** Whether it is a site of `hybrid` nodes, which is made to be offline at times. */
  readonly isEdge: boolean;
  /** Set for the root of a linked site, which is the hub's. `state` then says whether the link is up. */
  readonly isAcrossLink?: true;
  /** Whether an operator has closed it to new `spread` keys. */
  readonly isClosed: boolean;
  /**
   * - `up`: a quorum of its validators is present.
   * - `noQuorum`: too few are, so its agents do not answer.
   * - `absent`: none is. It is down, or cut off and working on its own.
   */
  readonly state: 'up' | 'noQuorum' | 'absent';
  /** Empty if this node does not know them. */
  readonly validators: readonly NodeId[];
  readonly present: readonly NodeId[];
  /** How many validators must agree; 0 while none are known. */
  readonly quorum: number;
  /** For another home, `usedBytes` may be a tenth or a minute out of date. `at(name).storage()` is exact. */
  readonly storage: Pick<StorageUsage, 'usedBytes' | 'quotaBytes' | 'level' | 'fullInDays'> | undefined;
  /** The location of its archive. `findings` says if that fails or is behind. */
  readonly archive: string | undefined;
  /** The kinds that have agents or hosts in this home, each with the live nodes that can run those agents. */
  readonly kinds: readonly { readonly kind: string; readonly hosts: readonly NodeId[] }[];
  /** Its problems, worst first. Empty for the root, whose problems are in every node's `health()`. */
  readonly findings: readonly Finding[];
}
