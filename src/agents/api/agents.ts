/**
 * The agents protocol: agents that outlive their process. Each process defines the kinds of agents that it can host.
 * The mesh starts agents on nodes where they fit, and restarts them elsewhere when their process dies.
 */

import type { Attribution } from '../../base/access/attribution.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { FindOptions, FoundAgents } from '../../crdt/registry/search.ts';
import type { FeatureAgentDetails, FeatureAgents } from '../../features/api.ts';
import type { AgentHandler, Messaging } from '../../protocols/messaging/messaging.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import type { AgentDefinition } from '../../work/workflows/agent-definition.ts';
import type { AgentContext, AgentFactory } from './factory.ts';
import type { AgentKindOptions, HostOptions } from './options.ts';
import type { Placement, Rebalancing } from './placement.ts';
import type { AnyApi, StartedAgent, StartOptions } from './starting.ts';
import type { Team, TeamOptions } from './team.ts';

export type { AgentDefinition };

/** A kind that this process hosts, until it is disposed of. */
export interface AgentKind<Api = AnyApi, View = unknown> extends AsyncDisposable {
  readonly name: string;
  /** Starts an agent of this kind, like `Agents.start`, and returns a typed reference. */
  start(options?: StartOptions): Promise<StartedAgent<Api>>;
  /** Returns the agent for a key, like `Agents.get`, as a typed reference. */
  get(key: string): StartedAgent<Api>;
  /** Follows the agent for a key, like `Agents.watch`. */
  watch(key: string, options?: Pick<StartOptions, 'signal'>): AsyncIterable<View>;
}

/** Sends to one agent, as the reference of `Agents.get` does. */
export interface KeyedMessaging extends Pick<Messaging, 'call' | 'stream'> {
  /** Whether its kind may have actions. */
  readonly mayBeDurable: boolean;
  /** Whether its kind is known to come from `defineAgent`. */
  readonly isDefined?: boolean;
  /** Whether the method is among the `retryQueries` of its kind. */
  isRepeatable?(method: string): boolean;
  /** Whether the agent is across a link. */
  readonly isLinked?: boolean;
  /** Returns the id of the run that a durable call with this idempotency key has. */
  runIdOf?(method: string, key: string): string;
}

/**
 * - `starting`: a node was chosen, and is starting it.
 * - `waiting`: no live node hosts its kind, or has room for it, or its saved state cannot be reached.
 * - `failed`: it failed too often, and is no longer restarted. `start` tries again.
 * - `ended`: it was stopped, or has finished its work. It is listed for up to an hour. Its state is kept.
 */
export type AgentState = 'starting' | 'running' | 'waiting' | 'failed' | 'ended';

export interface AgentStatus {
  readonly id: AgentId;
  readonly kind: string;
  readonly state: AgentState;
  /** The node that runs or will run the agent. */
  readonly node: NodeId | undefined;
  /** The last error, or the reason why the agent cannot start yet. */
  readonly error: string | undefined;
}

/** A state that the validators keep. */
export interface SavedAgent {
  readonly id: AgentId;
  readonly kind: string;
  /** Its encoded size. */
  readonly bytes: number;
}

/** An agent whose id is `KIND/KEY`. */
export interface KeyedAgent {
  readonly id: AgentId;
  readonly key: string;
  readonly state: 'awake' | 'asleep';
  /** The node on which it is awake. */
  readonly node: NodeId | undefined;
  /** The encoded size of its saved state. */
  readonly bytes: number;
  /** When it last saved, in milliseconds since 1970. */
  readonly savedAt: number | undefined;
}

export interface AgentError {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** The method that threw. Empty if the agent failed as a whole, as when its `local` throws. */
  readonly where: string;
  readonly message: string;
}

