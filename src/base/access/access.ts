/** Access for clients: programs and pages that are not members, and may do only what they were granted. */

type OfRuns = 'read' | 'approve' | 'signal' | 'cancel' | 'manage';
type OfData = 'read' | 'write' | 'manage';

/** What can be granted on each resource. `manage` includes all other verbs except `serve`, `invite` and `operate`. */
export interface Verbs {
  /**
   * For an agent `KIND/KEY`, `read` covers its published state, and its streams without what the calls of other
   * subjects have written, unless those are `sharedCalls`. The verbs of runs apply to the durable calls that carry the
   * subject, to the kind's `sharedCalls`, and to calls without a subject whose method the grant opens.
   * `approve` reads and answers every call, and `manage` reaches every call, as a grant of `runs` does.
   * `serve` lets a Python process host the agent, and so see all of its calls. `invite` lets a client name the
   * agent in a vote or an auction, which wakes it. `operate` is only for the offer of a site. It lets the hub's
   * operators read the agent's state and runs, and pause, rerun or delete them.
   */
  agents: 'call' | 'serve' | 'invite' | 'operate' | OfRuns;
  /**
   * The verbs of runs apply to those that the subject has started. `list` shows only those. An `id` that the client
   * sends is only an idempotency key, so it must use the `id` of the run that it gets back.
   */
  workflows: 'start' | 'serve' | OfRuns;
  /**
   * By id. With `start`, a client chooses such an id for a run of a workflow that it may start. Reading steps, input or
   * history, and pausing, rerunning or deleting a run, need `manage`.
   */
  runs: 'start' | OfRuns;
  /**
   * By queue. `read`, `approve` and `cancel` apply to the tasks that the subject has added. Their group is the subject.
   * `work` takes any task. Listing tasks, and setting priorities or attempts, need `manage`.
   */
  tasks: 'add' | 'read' | 'approve' | 'cancel' | 'work' | 'manage';
  /** `read` shows all items, whoever has caused them. Setting the retention and deleting a stream need `manage`. */
  streams: OfData;
  maps: OfData;
  counters: OfData;
  /**
   * For a variable that learns, `rate` rates the subject's own trials, such as those that its actions have started.
   * `try` starts such trials. `report` includes both, and scores any value without a ticket. Starting or rating the trials
   * of others needs `manage`. `read` shows the scores of all contexts, and the contents of choices. `write` changes the
   * brakes, and sets a value, which deletes the trials. Adding and retiring choices needs `manage`.
   */
  variables: OfData | 'rate' | 'try' | 'report';
  documents: OfData;
  /** Locks by name, and claims by path. */
  locks: 'hold' | 'read' | 'manage';
  /** Defining and pausing one need `manage`. */
  rateLimits: 'use' | 'read' | 'manage';
  /**
   * By the id of the proposal. `read` and `vote` apply only to those that name the subject, as `{ subject }`, so
   * `{ prefix: '' }` suits most users. A participant sees who the others are, its own vote and the decision. `audit`
   * adds their votes, and the certificate. Proposing, and reading a vote that does not name the subject, need `manage`.
   * No verb lets a client speak for anyone but its subject.
   */
  votes: 'vote' | 'read' | 'audit' | 'manage';
  /**
   * Like `votes`. An auction that names no bidders is open to every subject whose grant covers its id. It takes 16
   * bidders through each node, so name them if there are more. Only sealed bids need `audit`.
   */
  auctions: 'bid' | 'read' | 'audit' | 'manage';
  /** Like `votes`, without `audit`. */
  barriers: 'arrive' | 'read' | 'manage';
  /**
   * By the id of the round, which begins with that of its run. Like `votes`, but nobody sees an answer before the end.
   * Then a person sees her own. `audit` adds those of the others and the decisions, and lets her export the round. A
   * linked site needs only `read` for that.
   */
  rounds: 'answer' | 'read' | 'audit' | 'manage';
}

export type Resource = keyof Verbs;

/**
 * A string is one exact name. No character is a wildcard, so a user's name can be part of it. A `prefix` must not
 * end with a letter or a digit, and `{ prefix: '' }` covers all names.
 * A request that names nothing needs it, such as a call by criteria or the list of all locks. Other lists
 * show only what is granted.
 */
export type Permission<Of extends Resource = Resource> =
  | string
  | (({ readonly name: string } | { readonly prefix: string }) & {
      /**
       * Default: `read`, with the resource's `call`, `start`, `add`, `hold`, `use`, `vote`, `bid`, `arrive` or `answer`,
       * and with `write` only for documents. `approve` is left out, because a run may ask somebody other than its caller.
       */
      readonly can?: readonly Verbs[Of][];
      /**
       * The methods that may be called. Default: the `clients` of `defineAgent`. Another agent opens the methods that
       * its option `methods` describes, and if it is a function, the call without a method.
       */
      readonly methods?: Of extends 'agents' ? readonly string[] : never;
    });

