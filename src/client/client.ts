/** The interface of `quorate/client`. It has the names of `Mesh`, wherever that has the thing. */

import type { AgentDefinition, AgentKind } from '../agents/api/agents.ts';
import type { AnyApi } from '../agents/api/starting.ts';
import type { Arrived } from '../base/arrived.ts';
import type { QuorateError } from '../base/errors.ts';
import type { Value } from '../base/value.ts';
import type { RoundStatus } from '../features/rounds/api/round.ts';
import type { RoundSummary } from '../features/rounds/api/rounds.ts';
import type { MapChange, MapEntry, Versioned } from '../protocols/coordination/primitives/atoms/atoms.ts';
import type {
  AuctionOptions,
  AuctionResult,
  AuctionState,
  AuctionSummary,
  AuctionTerms,
  BidReceipt,
} from '../protocols/coordination/primitives/auctions/auctions.ts';
import type {
  BarrierOptions,
  BarrierPassage,
  BarrierStatus,
} from '../protocols/coordination/primitives/barrier/barrier.ts';
import type { Invitee } from '../protocols/coordination/primitives/invitee.ts';
import type {
  Ballot,
  Decision,
  Proposal,
  ProposeOptions,
} from '../protocols/coordination/primitives/proposals/proposals.ts';
import type { NewTask, TaskInfo } from '../protocols/coordination/primitives/tasks/tasks.ts';
import type { Certificate } from '../protocols/store/certificates/certificate.ts';
import type { Brakes } from '../protocols/variables/brake-types.ts';
import type { Extensible } from '../protocols/variables/choice-types.ts';
import type {
  InContext,
  Rating,
  RatingOptions,
  RatingResult,
  Trial,
  TrialRequest,
} from '../protocols/variables/learning-types.ts';
import type { MeasuredRating } from '../protocols/variables/measure-types.ts';
import type { VariableExplanation } from '../protocols/variables/variables.ts';
import type { VariableVerdict, VerdictRequest } from '../protocols/variables/verdict-types.ts';
import type { ReadStreamOptions, StreamEntry, StreamItem, StreamStatus } from '../work/streams/streams.ts';
import type { WorkflowStatus } from '../work/workflows/workflows.ts';

export interface ClientOptions {
  /**
   * A token of `mesh.access.grant`, or of a trusted identity provider. A function is asked again before the token
   * expires, and when it is refused. It returns null while nobody is signed in.
   *
   * It may also return the response of a route, as in `() => fetch('/token')`. Status 401 then means that nobody is
   * signed in. 403 makes the client `refused`, with the response's text as its error. Other failures are retried.
   */
  readonly token: string | (() => string | null | Response | Promise<string | null | Response>);
  /**
   * Makes a `refused` client ask for a token every few seconds, while loops, `result` and documents wait as in an
   * outage. By default those fail, and the client rests until its next request or `renew`, so that a process can exit.
   */
  readonly keepTrying?: boolean | undefined;
  /**
   * When the client leaves a silent node, makes the calls that cannot be repeated fail with `UNKNOWN_OUTCOME` at once.
   * By default they wait for that node, which may only be busy, until it has been silent for two heartbeats (30 s).
   */
  readonly failFast?: boolean | undefined;
  /**
   * How long a request waits for a connection. Loops and `result` outlast any outage. Default 30,000.
   *
   * @remarks
   * After that, the request fails with `client.error`, usually `NOT_DELIVERED`. A write that was sent fails with
   * `UNKNOWN_OUTCOME`. A request beyond the subject's limits also waits for up to this long.
   */
  readonly offlineMs?: number | undefined;
}

/**
 * - `refused`: the node has refused a fixed token, or three of a function in a row, or the token's route has answered
 *   403. Requests reject with `error`, until a new token is accepted. A client has one subject for life, so the token of
 *   another is refused too, with the reason `subject`. That ends all loops and documents.
 * - `signed-out`: the token function has returned null. That ends all requests, loops and documents. The function is
 *   asked again every few seconds.
 * - `closed`: the application has called `close`. Only this is final.
 */
