/** The types of `defineAgent`. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { ChainLimits } from '../../base/chain.ts';
import type { MethodMetadata } from '../../crdt/registry/record.ts';
import type { FeatureContext } from '../../features/api.ts';
import type { AuctionState, Ballot, Proposal } from '../../protocols/coordination/coordination.ts';
import type { ListStreamsOptions, Stream, StreamStatus } from '../../work/streams/streams.ts';
import type { MeshFlow } from '../../work/workflows/mesh-flow.ts';
import type { Agents } from './agents.ts';
import type { AgentAlarms } from './alarms.ts';
import type { DurableMethod } from './durable.ts';
import type { AgentContext } from './factory.ts';
import type { AgentList, AgentLists } from './lists.ts';
import type { AgentKindOptions, HostOptions } from './options.ts';

/** `T`, read-only at every depth. */
export type Frozen<T> = T extends string | number | bigint | boolean | null | undefined | Date | Uint8Array
  ? T
  : T extends ReadonlyMap<infer Key, infer Entry>
    ? ReadonlyMap<Key, Frozen<Entry>>
    : T extends object
      ? { readonly [Name in keyof T]: Frozen<T[Name]> }
      : T;

interface CommonContext extends Pick<AgentContext, 'id' | 'kind' | 'input'> {
  /** The key that was given to `get`. The agent's `id` is `KIND/KEY`. */
  readonly key: string;
  /** The agents of the mesh. An action queries them inside a step, and calls their actions with `flow.call`. */
  readonly agents: Agents;
  /**
   * Keeps the agent awake until the promise settles. Use it for work that outlasts its method. A rejection is logged. If
   * the node drains or stops meanwhile, the agent wakes on another host, or when one is back.
   */
  keepAwake(work: PromiseLike<unknown>): void;
}

/** The argument of `local`. `signal` aborts when the agent falls asleep or moves. */
export interface LocalContext<State> extends CommonContext, Pick<AgentContext, 'alarms' | 'streams' | 'signal'> {
  readonly state: Frozen<State>;
  readonly lists: AgentLists;
}

/** The first argument of an action. */
export interface ActionContext<State, Local = unknown>
  extends CommonContext,
    FeatureContext,
    Pick<AgentContext, 'streams'> {
  /** Change it freely, outside of steps. It is stored with the lists when the action returns, and not if it throws. */
  readonly state: State;
  /** For what keeps growing, such as the messages of a chat. */
  readonly lists: AgentLists;
  /** The steps and waits of this call. After a crash or a sleep the action runs again, and skips its finished steps. */
  readonly flow: MeshFlow;
  /** Outside of a step, each call is a step of its own. So it takes effect at once, even if the action throws later. */
  readonly alarms: AgentAlarms;
  /** The subject of the client that called, or the one that a member has stated. */
  readonly subject: string | undefined;
  /** What `local` has returned. A replay may get another one, so it must not decide which steps run. */
  readonly local: Local;
}

/** The first argument of a query. It shows what the last action has committed. */
export interface QueryContext<State, Local = unknown> extends CommonContext {
  readonly state: Frozen<State>;
  readonly lists: { get<T = unknown>(name: string): Omit<AgentList<T>, 'push' | 'truncate'> };
  readonly alarms: Pick<AgentAlarms, 'list'>;
  readonly streams: {
    get<T = unknown>(name: string): Pick<Stream<T>, 'name' | 'read' | 'items' | 'info'>;
    list(options?: ListStreamsOptions): AsyncIterable<StreamStatus>;
  };
  /** The subject of the client that called, or the one that a member has stated. */
  readonly subject: string | undefined;
  /** Aborts when the caller no longer waits. */
  readonly signal: AbortSignal;
  /** What `local` has returned. */
  readonly local: Local;
}

/** The first argument of `vote` and `bid`. */
export interface InvitedContext<State, Invitation, Local = unknown> extends CommonContext {
  /** The state at the time of the invitation, also in a replay. */
  readonly state: Frozen<State>;
  /** As in an action. It may wait for days, for an approval for example. */
  readonly flow: MeshFlow;
  /** The proposal or the auction, at the time of the invitation. */
  readonly invitation: Invitation;
  /** What `local` has returned. */
  readonly local: Local;
}