/**
 * For all tokens of one subject together, on each node. Beyond them, a request fails with `RATE_LIMITED` and
 * `retryAfterMs`, which HTTP sends as `Retry-After`. While a subject serves handlers through a node, the default limits
 * on its requests and connections are lifted there.
 */
export interface ClientLimits {
  /** Default 100. After a quiet time, ten times as many may come at once. */
  readonly requestsPerSecond: number;
  /** Default 32. */
  readonly connections: number;
  /** Requests in progress, including open streams and watches. Default 256. */
  readonly openRequests: number;
  /** The size of one request. All in progress may have four times as much. Default: 8 MiB. */
  readonly maxBytes: number;
  /**
   * The rate of requests above 64 KiB. One of any size passes, and the next only when this rate has made up for it. A node
   * does nothing else while it parses a request, so set this if users may send large ones. Default: no limit.
   */
  readonly bytesPerSecond?: number;
  /**
   * The bytes that the validators keep for the subject: its calls, runs and tasks until their retention ends, what they
   * add to agents and streams, its own writes, and the answers that are kept for its repeats. Default: 1 GiB, and 16 GiB
   * for a link.
   *
   * @remarks
   * Unlike the limits above, this and `openWork` hold for all nodes together, in each home that the client addresses. They
   * refuse new work with `LIMIT_EXCEEDED` and the `reason` `client-limit`, also where your own code passes the `subject`.
   * Work that has begun goes on, and may exceed them. Queries and deletions still work, but an action is new work.
   *
   * The last token that has set either applies, until an hour after its last use. To raise them, grant higher ones.
   * A token that sets neither brings the defaults, a moment after its first write.
   */
  readonly storedBytes?: number;
  /** The subject's durable calls, runs and tasks that have not ended, with their children. Default: 100,000, and a million for a link. */
  readonly openWork?: number;
}

export type Permissions = { readonly [Of in Resource]?: readonly Permission<Of>[] };

/**
 * What a client may do, over WebSocket, HTTP, MCP and A2A alike.
 *
 * @remarks
 * Anything else is refused with `NOT_PERMITTED`, whether or not it exists. Errors leave out details about other
 * subjects, and a client learns what your code has thrown only if that is a `PublicError`. Versions and fencing tokens
 * come from one counter, so they reveal how busy the mesh is. Each subject has its own idempotency keys.
 */
export interface AccessGrant extends Permissions {
  /** Who the client is, such as the id of a user. Handlers and approvals get it. */
  readonly subject: string;
  readonly limits?: Partial<ClientLimits>;
}

/** One thing that a client wants to do. */
export type Need = {
  [Of in Resource]: {
    readonly verb: Verbs[Of];
    readonly resource: Of;
    /** `''` stands for all names, and undefined for at least one. */
    readonly name: string | undefined;
    /** The method of an agent, or the key of a task. */
    readonly part?: string | undefined;
    /** Only a grant that has this method in its `methods` meets the need. */
    readonly mustBeNamed?: boolean | undefined;
    /** For the run or the stream of a call that is not the client's own: who has made it. `part` is then its method. */
    readonly caller?: 'server' | 'other' | undefined;
  };
}[Resource];

/** The holder of a valid token. */
export interface Principal {
  readonly subject: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
  /** The home that has signed the token, if any. Only that home vouches for the subject, and only for its own names. */
  readonly home?: string;
  /** Set if this is the other side of a link, and not the holder of a token. */
  readonly peer?: string;
  readonly limits: ClientLimits;
  may(need: Need): boolean;
  /** Returns the kinds that keep this method from the holder, even with a grant of all agents. Criteria must skip them. */
  closedKinds?(method: string): readonly string[];
  /**
   * Calls the listener once, with the error of `verify`, when the token stops being valid. That is never before this
   * returns. Returns a function that unsubscribes.
   */
  onEnd(listener: (error: Error) => void): () => void;
}

/** What a transport needs from the validators, beside the check of a grant. */
export interface Gate {
  /** Tells the client's `storedBytes` and `openWork` to the validators that keep what it needs. Defaults never wait. */
  stateLimits(client: Principal, need: Need): Promise<void>;
  /** Resolves with what is left of `storedBytes` there. */
  roomOf(client: Principal, need: Need): Promise<number>;
  /** Logs what the application has thrown, if a client gets this error without it. */
  logHidden(error: unknown): void;
  sharesCalls(agent: string): boolean;
  /** Reports whether the client is known to have only the queries of an agent. */
  onlyQueries(client: Principal, agent: string): boolean;
  /** Resolves with those of the durable calls of one agent that exist, and whose callers let the client use the verb. */
  reachable(client: Principal, verb: Verbs['runs'], ids: readonly string[]): Promise<readonly string[]>;
}

/** How a node reads for a client. Applications need none of it. */
export interface Viewer {
  /** Decides on what a call for a subject has written. The rest is as if it did not exist. @internal */
  readonly shows?: ((stream: string, caller: readonly [subject: string, method: string]) => boolean) | undefined;
}