export type ClientPhase = 'connecting' | 'connected' | 'refused' | 'signed-out' | 'closed';

/** The phase in short: `connecting` while the client keeps trying, and `closed` also while a refused one rests. */
export type ClientStatus = 'connecting' | 'connected' | 'closed';

export interface RequestOptions {
  /** Cancels the request, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** The longest wait, with any reconnects. Default: that of the operation on the node. */
  readonly timeoutMs?: number | undefined;
}

export interface ClientCallOptions extends RequestOptions {
  /** A repeat with the same key has no further effect. Of calls, only durable ones heed it. Default: a new key. */
  readonly idempotencyKey?: string | undefined;
}

export interface LoopOptions {
  /** Ends the loop, without an error. */
  readonly signal?: AbortSignal | undefined;
}

type Some<Fields> = { readonly [Name in keyof Fields]?: Fields[Name] | undefined };
type Sent<Message, Options> = undefined extends Message
  ? [message?: Message, options?: Options]
  : [message: Message, options?: Options];
type Call<Message, Result> = (...sent: Sent<Message, ClientCallOptions>) => Promise<Result>;

interface Durable<Message, Result> extends Call<Message, Result> {
  /** Resolves as soon as the call is stored. */
  readonly start: Call<Message, ClientRun<Result>>;
  /** Returns the run of this subject's call with that key. Its `status()` has the id. */
  attach(idempotencyKey: string): Omit<ClientRun<Result>, 'id'>;
}

type Method<Of> = Of extends (message: infer Message, context: never) => infer Result
  ? Of extends { readonly isDurable: true }
    ? Durable<Message, Arrived<Awaited<Result>>>
    : [Awaited<Result>] extends [never]
      ? Call<Message, never>
      : [Awaited<Result>] extends [AsyncIterable<infer Item>]
        ? { stream(...sent: Sent<Message, RequestOptions>): AsyncIterable<Arrived<Item>> }
        : Call<Message, Arrived<Awaited<Result>>>
  : never;

type Methods<Api> = {
  readonly [Name in keyof Api as Name extends `_${string}` | symbol
    ? never
    : Api[Name] extends (...given: never) => unknown
      ? Name
      : never]: Method<Api[Name]>;
};

/** The methods of an agent. `Of` is the type of a definition, of what `agents.host` or `agents.define` returns, or of the methods. */
export type ClientAgent<Of = AnyApi> = Methods<
  Of extends AgentDefinition<infer Api> ? Api : Of extends AgentKind<infer Api> ? Api : Of
>;

/** What a kind publishes, if `Of` is the type of a definition or a kind. Otherwise `Of` itself. */
export type Published<Of> =
  Of extends AgentDefinition<unknown, infer View> ? View : Of extends AgentKind<infer _, infer View> ? View : Of;

export interface ClientRun<Result = Value> {
  readonly id: string;
  result(options?: RequestOptions): Promise<Result>;
  status(options?: RequestOptions): Promise<WorkflowStatus>;
  /** Yields the status, and each change until the run ends. */
  watch(options?: LoopOptions): AsyncIterable<WorkflowStatus>;
  /** Answers a wait of `status().waitsFor`. The run records the subject as `by`. */
  approve(
    question: string | { readonly id: string },
    decision: boolean | { readonly approved: boolean; readonly note?: string | undefined },
    options?: RequestOptions,
  ): Promise<void>;
  signal(event: string, value?: unknown, options?: RequestOptions): Promise<void>;
  cancel(options?: RequestOptions): Promise<void>;
}

type ReadOptions = Pick<ReadStreamOptions, 'after' | 'from' | 'live' | 'signal'>;

export interface ClientStream<T = unknown> {
  readonly name: string;
  /** Yields what is stored, and then what is written, until the stream ends. */
  read(options?: ReadOptions): AsyncIterable<StreamEntry<T>>;
  /** Like `read`, without the notices. Throws `CONFLICT` if a writer begins again after items were read. */
  items(options?: ReadOptions): AsyncIterable<StreamItem<T>>;
  /**
   * Adds an item to a topic, and resolves with its offset. Items keep their order without being awaited. If one fails,
   * so do those that wait behind it.
   */
  append(value: T, options?: ClientCallOptions): Promise<string>;
  info(options?: RequestOptions): Promise<StreamStatus | undefined>;
}