/** The first argument of a function in `answers`. */
export interface AnswerContext<State, Local = unknown> extends CommonContext {
  /** What the last action had committed when this answer began, also in a replay. */
  readonly state: Frozen<State>;
  /** As in an action. It may wait for days, for an approval for example. */
  readonly flow: MeshFlow;
  /** The round that asks. `deadlineAt` is a date in milliseconds, like `flow.now`. */
  readonly round: {
    readonly id: string;
    readonly name: string;
    readonly deadlineAt: number;
    /**
     * Set if this site keeps the answer from the hub until the sites with these `keys` have all committed to theirs, or
     * for `holdMs`. To insist on that, throw if it is missing.
     */
    readonly sealed?: { readonly keys: readonly string[]; readonly holdMs: number };
  };
  /** The subject of the run that asks. */
  readonly subject: string | undefined;
  /** What `local` has returned. */
  readonly local: Local;
}

/** The argument of `onDelete`. The agent is gone, with its lists, alarms, streams and `local`. */
export interface DeleteContext<State> extends Pick<CommonContext, 'id' | 'kind' | 'key' | 'agents'> {
  /** What the last action had committed. */
  readonly state: State;
  /** As in a workflow. */
  readonly flow: MeshFlow;
}

// biome-ignore lint/suspicious/noExplicitAny: nothing ties an asker to a definition, so its author gives the type.
type Answering<Context> = (context: Context, question: any) => unknown;

type Method<Context> = (context: Context, message: never) => unknown;

type MessageOf<Code> = Code extends (context: never, ...rest: infer Rest) => unknown
  ? Rest extends []
    ? undefined
    : Rest[0]
  : never;
type ResultOf<Code> = Code extends (...given: never) => infer Result ? Result : never;
/** The compiler first checks a definition without its functions. Any schema must pass then. */
type MessageIn<Methods, Name> = Name extends keyof Methods ? MessageOf<Methods[Name]> : unknown;

/** The methods of a definition, as callers see them. */
export type AgentApi<Actions, Queries> = {
  [Name in keyof Actions | keyof Queries]: Name extends keyof Actions
    ? DurableMethod<MessageOf<Actions[Name]>, Awaited<ResultOf<Actions[Name]>>>
    : (message: MessageOf<Queries[Name & keyof Queries]>) => ResultOf<Queries[Name & keyof Queries]>;
};

