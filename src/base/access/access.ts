/** Access for clients: programs and pages that are not members, and may do only what they were granted. */

type OfRuns = 'read' | 'approve' | 'signal' | 'cancel' | 'manage';
type OfData = 'read' | 'write' | 'manage';

/** What can be granted on each resource. `manage` includes all other verbs except `serve` and `invite`. */
export interface Verbs {
  /**
   * For an agent `KIND/KEY`, `read` covers its published state and its streams. The verbs of runs apply to its durable
   * calls. `serve` lets a Python process host the agent, and so see all of its calls. `invite` lets a client name the
   * agent in a vote or an auction, which wakes it.
   */
  agents: 'call' | 'serve' | 'invite' | OfRuns;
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
  /** Setting the retention and deleting a stream need `manage`. */
  streams: OfData;
  maps: OfData;
  counters: OfData;
  /** `report` adds trials to a variable that learns. `write` sets a value, which deletes those. */
  variables: OfData | 'report';
  documents: OfData;
  /** Locks by name, and claims by path. */
  locks: 'hold' | 'read' | 'manage';
  /** Defining and pausing one need `manage`. */
  rateLimits: 'use' | 'read' | 'manage';
  /**
   * By the id of the proposal. `read` and `vote` apply only to those that name the subject, as `{ subject }`, so
   * `{ prefix: '' }` suits most users. A participant sees who the others are, and how they have voted. Proposing, and
   * reading other votes, need `manage`. No verb lets a client speak for anyone but its subject.
   */
  votes: 'vote' | 'read' | 'manage';
  /**
   * Like `votes`. An auction that names no bidders is open to every subject whose grant covers its id. It takes 16
   * bidders through each node, so name them if there are more.
   */
  auctions: 'bid' | 'read' | 'manage';
  /** Like `votes`. */
  barriers: 'arrive' | 'read' | 'manage';
}

export type Resource = keyof Verbs;

/**
 * A string is one exact name. No character is a wildcard, so a user's name can be part of it. `{ prefix: '' }` covers
 * all names. A request that names nothing needs it, such as a call by criteria or the list of all locks. Other lists
 * show only what is granted.
 */