export interface ClientQueue<Input = Value, Result = Value> {
  readonly name: string;
  /** Resolves with the key of the task. */
  add(
    task: Pick<NewTask<Input>, 'input' | 'key' | 'replace' | 'after' | 'delayMs' | 'priority' | 'group' | 'attempts'>,
    options?: RequestOptions,
  ): Promise<string>;
  get(key: string, options?: RequestOptions): Promise<TaskInfo<Input, Result> | undefined>;
  result(key: string, options?: RequestOptions): Promise<Result>;
  answer(key: string, answer: unknown, options?: RequestOptions & Some<{ question: string }>): Promise<void>;
  /** Resolves with whether the task was open. */
  cancel(key: string, options?: RequestOptions): Promise<boolean>;
}

type WriteOptions = RequestOptions & Some<{ ifVersion: number }>;

export interface ClientMap<V = Value> {
  readonly name: string;
  get(key: string, options?: RequestOptions): Promise<Versioned<V> | undefined>;
  /** Writes of one key keep their order without being awaited. */
  set(key: string, value: V, options?: WriteOptions): Promise<{ readonly version: number }>;
  delete(key: string, options?: WriteOptions): Promise<boolean>;
  entries(options?: RequestOptions & Some<{ prefix: string; limit: number }>): AsyncIterable<MapEntry<V>>;
  /**
   * Yields the entries, and then each change. After a reconnect it yields what differs, marked `skipped`. That includes
   * deletions. The watched keys must fit into one request.
   */
  watch(options?: LoopOptions & Some<{ key: string; prefix: string }>): AsyncIterable<MapChange<V>>;
}

/** A variable of the mesh. Changing its brakes needs the verb `write`, and changing its choices `manage`. */
export interface ClientVariable<T = Value>
  extends Brakes<T, RequestOptions & Some<{ reason: string }>>,
    Extensible<RequestOptions & Some<{ reason: string }>> {
  readonly name: string;
  /** Resolves with the content of a choice, if it has one. It needs the verb `read`. */
  content(choice: string, options?: RequestOptions): Promise<string | undefined>;
  get(options?: RequestOptions & InContext): Promise<T>;
  /** Tells how the value came about. For a variable that learns, `learnt` has the scores of each choice. */
  explain(options?: RequestOptions & InContext): Promise<VariableExplanation<T>>;
  /** Says whether one choice is better than the others. It is safe to ask at any time, and needs the verb `read`. */
  verdict(options?: RequestOptions & VerdictRequest): Promise<VariableVerdict<T>>;
  /** Starts a trial that this subject can rate. It needs the verb `try`, or `manage` with a `subject`. */
  trial(options?: RequestOptions & Omit<TrialRequest, 'by'>): Promise<Trial<T>>;
  /**
   * Rates a trial, or corrects its rating. It needs the verb `rate`. Without `manage`, it rejects with `NOT_PERMITTED`
   * unless the trial was started by or for this subject. Measures need `manage`, also in `report`.
   */
  rate(id: string, rating: Rating | MeasuredRating, options?: RequestOptions & RatingOptions): Promise<RatingResult>;
  /** Resolves with a value that is worth a trial, for a variable that learns. */
  suggest(options?: RequestOptions): Promise<T>;
  /** Adds a trial of this subject, without a ticket. Of the trials with the same `key`, the latest counts. */
  report(
    score: number | MeasuredRating<number>,
    trial: RequestOptions & InContext & { readonly value: T } & Some<{ key: string }>,
  ): Promise<void>;
  /** Unless the variable is strong, this is the contribution of the node that serves the client. */
  set(value: T, options?: WriteOptions): Promise<Versioned<T>>;
  /** Yields the value, and each change. */
  watch(options?: LoopOptions): AsyncIterable<Versioned<T>>;
}