export interface AgentDetails extends FeatureAgentDetails, Pick<KeyedAgent, 'id' | 'node' | 'bytes' | 'savedAt'> {
  readonly kind: string;
  /** As it is stored, without `migrate`. */
  readonly state: Value;
  /** Undefined if the state was left out. */
  readonly stateVersion: number | undefined;
  /** When an import last wrote the agent, if one has. Milliseconds since 1970. */
  readonly importedAt?: number;
  /** With `deleteAfterIdleMs`: about when it will be deleted, unless it is used first. Milliseconds since 1970. */
  readonly expiresAt?: number;
  /** Or else what keeps it: `activity` while it is awake, `runs`, `waits`, `alarms`, `messages`, `subscriptions`, `pause` or `ban`. */
  readonly keptBy?: string;
  /** The length of each list. */
  readonly lists: Readonly<Record<string, number>>;
  /** What its `local` or a query last threw, while that host runs. A failed action is a failed run. */
  readonly lastError: AgentError | undefined;
  /**
   * The first 50 delayed messages that it has sent, or that wait for it in its own home, if there are any. A message
   * from another home or site shows only at its sender.
   */
  readonly delayed?: { readonly messages: readonly DelayedMessage[]; readonly hasMore: boolean };
}

export interface DelayedMessage {
  /** The id that its run will have, unless it crosses a link. */
  readonly id: string;
  /** The agent that has sent it. Undefined for a workflow that no agent has started. */
  readonly from?: string | undefined;
  readonly to: string;
  readonly action: string;
  /** When it is due, in milliseconds since 1970. */
  readonly at: number;
}

export interface InspectOptions extends Pick<StartOptions, 'signal' | 'timeoutMs'> {
  /** `false` leaves out a state above 32 KiB. Default `true`. */
  readonly largeValues?: boolean;
}

export interface KindCount {
  readonly kind: string;
  readonly agents: number;
  readonly awake: number;
  /** How many agents have expired since the kind got `deleteAfterIdleMs`. Set while a live host has that option. */
  readonly expired?: number;
}

export interface KeyRange {
  /** Only the keys that begin with this. Default: all. */
  readonly prefix?: string;
  readonly signal?: AbortSignal;
}

/** The agents that have been unable to start for a while. */
export interface StuckAgents {
  readonly count: number;
  /** One of them, and why it does not run. */
  readonly id: AgentId;
  readonly why: string;
}

/** The payload of the event `agentFailed`. */
export interface FailedAgent {
  readonly agent: AgentId;
  readonly kind: string;
  /** The last error. */
  readonly error: string;
  /** The same error, with its code, fields and causes. */
  readonly failure: Thrown;
}

/**
 * Defines and manages durable and supervised agents. Any member can start, stop and move agents, and read and change
 * their states, but none can take a strong agent from its holder.
 */
