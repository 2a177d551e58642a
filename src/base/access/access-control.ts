/** `mesh.access`: decides who is a client, and who is a member. */
import type { AccessGrant, Gate, Principal } from './access.ts';
import type { IdentityProvider, TokenVerifier, VerifiedClaims } from './identity-provider.ts';
import type { BanOptions, EndWorkOptions, Subjects } from './subjects.ts';

export interface Ban {
  readonly subject: string;
  /** Milliseconds since 1970. */
  readonly bannedAt: number;
}

export interface Access extends Subjects {
  /** @internal */
  readonly gate: Gate;
  /**
   * Returns a token that every node accepts. `expiresInMs` is an hour by default, and at most 366 days.
   *
   * @remarks
   * The token is a JWT, so its holder can read the grant. Every member can grant tokens. Each process signs with an
   * Ed25519 key that it keeps only in memory, and the validators store the public part. So tokens outlast the process,
   * and a stolen disk cannot forge one. A node in the `hosts` of a kind accepts only the tokens of those hosts.
   *
   * **A home signs for its own names,** once any kind has a `home`. Those begin with `zone/HOME/`, or are the agents
   * `KIND/HOME/…` of a kind with `home: 'byKey'`, and their runs, streams and documents. If a grant has only names of this
   * node's home, that home's validators store the key. Then granting and checking need no link to the rest of the mesh.
   * Other nodes accept such a token while they can reach the home. Any other grant needs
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
   * The option `mirrorAccess` lifts that.
   *
   * With more than 2,000 revocations, a node reads those of each new token, and waits for that within those 30 s.
   */
  verify(token: string): Promise<Principal>;
  /**
   * Ends one token, or all that a subject has got so far, and their connections on every node.
   *
   * @remarks
   * It also cancels the subject's queued actions of `defineAgent`, such as the turns of a `defineChat` that have not
   * begun. They stay listed as `cancelled`.
   * Other work goes on, unless `work` says otherwise.
   * If some work is out of reach, that is logged, or with `work: 'cancel'` an error.
   *
   * **A home that is cut off goes on serving the tokens that it has signed,** until they expire or its link is back. It
   * then applies the revocation for good, also to the tokens that it has granted the subject in the meantime.
   *
   * To end them during the cut, call this on a node of that home. For a token of the home, that is enough. For a
   * subject, it ends the home's tokens, and then rejects because the others remain: repeat it when the link is back.
   *
   * **A home with `mirrorAccess` must answer.** Otherwise this takes effect elsewhere, and rejects with `NO_QUORUM`.
   *
   * **An identity provider goes on issuing tokens,** so use `ban` to keep a user out. If its clock is ahead, the mesh
   * measures that, and its earlier tokens end all the same. If it dates tokens in the past, new ones are refused until
   * their `iat` follows the revocation.
   */
  revoke(what: { readonly token: string } | ({ readonly subject: string } & EndWorkOptions)): Promise<void>;
  /**
   * Ends all tokens of a subject, and refuses new ones until `unban`, also those of identity providers. `grant` and
   * `verify` then reject with `NOT_PERMITTED`, the reason `revoked` and `data.isBanned`.
   *
   * @remarks
   * It reaches a home as `revoke` does.
   *
   * Unless `work` is `keep`, it cancels the subject's open work and suspends its alarms. New calls, runs and tasks with
   * that subject are then refused with the same error, except those that an undo starts. Its one-way messages stay owed:
   * `workflows.list({ owed: true, subject })` lists them.
   *
   * Without `work`, the ban of a link cancels only the calls and runs that the other side has asked for. Its
   * messages were acknowledged, so they take effect, with all that follows from them.
   */
  ban(subject: string, options?: BanOptions): Promise<void>;
  /** Lets a subject have tokens and start work again, and resumes its alarms. Cancelled work needs a `rerun`. */
  unban(subject: string): Promise<void>;
  /** Lists the bans of the whole mesh, oldest first. */
  banned(): Promise<Ban[]>;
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
   *
   * @remarks
   * Nodes that were away learn of it from the validators. The excluded node stops with `NOT_ALLOWED`, and the tokens
   * that it signed end. Removing a validator can lower `f`; in a hybrid zone it counts as down. A validator that
   * restarts before the decision must vote again.
   */
  exclude(node: string): Promise<{ readonly state: 'voted' | 'decided' }>;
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
   * Call it in every process that serves clients. The log says why tokens are refused, once a minute for each cause.
   *
   * @example
   * mesh.access.trust({ jwks, issuer, audience, grant: ({ sub }) => ({ subject: sub, agents: [`chat/${sub}`] }) });
   */
  trust(provider: IdentityProvider): void;
  /** Makes this process accept the tokens that your own `verify` accepts. */
  trust<Claims extends VerifiedClaims>(verifier: TokenVerifier<Claims>): void;
}