export interface OutcomeOptions extends RequestOptions {
  /** Adds the proof, which `quorate/certificates` can verify. */
  readonly certificate?: boolean | undefined;
}

type Proved<Outcome> = Omit<Outcome, 'certificate'> & { readonly certificate?: Certificate };

export interface ClientAuction {
  readonly id: string;
  readonly terms: AuctionTerms;
  /**
   * Bids as the token's subject. Once this resolves, the bid counts without this client, also if it is sealed. Rejects
   * with `CONFLICT` if it is below `data.minimum`. Bids keep their order without being awaited.
   */
  bid(amount: number, options?: RequestOptions): Promise<BidReceipt>;
  result(options?: OutcomeOptions): Promise<Proved<AuctionResult>>;
  /** Yields the state, and each change until the auction is over. */
  watch(options?: LoopOptions): AsyncIterable<AuctionState>;
}

export interface ClientBarrier {
  readonly id: string;
  /** Arrives as the token's subject, and waits for the others, by default for an hour. The arrival stays if the wait ends. */
  arrive(options?: RequestOptions): Promise<BarrierPassage>;
  status(options?: RequestOptions): Promise<BarrierStatus>;
}

/** The rounds that ask the subject. Any other is `NOT_FOUND`, unless the grant has `manage`. */
export interface ClientRounds {
  /**
   * Lists the open rounds that wait for the subject, newest first, without those of other homes that are offline. With
   * `manage`, it lists every round, and `as` chooses a person.
   */
  list(
    options?: RequestOptions & Some<{ as: string; run: string; state: 'open' | 'ended'; limit: number }>,
  ): Promise<RoundSummary[]>;
  /** Reads the question and who is missing, and after the end the answers and outcomes. */
  get(id: string, options?: RequestOptions): Promise<RoundStatus>;
  /** Gives the subject's answer, which is final. One that does not fit the schema rejects with `INVALID_ARGUMENT`. */
  answer(id: string, value: unknown, options?: RequestOptions): Promise<void>;
  abstain(id: string, options?: RequestOptions): Promise<void>;
  /** Resolves with the file of an ended round, for `verifyRound`. */
  export(id: string, options?: RequestOptions): Promise<string>;
}

/**
 * A client takes part as the subject of its token, whose id among participants is `subject:NAME`. Whatever does not
 * invite it is `NOT_FOUND`. `propose`, `auction` and `barrier` need `manage`, and the first two also `invite` on each
 * agent that they name.
 */
export interface TakingPart {
  readonly rounds: ClientRounds;

  /**
   * Lists the open votes that invite the subject, oldest first. That includes those in which it has voted. `zone` lists
   * those of a zone or home. A token that a home has signed does so by default.
   */
  openProposals<Proposed = Value>(options?: RequestOptions & Some<{ zone: string }>): Promise<Proposal<Proposed>[]>;
  /** Casts the subject's vote, which is final. */
  vote(id: string, ballot: boolean | Ballot, options?: RequestOptions): Promise<void>;
  /** Waits for the decision, through any outage. */
  decision<Chosen = Value>(id: string, options?: OutcomeOptions): Promise<Proved<Decision<Chosen>>>;
  /** Opens a vote, and waits for its decision. Unlike on a node, `signal` only ends the wait. */
  propose<Chosen = Value>(options: ProposeOptions & OutcomeOptions): Promise<Proved<Decision<Chosen>>>;

  /** Lists the open auctions in which the subject may bid, oldest first. `zone` is as for `openProposals`. */
  openAuctions(options?: RequestOptions & Some<{ zone: string }>): Promise<AuctionSummary[]>;
  joinAuction(id: string, options?: RequestOptions): Promise<ClientAuction>;
  auction(options: AuctionOptions): Promise<ClientAuction>;

  /** Returns a handle. Its methods reject with `NOT_FOUND` until somebody has created the barrier. */
  joinBarrier(id: string): ClientBarrier;
  barrier(
    options: Pick<BarrierOptions, 'id' | 'onLost' | 'minimum' | 'deadlineMs'> &
      RequestOptions & { readonly participants: readonly Invitee[] },
  ): Promise<ClientBarrier>;
}