export type Permission<Of extends Resource = Resource> =
  | string
  | (({ readonly name: string } | { readonly prefix: string }) & {
      /**
       * Default: `read`, with the resource's `call`, `start`, `add`, `write`, `hold`, `use`, `vote`, `bid` or `arrive`.
       * `approve` is left out, because a run may ask somebody other than its caller.
       */
      readonly can?: readonly Verbs[Of][];
      /** The methods that may be called. Default: the `clients` of `defineAgent`, and all methods of other agents. */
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
}

export type Permissions = { readonly [Of in Resource]?: readonly Permission<Of>[] };

/**
 * What a client may do, over WebSocket, HTTP, MCP and A2A alike.
 *
 * @remarks
 * Anything else is refused with `NOT_PERMITTED`, whether or not it exists. Errors leave out details about other
 * subjects, but a client gets the name, message and code of what your handler throws. Versions and fencing tokens come
 * from one counter, so they reveal how busy the mesh is. Each subject has its own idempotency keys.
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
  };
}[Resource];

/** The holder of a valid token. */
export interface Principal {
  readonly subject: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
  /** The home that has signed the token, if any. Only that home vouches for the subject, and only for its own names. */
  readonly home?: string;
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

export interface IdentityProvider {
  /** The URL of its JSON Web Key Set, or that set. */
  readonly jwks: string | URL | { readonly keys: readonly object[] };
  /** The claims `iss` and `aud` that its tokens must have. They also need `iat` and `exp`. */
  readonly issuer: string;
  readonly audience: string;
  /** Returns the grant for the verified claims of a token, or undefined to refuse it. */
  grant(claims: TokenClaims): AccessGrant | undefined | Promise<AccessGrant | undefined>;
}

export interface TokenClaims extends Readonly<Record<string, unknown>> {
  readonly sub: string;
}

export interface Access {
  /**
   * Returns a token that every node accepts. `expiresInMs` is an hour by default, and at most 366 days.
   *
   * @remarks
   * The token is a JWT, so its holder can read the grant. Every member can grant tokens. Each process signs with an
   * Ed25519 key that it keeps only in memory, and the validators store the public part. So tokens outlast the process,
   * and a stolen disk cannot forge one. A node in the `hosts` of a kind accepts only the tokens of those hosts.
   *
   * **A home signs for its own names,** once any kind has a `home`. Those begin with `zone/HOME/`, or are the agents
   * `KIND/HOME/…` of a kind with `home: 'zone'`, and their runs, streams and documents. If a grant has only names of this
   * node's home, that home's validators store the key. Then granting and checking need no link to the rest of the mesh.
   * Other nodes accept such a token while they can reach the home, and nodes of 0.2.0 refuse it. Any other grant needs
   * the validators of the whole mesh, and without them rejects with an error that names what lies outside.
   *
   * @example
   * const token = await mesh.access.grant({ subject: 'ada', agents: ['chat/ada'] });
   */
  grant(grant: AccessGrant & { readonly expiresInMs?: number }): Promise<string>;
  /**
   * Checks a token, for routes of your own. Rejects with `NOT_PERMITTED`, whose `data.reason` is `token`, `expired`,
   * `revoked` or `not-a-host`, and with `NO_QUORUM` if this node has not been able to learn of revocations for 30 s.
   * So a hybrid node without its link accepts only the tokens that its home has signed, and none of an identity provider.
   */
  verify(token: string): Promise<Principal>;
  /**
   * Ends one token, or all that a subject has got so far, and their connections on every node.
   *
   * @remarks
   * **A home that is cut off goes on serving the tokens that it has signed,** until they expire or its link is back. It
   * then applies the revocation for good, also to the tokens that it has granted the subject in the meantime.
   *
   * To end them during the cut, call this on a node of that home. For a token of the home, that is enough. For a
   * subject, it ends the home's tokens, and then rejects because the others remain: repeat it when the link is back.
   */
  revoke(what: { readonly token: string } | { readonly subject: string }): Promise<void>;
  /**
   * Makes every process sign with a new key. Earlier tokens end after `graceMs`, and by default when they expire. With
   * `node`, it applies only to the keys of that node. Use `graceMs: 0` if a key may have leaked.
   *
   * It reaches the keys of a home as `revoke` reaches its tokens of a subject.
   */
  rotateSigningKey(options?: { readonly graceMs?: number; readonly node?: string }): Promise<void>;
  /**
   * Votes to exclude a member for good, by its id, and to remove it from the validators. Call it on a quorum of the
   * validators, or with `changes: 'trust'` on one. Its holder can make a new id, so rotate the network key next.
   * `force` is deprecated, and has no effect.
   *
   * @remarks
   * Nodes that were away learn of it from the validators. The excluded node stops with `NOT_ALLOWED`, and the tokens
   * that it signed end. Removing a validator can lower `f`; in a hybrid zone it counts as down. A validator that
   * restarts before the decision must vote again.
   */
  exclude(node: string, options?: { readonly force?: boolean }): Promise<{ readonly state: 'voted' | 'decided' }>;
  /**
   * Votes, like `exclude`, for a new network key of 64 hex digits. The deciding call gives it to all running members
   * (`nodes`), and resolves when the former key admits nobody. Those that have `missed` it must be started with it.
   *
   * @remarks
   * A node that restarts with the former key takes the new one from its data directory, and warns.
   */
  rotateNetworkKey(key: string): Promise<{
    readonly state: 'voted' | 'decided';
    readonly nodes: readonly string[];
    readonly missed: readonly string[];
  }>;
  /**
   * Votes to replace the `hosts` of a kind, or with `'any'` to remove them. Call it on two thirds of the validators
   * within a day. It is for a kind whose named nodes are lost, or have no right to it.
   */
  assignHosts(kind: string, hosts: readonly string[] | 'any'): Promise<{ readonly state: 'voted' | 'decided' }>;
  /**
   * Makes this process accept the tokens of an identity provider too. A later call for the same issuer replaces it.
   * Call it in every process that serves clients.
   *
   * @example
   * mesh.access.trust({ jwks, issuer, audience, grant: ({ sub }) => ({ subject: sub, agents: [`chat/${sub}`] }) });
   */
  trust(provider: IdentityProvider): void;
}
