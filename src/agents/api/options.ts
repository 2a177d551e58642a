/** The options of a kind of agents. */

import type { Value } from '../../base/value.ts';
import type { AgentMetadata } from '../../crdt/registry/record.ts';
import type { PlacementRules } from './placement.ts';

/** The options that durable and supervised agents share. */
interface CommonKindOptions {
  /** How many messages each agent handles at a time, apart from calls of actions. Default: the node's limit. */
  readonly concurrency?: number;
  /** How many messages may wait for each agent, apart from calls of actions. Default: the node's limit. */
  readonly mailboxSize?: number;
  /** Resources that each agent needs, named as in the node option `capacity`: `{ memoryMB: 500 }`. Default: none. */
  readonly requires?: PlacementRules['requires'];
  /** Which nodes qualify, and how one of them is chosen. Default: the least loaded of all nodes that host the kind. */
  readonly placement?: Omit<PlacementRules, 'requires'>;
  /** How long the factory or `local` may take, in milliseconds. Default 30,000. */
  readonly startTimeoutMs?: number;
  /**
   * How long the mesh waits for running calls plus `[Symbol.asyncDispose]`, in milliseconds. Default: 5,000. Before a
   * move or a shutdown, the default first gives up to 40,000 to the calls whose callers still wait.
   *
   * @remarks
   * If the calls use up this time, `[Symbol.asyncDispose]` is still called, but not awaited.
   *
   * A durable agent answers queries and stores new calls while it finishes its running steps for a move.
   */
  readonly stopTimeoutMs?: number;
  /**
   * Replaces this process's definition of the kind, for development servers that reload modules. Its agents here finish
   * their calls, and restart from their saved states with the new code. `temporary` agents keep the old code. Default
   * false.
   */
  readonly replace?: boolean;
}

/** The metadata of each agent of a supervised kind, and how it is kept running. */
export interface AgentKindOptions<State = Value>
  extends CommonKindOptions,
    Partial<Omit<AgentMetadata, 'kind' | 'zone' | 'health'>> {
  /**
   * The state of an agent that has saved nothing: a plain object. Default: undefined.
   *
   * @remarks
   * An existing agent gets the default of a new field, also in nested objects, unless release 0.2.0 or an earlier one
   * saved it last. A field that the agent has removed stays away.
   */
  readonly initialState?: State;
  /**
   * Raise it when a field of the state changes its name or its meaning. Once an agent has saved under this version, it
   * fails to start on a host with a lower one. Default 1.
   */
  readonly stateVersion?: number;
  /** Returns a state of the earlier version `from` in today's shape. It runs before the factory. Needed from version 2 on. */
  readonly migrate?: (state: never, from: number) => NoInfer<State>;
  /**
   * - `permanent`: starts again whenever it ends, until it is stopped.
   * - `transient`: starts again when it failed, or when its node was lost.
   * - `temporary`: never starts again.
   *
   * Default `permanent`.
   */
  readonly restart?: 'permanent' | 'transient' | 'temporary';
  /**
   * After this many consecutive failures, the mesh stops restarting the agent. Its state becomes `failed`, and the
   * event `agentFailed` reports why. Running for a minute resets the count.
   * Default 20, with pauses of up to 30 s: about six minutes in all.
   * The default is 5 for an agent that a caller starts and that has never run.
   *
   * @remarks
   * Losing the lease of its id does not count as a failure.
   */
  readonly maxFailures?: number;
  /**
   * How many agents the mesh keeps running, named `KIND-1`, `KIND-2` and so on. If you stop one, it stays stopped
   * until you start it by its id. Default: only the agents that you start.
   */
  readonly count?: number;
  /** Like `count`, but for each zone. The agents are named `KIND-ZONE-1` and so on. */
  readonly perZone?: number;
  /** Runs one agent on each node that hosts the kind. */
  readonly onEveryNode?: boolean;
  /**
   * With `strong`, an agent runs only while the validators grant its id to its node, and no acknowledged save is
   * lost. It starts elsewhere within two seconds if its process exits, and after half a minute if that hangs.
   * With `eventual`, it starts elsewhere at once, and both sides of a partition may run it.
   * Default: `eventual` with `merge`. Otherwise an agent is strong from its first save on, and needs no quorum before.
   *
   * @remarks
   * An eventual agent loses a save if its node dies within milliseconds and never returns. A paused instance can also
   * save beside its successor. After a partition, the instance of the larger side normally continues, or the original
   * one if the sides are equal. If only one side has saved, its state is kept. Otherwise see `merge`. A deletion wins
   * over all saves that did not know of it, if their node is back within an hour.
   *
   * Only the validators keep the states of strong agents, so back them up. A deploy may change this option, and agents
   * keep their states. In a conflict the strong instance's state wins, and `merge` gets both.
   */
  readonly consistency?: 'eventual' | 'strong';
  /**
   * Combines two states when both sides of a partition have saved. `state` is that of the larger side.
   * The states may share a past, so combine them like the union of sets.
   * It makes `consistency` default to `eventual`. Without it, an eventual agent keeps the state of the larger side.
   */
  readonly merge?: (state: State | undefined, other: State) => State;
}