/**
 * A connection to a mesh, limited by a grant. Values travel as JSON, extended with bytes, dates, bigints and Maps. A
 * slow loop holds back only its own source.
 *
 * @remarks
 * After a lost connection, reads are sent again, streams continue, and watches skip to the latest state. Durable calls,
 * `workflows.start`, and `tasks.add` without `replace` complete, and happen once. Another write gets its stored answer,
 * or runs if it had not arrived, or fails with `UNKNOWN_OUTCOME` if its node died in the middle of it. Plain calls and
 * streamed replies fail with `UNKNOWN_OUTCOME`, and never run twice, unless the call is in its kind's `retryQueries`.
 */
export interface Client extends TakingPart, Disposable {
  readonly phase: ClientPhase;
  readonly status: ClientStatus;
  /** Who the client is, once a node has accepted its token. It never changes. */
  readonly subject: string | undefined;
  /** Why the client is not connected, once an attempt has failed. */
  readonly error: QuorateError | undefined;
  /** Calls the listener when `phase` or `error` changes. Returns a function that unsubscribes. */
  onStatus(listener: (status: ClientStatus, error: QuorateError | undefined) => void): () => void;
  /** Ends the loops, and rejects the open requests. The process can then exit. */
  close(): void;
  /**
   * Takes this token, or asks the token function now: for a grant that has changed, after a refusal, or to sign out.
   * Rejects with `NOT_DELIVERED` if the function fails. Otherwise `phase` has the node's answer. Open reads that the new
   * grant does not allow fail with `NOT_PERMITTED`.
   */
  renew(token?: string): Promise<void>;
  /** Calls the listener whenever a node has accepted a token, also on connecting. Returns a function that unsubscribes. */
  onRenew(listener: () => void): () => void;

  readonly agents: {
    get<Of = AnyApi>(kind: string, key: string): ClientAgent<Of> & { readonly id: string };
    /** Yields what the kind publishes of the agent `KIND/KEY`, and each change. */
    watch<Of = Value>(id: string, options?: LoopOptions): AsyncIterable<Published<Of>>;
  };
  ref<Of = AnyApi>(id: string): ClientAgent<Of>;
  call<Reply = Value>(
    id: string,
    message?: unknown,
    options?: ClientCallOptions & Some<{ method: string }>,
  ): Promise<Reply>;
  /** Reads a streamed reply. It is not stored, so it throws `UNKNOWN_OUTCOME` if the connection is lost. */
  stream<Item = Value>(
    id: string,
    message?: unknown,
    options?: RequestOptions & Some<{ method: string }>,
  ): AsyncIterable<Item>;
  readonly streams: { get<T = unknown>(name: string): ClientStream<T> };
  readonly workflows: {
    start<Result = Value>(
      workflow: string,
      input?: unknown,
      options?: RequestOptions & Some<{ id: string }>,
    ): Promise<ClientRun<Result>>;
    get<Result = Value>(id: string): ClientRun<Result>;
    /** Rejects with `NO_QUORUM` and `data.absent` if a home does not answer, unless `without` names it. */
    list(
      options?: RequestOptions &
        Some<{ without: readonly string[] }> &
        Some<{ agent: string; workflow: string; open: boolean; state: WorkflowStatus['state']; limit: number }>,
    ): Promise<WorkflowStatus[]>;
  };
  tasks<Input = Value, Result = Value>(queue: string): ClientQueue<Input, Result>;
  map<V = Value>(name: string): ClientMap<V>;
  variable<T = Value>(name: string): ClientVariable<T>;

  /** Asks any route of the HTTP API that has one reply, such as `counter`. */
  request<Reply = Value>(route: string, args?: object, options?: ClientCallOptions): Promise<Reply>;
  /** Reads any route of the HTTP API that has several replies. */
  subscribe<Item = Value>(route: string, args?: object, options?: LoopOptions): AsyncIterable<Item>;
}