/** The argument of `defineAgent`. `Action` and `Query` are the names of its methods. */
export interface DefineAgentOptions<State, Local, Actions, Queries, View, Action extends string, Query extends string>
  extends Omit<HostOptions, 'replace'>,
    Pick<AgentKindOptions, 'description'> {
  /** The name of the kind. The ids of its agents are `NAME/KEY`. */
  readonly name: string;
  /**
   * The state of a new agent: a plain object of data. Default `{}`.
   *
   * @remarks
   * An existing agent gets the default of each field that it lacks, also in nested objects, and keeps the fields that
   * this code does not know. So a deploy can add a field, and can be rolled back.
   *
   * A field that an action has removed stays away. Arrays and Maps get no defaults inside. To keep unknown fields, change
   * an object in place, or spread it.
   */
  readonly state?: State;
  /**
   * Returns what an agent keeps only while it is awake, such as a connection or a cache. It runs at each wake, and the
   * result's `[Symbol.asyncDispose]` or `[Symbol.dispose]` at each sleep. Write it above the methods, so that they get
   * its type.
   *
   * @remarks
   * If it throws, the host emits `agentFailed`, and waiting messages fail with `REJECTED`, whose cause is `AGENT_FAILED`.
   * The next message tries again, after a pause that grows from 0.1 to 30 s. It fails at once if more than a second of
   * that pause is left.
   */
  readonly local?: (context: LocalContext<NoInfer<State>>) => Local | Promise<Local>;
  /**
   * Methods that change the agent. Each takes its context and at most one message. Calls are stored, run one at a time
   * in order, and go on elsewhere after a crash. All side effects belong in `flow.step`.
   *
   * @remarks
   * - The host cannot be a browser.
   * - Calls run in the order in which they were stored, unless `order` lets users take turns. The calls that one node or
   *   client makes for one subject are stored in the order in which they were made, also through a crash.
   * - Callers also get `start` and `attach`. To pass options without a message, write `start(undefined, options)`.
   * - The agent can sleep while a call waits for an approval, an event, a time or a child.
   * - A rerun and `continueAsNew` go to the end of the queue. A rerun sees the current state with the old results of its
   *   steps, so compute from the state outside of steps.
   * - A call that waits for itself, directly or through other agents or a child workflow, fails with `CONFLICT` after
   *   about 0.2 s. A cycle of queries with `concurrency: 1` is logged, and ends at its timeout.
   * - When a host stops, running steps get 40 s to finish, and the call continues elsewhere. It is stuck if its action no
   *   longer exists there.
   */
  readonly actions?: Actions & Record<Action, Method<ActionContext<State, Local>>>;
  /** Methods that only read. They answer at once, even while an action waits. An async generator streams its reply. */
  readonly queries?: Queries & Record<Query, Method<QueryContext<State, Local>>>;
  /**
   * The queries that are tried again elsewhere when their host or a client's connection is lost, and so may run more
   * than once. Default true: all. Leave out a query that has effects. Its caller then gets `UNKNOWN_OUTCOME`.
   *
   * @remarks
   * - It applies once every host of the kind has it, and within the timeout of the call.
   * - A query that has lost three hosts fails, because it may be the cause. A streamed reply is not repeated.
   * - An agent that moves does not wait for a slow query of this sort: its `signal` aborts, and the next host runs it.
   */
  readonly retryQueries?: boolean | readonly NoInfer<Query>[];
  /**
   * By the name of a round: the function that answers its question, for `flow.ask` and `flow.allocate`. Returning
   * undefined abstains. If it throws, the round says that the agent has `failed`, and why.
   *
   * @remarks
   * - It is a durable call that only reads the state. So it does not wait for the agent's actions, and they do not wait
   *   for it. It is cancelled if the round ends first. Only a round can call it.
   * - Its run shows no result, and no inputs or results of steps. The actions and workflows that it calls show theirs.
   * - A question without a function waits for a deploy that has one, until the round ends.
   * - Breakers and rate limits know it as the method `answers.NAME`.
   *
   * @example
   * answers: {
   *   rank: ({ flow }, drafts: Record<string, string>) => flow.step('judge', () => rankWithModel(drafts)),
   * }
   */
  readonly answers?: Readonly<Record<string, Answering<AnswerContext<NoInfer<State>, NoInfer<Local>>>>>;
  /**
   * Answers an invitation to a vote, which wakes the agent. If it throws, the agent rejects, with the error as its reason.
   *
   * @remarks
   * It is a durable call that only reads the state. So it does not wait for the agent's actions, and they do not wait for
   * it. It is cancelled if the vote is decided without it. Any member can propose, so check the proposed value.
   */
  vote?(
    context: InvitedContext<NoInfer<State>, Proposal, NoInfer<Local>>,
    // biome-ignore lint/suspicious/noExplicitAny: nothing ties a proposer to this definition, so its author gives the type.
    proposal: any,
  ): Ballot | boolean | Promise<Ballot | boolean>;
  /**
   * Like `vote`, for an auction. Returns the most that the agent would pay for the resource, or undefined to pass. If it
   * throws, the agent passes.
   *
   * @remarks
   * It is asked once. In a sealed auction, the amount is the bid. In a Dutch one, the agent accepts the first price that
   * is no higher. In an English one, it bids 5 % above the lowest useful bid whenever it is outbid, up to the amount.
   * Members can read the state and the results of steps, so a bid that follows from those alone is no secret.
   */
  bid?(
    context: InvitedContext<NoInfer<State>, AuctionState, NoInfer<Local>>,
    // biome-ignore lint/suspicious/noExplicitAny: as for `vote`.
    resource: any,
  ): number | undefined | Promise<number | undefined>;
  /**
   * Runs once after an agent was deleted, erased or has expired, to end what it has begun elsewhere. It is durable like
   * an action, so side effects belong in `flow.step`. It cannot delay or prevent the deletion.
   *
   * @remarks
   * - It does not run for an agent that was only queried or asked.
   * - Nobody waits for it, so the `timeoutMs` of its steps defaults to ten minutes.
   * - A new agent may have the key by then. So take the names of resources from the state, and not from the key.
   * - It is a run of the workflow `KIND.onDelete`, without a subject, on a host of the kind. If it fails, the error is
   *   logged, and the run keeps the state for a week, for a rerun. Otherwise the run is deleted after a minute.
   * - The erasure of the agent's user deletes the run, and lets an open one go on until an hour after its start.
   *
   * @example
   * async onDelete({ state, flow }) {
   *   if (state.sandbox) await flow.step('end sandbox', () => sandboxes.end(state.sandbox), { retries: 10 });
   * }
   */
  onDelete?(context: DeleteContext<NoInfer<State>>): unknown;
  /**
   * The methods that a client may call if its grant covers the agent. A grant with `methods` allows exactly those
   * instead. Members of the mesh may call all. Default: none.
   */
  readonly clients?: readonly NoInfer<Action | Query>[];
  /**
   * The methods that no client, hub or site may call, even if its grant names them. Models do not get them as tools. A
   * handler may call them with a `subject`.
   */
  readonly serverOnly?: readonly NoInfer<Action | Query>[];
  /**
   * The actions whose calls are open to every client with a grant of the agent, such as the turns of a shared chat.
   * Default: none, so that no user sees the calls of another.
   */
  readonly sharedCalls?: readonly NoInfer<Action>[];
  /**
   * Saves a commit for an action without steps, and for a call that wakes its agent. Waiting calls and messages
   * without steps share commits. Default false.
   * An action may then begin before its call, or the end of the one before, is stored. So its code outside of steps may
   * run for a call that is refused or cancelled, and may see a state that is never stored.
   * A caller who gives up while the agent wakes may get `UNKNOWN_OUTCOME` instead of `NOT_DELIVERED`.
   */
  readonly eager?: boolean;
  /**
   * The order of the calls of an agent's actions. With `arrival`, they run as they were stored. With `turns`, subjects take
   * turns, so that the many calls of one user do not hold up the others. The calls of one subject still keep their order,
   * and a call without a subject neither overtakes nor is overtaken.
   *
   * @defaultValue `turns`
   */
  readonly order?: 'arrival' | 'turns';
  /**
   * The names of all changes that the actions have or had behind `flow.patched`. A call that has taken another
   * patch is `stuck` until a host lists it. You need the list once you have deleted the line of a patch. Default: no
   * list, and a call is `stuck`, before any effect, at a patch that its code does not ask for.
   */
  readonly patches?: readonly string[];
  /**
   * Limits the chains of calls that pass through these agents, so that a loop ends by itself. A run beyond a limit fails
   * with a `NonRetryableError` whose `code` is `CHAIN_LIMIT`, before its code runs. Default: a `maxDepth` of 10,000.
   */
  readonly chain?: ChainLimits;
  /** By method: its description, and a Standard Schema that checks each message before it is stored. Tools show both. */
  readonly methods?: NoInfer<{
    readonly [Name in Action | Query]?: Omit<MethodMetadata, 'input'> & {
      readonly input?: StandardSchemaV1<unknown, MessageIn<Actions, Name> & MessageIn<Queries, Name>>;
    };
  }>;
  /**
   * Returns the fields by which `agents.find` and calls by criteria find the agent, also while it sleeps. Criteria name
   * them as `custom`. They are indexed by the commit that stores the state. Any host may call it, so use only the state.
   *
   * @remarks
   * - If it throws, or returns more than 64 values or 4 KiB, the action fails with `INVALID_METADATA`. An agent
   *   whose stored state has that effect still wakes, without these fields.
   * - When its source text, `version` or `stateVersion` changes, in a deploy or a rollback, the newest host indexes all
   *   stored states in the background, and wakes no agent. Raise `version` if only a function that it calls changes.
   * - Each change of the result is also sent to every registry, so leave out what changes with every call.
   */
  readonly metadata?: (state: NoInfer<State>) => Readonly<Record<string, unknown>>;
  /**
   * Returns what watchers may see of the state. Any host may call it without waking the agent, so use only the state.
   *
   * @remarks
   * A host reads the whole state for each change, so keep bulk data in lists. A new `publish` also applies to sleeping
   * agents. A client needs `read` on the agent, and sees nothing else of its state.
   */
  readonly publish?: (state: NoInfer<State>) => View;
  /**
   * Raise it when a field of the state changes its name or its meaning. Once an agent has accepted a call of an action
   * under this version, it wakes only on hosts that have it too. `flow.version` is the version under which a call was
   * accepted. Default 1.
   */
  readonly stateVersion?: number;
  /**
   * Returns a state of the earlier version `from` in today's shape. Needed from `stateVersion` 2 on. A new field needs
   * neither.
   */
  readonly migrate?: (state: never, from: number) => NoInfer<Partial<State>>;
  /**
   * For a kind that was supervised and eventual: combines the states that both sides of a partition had saved, when the
   * agent next wakes. See {@link AgentKindOptions.merge}. Default: the state of the larger side is kept.
   */
  readonly merge?: (state: NoInfer<State> | undefined, other: NoInfer<State>) => NoInfer<State>;
}