export interface Agents extends FeatureAgents {
  /**
   * Lets this process run the agents of a definition. `options` override those of the definition.
   * Throws `INVALID_ARGUMENT`, and `ALREADY_EXISTS` if this process already hosts the kind, unless `replace` is set.
   *
   * @example
   * await mesh.agents.host(account).get('ada').topUp(20);
   */
  host<Api, View>(definition: AgentDefinition<Api, View>, options?: HostOptions): AgentKind<Api, View>;
  /**
   * Declares that this process can host the supervised agents of a kind, which always run. For durable ones, see `host`.
   * Throws `INVALID_ARGUMENT`, and `ALREADY_EXISTS` if this process already hosts the kind, unless `replace` is set.
   *
   * @example
   * mesh.agents.define('researcher', ({ id, state }) => new Researcher(id, state), { capabilities: ['research'] });
   */
  define<Api extends AgentHandler, State extends object, Input = Value>(
    kind: string,
    factory: (context: Omit<AgentContext<State, Input>, 'state'> & { readonly state: State }) => Api | Promise<Api>,
    options: AgentKindOptions<State> & { readonly initialState: State },
  ): AgentKind<Api>;
  define<Api extends AgentHandler, State = Value, Input = Value>(
    kind: string,
    factory: AgentFactory<Api, State, Input>,
    options?: AgentKindOptions<State>,
  ): AgentKind<Api>;
  /**
   * Starts an agent on a node that hosts the kind, and resolves when it can be called.
   * If an agent with that id and kind is already running, resolves with that agent.
   * Throws `ALREADY_REGISTERED` if the id belongs to another kind, `AGENT_FAILED` if the agent failed too often,
   * `TIMED_OUT` and `INVALID_ARGUMENT`.
   *
   * @remarks
   * A durable agent is woken, and keeps the `input` of its first start until it is deleted.
   *
   * An agent never starts without its saved state. While that is out of reach, `list` shows it as `waiting`, and health
   * warns after 10 s. See `resume`.
   *
   * @example
   * const ada = await mesh.agents.start('researcher', { id: 'ada' });
   * await ada.ask({ question: 'Who wrote the first program?' });
   */
  start<Api = AnyApi>(kind: string, options?: StartOptions): Promise<StartedAgent<Api>>;
  /**
   * Ends an agent and its children, wherever they run. Resolves when the agent can no longer be called.
   * Resolves with false if there is no such agent. A durable agent falls asleep, and its next message wakes it.
   */
  stop(id: AgentId, options?: Pick<StartOptions, 'signal' | 'timeoutMs'>): Promise<boolean>;
  /**
   * Stops an agent, and deletes its saved state: its next start has none. Its children stop, and keep their states.
   * Resolves with false if it neither ran nor had a state. Throws `NO_QUORUM` if the validators keep the state and do
   * not answer, and `CONFLICT` if the agent is started again meanwhile.
   *
   * @remarks
   * It also deletes the agent's lists, alarms, streams, documents, and durable calls with their child workflows. No
   * steps are undone. Messages in the mailbox of a durable agent are refused, and a later one creates a new agent. For an
   * hour, a repeat of a deleted durable call is refused, so that no retry brings the agent back.
   *
   * Documents go only if the agent exists, or if the id is `KIND/KEY` of a defined kind. `deleteAll` takes only those of
   * agents that exist.
   */
  delete(id: AgentId, options?: Pick<StartOptions, 'signal' | 'timeoutMs'> & DeleteAgentOptions): Promise<boolean>;
  /**
   * Yields the agents of a durable kind, or of one with `consistency: 'strong'`, whose ids are `KIND/KEY`, ordered by key. It reads
   * them in pages, and wakes none. `after` continues behind a key. A `prefix` such as `shop-7/` asks only the home of
   * those keys. Throws `NO_QUORUM`.
   *
   * @example
   * for await (const { key, state } of mesh.agents.all('chat', { prefix: 'acme:' })) console.log(key, state);
   */
  all(kind: string, options?: KeyRange & AcrossHomes & { readonly after?: string }): AsyncIterable<KeyedAgent>;
  /**
   * Returns a page of the agents that match, by the criteria of `registry.query`: those in the registry, and those that
   * sleep. It wakes none. Throws `INVALID_CRITERIA` and `NO_QUORUM`.
   *
   * @remarks
   * - A sleeping agent has the fields of its kind, as the newest host has defined them, and its `metadata`. It is
   *   `healthy`, in the zone where it saved last, and has no `node`, `claimedAt`, `methods` or `inputSchema`.
   * - The cost follows the matches for the fields of a kind, for ids, and for `eq`, `in` and `contains` on plain values
   *   and lists. A range counts among those while at most 1,000 agents lie in it. Other conditions, such as `neq`, only
   *   filter what the rest selects. So a page may end early, after some 20,000 agents: go on until `next` is undefined.
   * - It asks only the homes that can have matches, as `prefix`, `home` and the criteria `id`, `kind` and `capabilities`
   *   tell. For a kind with `home: 'byKey'`, a `zone` that names a home selects that one. The page names those that did
   *   not answer in `absent`. An agent of a home that is awake on another node looks like a sleeping one with a `node`.
   *
   * @example
   * const { agents, next } = await mesh.agents.find({ capabilities: 'review', custom: { language: 'ts' } });
   */
  find(criteria?: Criteria, options?: FindOptions): Promise<FoundAgents>;
  /** Reads what the validators keep of an agent, without waking it. Resolves with undefined if they have no record. */
  inspect(id: AgentId, options?: InspectOptions): Promise<AgentDetails | undefined>;
  /** Counts the agents of each durable kind. It takes the same time for any number. */
  kinds(options?: Pick<StartOptions, 'signal' | 'timeoutMs'> & AcrossHomes): Promise<readonly KindCount[]>;
  /**
   * Deletes the agents of a kind whose ids are `KIND/KEY`, like `delete`. Resolves with their number. If a home that may
   * have some does not answer at the start, it deletes nothing, and rejects with `NO_QUORUM` and `data.absent`.
   */
  deleteAll(kind: string, options?: KeyRange & DeleteAgentOptions): Promise<number>;
  /**
   * Yields the states that the validators keep, ordered by id: those of agents that have ended, and large ones.
   * Throws `NO_QUORUM`.
   *
   * @example
   * for await (const { id } of mesh.agents.saved({ prefix: 'chat/' })) await mesh.agents.delete(id);
   */
  saved(options?: { readonly prefix?: string; readonly signal?: AbortSignal } & AcrossHomes): AsyncIterable<SavedAgent>;
  /**
   * Moves an agent and its state to the node `to`, by default to the best other node. Calls wait during the move,
   * and none is lost. Throws `NOT_FOUND`, `NO_MATCH`, `CONFLICT` and `TIMED_OUT`.
   *
   * @remarks
   * Calls wait for at most `startTimeoutMs` plus ten seconds. Streamed calls end, and one that has not begun fails with
   * `REJECTED` and can be opened again. A durable agent can be moved only while it is awake.
   */
  move(id: AgentId, options?: { readonly to?: NodeId } & Pick<StartOptions, 'signal' | 'timeoutMs'>): Promise<void>;
  /**
   * Returns the agents that the mesh keeps running and those that ended or failed recently, ordered by id. Of the durable
   * ones, it has the awake ones. Of those with `home`, it has only this node's: `all` lists the others.
   */
  list(): readonly AgentStatus[];
  /**
   * Returns the agent of a definition: for a key, or the one that a search, a vote or an auction has named. This process
   * need not host it.
   *
   * @example
   * await agents.get(reviewer, sale.winner).review(document);
   */
  get<Api>(
    definition: AgentDefinition<Api>,
    key: string | { readonly id: AgentId } | { readonly agent: AgentId },
  ): StartedAgent<Api>;
  /** Returns the agent for a key, typed by a definition that is imported as a type: `get<typeof account>('account', key)`. */
  get<Definition extends AgentDefinition = never>(
    kind: [Definition] extends [never] ? never : 0 extends 1 & Definition ? never : string,
    key: string,
  ): StartedAgent<Definition extends AgentDefinition<infer Api> ? Api : never>;
  /** Returns the agent for a key, typed by what `define` returns in its host: `get<typeof accounts>('account', key)`. */
  get<Kind extends Pick<AgentKind<unknown>, 'name' | 'get' | 'watch'> = never>(
    kind: [Kind] extends [never] ? never : 0 extends 1 & Kind ? never : string,
    key: string,
  ): StartedAgent<Kind extends AgentKind<infer Api> ? Api : never>;
  /**
   * Returns the agent for a key, such as a customer. Its id is `KIND/KEY`. The first call starts it, and so does the
   * next call after it has ended. With the placement `{ strategy: 'keyed' }`, it stays on its node when other nodes
   * join or leave.
   * A message that arrives while the agent is ending with `done()` starts it again too.
   *
   * @example
   * await mesh.agents.get<Account>('account', 'acme').deposit(5);
   */
  get<Api = AnyApi>(kind: string, key: string): StartedAgent<Api>;
  /** Like `get`, for a gateway that has ids and methods as text. Undefined unless the id is `KIND/KEY` of a known kind. */
  messagingFor(id: AgentId): KeyedMessaging | undefined;
  /**
   * Yields what the kind's `publish` makes of the stored state: now, and whenever that changes. It wakes no agent, and
   * may skip to the latest view. A new or deleted agent has the view of the definition's `state`.
   * Throws `INVALID_ARGUMENT` without `publish`, `NOT_FOUND` for an unknown kind, and `HANDLER_FAILED` if `publish` throws.
   * Without a host or a quorum, it waits.
   */
  watch<View = Value>(id: AgentId, options?: Pick<StartOptions, 'signal'>): AsyncIterable<View>;
  /**
   * Creates a team of existing agents and of agents that are started for it. Every node can call the team like one
   * agent: its id is `team/NAME`, and its methods are `ask` and `members`. A lost member is replaced.
   * The team and the agents started for it end when it is disposed of, or when its node is lost.
   * Throws `INVALID_ARGUMENT`, `ALREADY_EXISTS`, `TIMED_OUT`, and `AGENT_FAILED` if a role cannot be filled.
   *
   * @remarks
   * Creating a team needs the validators. Its name is free again within seconds after its process is killed, and half a
   * minute after its node hangs.
   *
   * @example
   * await using team = await mesh.agents.team('reviewers', {
   *   roles: { reviewer: { kind: 'reviewer', count: 3 }, lawyer: { find: { capabilities: 'law' } } },
   *   answer: majority,
   * });
   * const { value, agents } = await team.ask({ text });
   */
  team<Reply = Value>(name: string, options: TeamOptions<Reply>): Promise<Team<Reply>>;
  /**
   * Returns where new agents would run now, and why other nodes were rejected. Starts nothing.
   *
   * @example
   * console.log(mesh.agents.plan('researcher')[0].text);
   */
  plan(kind: string, count?: number): readonly Placement[];
  /**
   * Moves agents to better nodes: first agents whose placement rules are violated, then agents on crowded nodes.
   * Resolves with the planned moves; `dryRun` only plans them. In a balanced mesh nothing moves.
   * An agent that has just started or moved stays where it is, so call this again later.
   * Durable agents are not moved.
   */
  rebalance(options?: RebalanceOptions): Promise<Rebalancing>;
  /**
   * After all nodes have stopped, agents wait for the nodes that stopped last, which have the latest saves. If one of
   * those will not come back, this lets all agents go on from the states that the running nodes have.
   * Likewise, an agent that waits for a state which only lost nodes have goes on from the one that the validators have.
   * Returns the names of the nodes that were awaited.
   *
   * @remarks
   * Nodes may stop and start in any order without losing an acknowledged save, because this wait has no time limit.
   * Meanwhile calls wait too, and the nodes are not ready. Resuming gives up the awaited node's last saves. If it does
   * come back, its states are treated as after a partition.
   *
   * You need not call it after `quorate recover`, or if a node with an empty disk has taken the name or addresses of
   * the awaited one. Nor is it needed among processes of one machine without a `dataDir`, which read each other's
   * directories. Nobody waits for a node that keeps no data, or that was unreachable before the stop.
   */
  resume(): readonly string[];
}

export interface RebalanceOptions {
  /** The fraction of all agents that may move, 0 to 1. Default 0.1. */
  readonly share?: number;
  /** Plans the moves without making them. Default false. */
  readonly dryRun?: boolean;
  readonly signal?: AbortSignal;
}

export interface DeleteAgentOptions extends Attribution {
  /** Leaves the documents whose names are the agent's id or below it. Default false. */
  readonly keepDocuments?: boolean | undefined;
}