/** How a process runs the agents of a definition. */
export interface HostOptions
  extends CommonKindOptions,
    Partial<Pick<AgentMetadata, 'capabilities' | 'version' | 'custom' | 'timeoutMs'>> {
  /**
   * An agent falls asleep after this many milliseconds without a running call, open stream, waiting message or
   * `keepAwake`. It then takes no memory, and its next message wakes it with its state, on any host. Default 30,000.
   *
   * @remarks
   * - The registry lists only agents that are awake, and `agents.find` lists all. A call by criteria wakes the first
   *   match if no awake agent matches, unless it has a `scope`, `sameZone` or a strategy of your own. That agent may
   *   wake in another zone. `callAll` and `castAll` wake only agents that are named by id.
   * - An agent sleeps early if its node drains or stops, or its kind is disposed of. The longest idle also make room
   *   from 90 % of `registry.maxAgentsPerNode` on, or when `requires` cannot be met.
   * - As it falls asleep, its `signal` aborts and its `local` is disposed of. An agent that has stored nothing leaves no
   *   record, unless `start` made it. Sleeping and waking neither lose nor repeat a message.
   * - A wake takes one commit. `placement` and `requires` apply each time. The default strategy is `keyed`, so an agent
   *   tends to wake where it was.
   * - A busy agent moves between two actions if it would now wake on a host that has joined since, at
   *   least 5 s ago. It stays during `keepAwake` or a streamed reply, as the last agent of its node, and if its kind has
   *   both a `home` and a `placement` with `strategy`, `near` or `spread`.
   * - If its process exits, an awake agent wakes elsewhere within 2 s of having a quorum, even without a message. Casts
   *   in its mailbox are lost.
   * - Without a quorum or a host, a message to a sleeping agent fails with `NOT_DELIVERED` at its timeout. An awake
   *   agent answers while its lease lasts.
   * - A rolling deploy may turn a supervised kind into a durable one, or back, without losing state. Agents sleep only
   *   while all hosts have the kind from `defineAgent`, whose ids must be `KIND/KEY`. A stored call of an action waits
   *   for a host with that action, so let those end before a kind becomes supervised.
   */
  readonly idleMs?: number;
  /**
   * The ids of the only nodes that may host the kind. Default: every member may, unless the validators
   * have a rule for the kind already.
   *
   * @remarks
   * The validators keep the list. They refuse all other nodes the states, runs, alarms, streams and documents of the
   * kind's agents, and their votes and bids. Other nodes get `NOT_PERMITTED` from `start`, `stop`, `move` and `delete`.
   * - Every member can still read what the agents store, and call their methods. Only a named node can state a
   *   `subject`, so check that in a method that not every member may call.
   * - Clients must connect to a named node, with a token of a named node. A node that is named for any kind refuses the
   *   tokens of nodes that are not named for it.
   * - Only named nodes execute the child workflows of these agents, and open their documents.
   * - The first node to name itself sets the rule, also for agents that exist. From then on, a named node replaces it
   *   with its own list when it defines the kind, if that names the node too. So the last to start wins, in a deploy as
   *   in a rollback. To replace all hosts, deploy a list with old and new ones first.
   * - Leaving the option out keeps the rule, and `'any'` removes it. If the named nodes are lost, or a stranger has
   *   set the rule, use `access.assignHosts`.
   * - A node runs no agent of the kind until the validators have its list. The
   *   check `hosts` of health says why it waits, and whether its list differs from the rule.
   */
  readonly hosts?: readonly string[] | 'any';
  /**
   * Where the agents live, with their calls, alarms, streams and documents.
   * - `byKey`: in the home that the key's first segment names, as in `shop-7/3`. They go on while it is cut off.
   * - `spread`: in one of the homes that host the kind, chosen when the key's first segment is first used.
   *
   * @remarks
   * - Only its host has such an agent in its `registry`. Use `find` and `all` to look for it.
   * - While its home cannot be reached, a call of an action waits: until its timeout, or in a step for as long as it takes.
   *   Other messages fail at once with `NOT_DELIVERED`.
   * - A `placement` that counts agents sees those of other hosts only if this node has woken them lately.
   *
   * @defaultValue with the validators of the whole mesh
   */
  readonly home?: 'byKey' | 'spread';
  /**
   * How long an ended call of an action and its `idempotencyKey` are kept, in milliseconds: at least a minute, or `Infinity`.
   * It applies to the calls that begin from now on. A full storage never shortens it for a call with a key. Default: a
   * week, or less once nothing else can make room.
   */
  readonly keepMs?: number;
  /**
   * Deletes an agent with all that it owns, as `agents.delete` does, once nobody has used it for this many milliseconds:
   * at least 1,000. Any call is use, also a query. An agent stays while it has open runs, alarms, delayed or owed
   * messages, subscriptions, a pause or a banned user. Time without a working host does not count. When the option is
   * added or shortened, every agent gets the whole period from then on. Default: agents never expire.
   *
   * @example
   * defineAgent({ name: 'cart', state: { items: [] }, actions, deleteAfterIdleMs: 30 * 86_400_000 });
   */
  readonly deleteAfterIdleMs?: number;
  /**
   * Lets busy agents move to a host that has joined, each between two actions. A move ends what an agent keeps only in
   * memory, such as its `local`. Without it, an agent reaches a new host when it next wakes. Default: true for a
   * definition without `local`, and otherwise false.
   */
  readonly rebalance?: boolean;
  /**
   * Tries a one-way message again if its action fails, before it becomes owed. The options are those of a step. A retry
   * repeats no finished step, and the sender's later messages wait for it. The step that failed keeps its key.
   * Default: 3 retries, the first after a second. `{ retries: 0 }` turns them off.
   */
  readonly retryMessages?: { readonly retries: number; readonly backoffMs?: number };
  /**
   * How many processes may die in a row while the agent is at work. From the second on, the agent runs beside ever fewer
   * such agents, and a second of rest clears it. It then falls asleep, unless it has had a message. At the limit, it is
   * left asleep until its next message. Default 16.
   */
  readonly maxFailures?: number;
}
