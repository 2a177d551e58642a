/**
 * A *link* joins a *site*, which is a mesh of its own, to a *hub*. Only declared requests and their replies cross it.
 * This is all that the parts of a node know of links. It works on every node, whichever one holds the connection.
 */
import type { GenericSchema } from 'valibot';
import type { AccessGrant, Principal } from '../access/access.ts';

export { hubName } from '../identity/hub-name.ts';

/** Returns the subject of all that a peer causes. No token may state it. */
export const subjectOfLink = (peer: string): string => `link:${peer}`;

/** The two sides upgrade apart, so a released request only gains optional fields, and its schemas drop unknown ones. */
export interface LinkRequest<Input, Reply> {
  readonly name: string;
  readonly servedBy: 'hub' | 'site' | 'both';
  readonly input: GenericSchema<unknown, Input>;
  readonly reply: GenericSchema<unknown, Reply>;
}

/** Declares a request, whose types follow from its schemas. */
export const linkRequest = <Input, Reply>(request: LinkRequest<Input, Reply>): LinkRequest<Input, Reply> => request;

/** The other side of a link, as this side has stored it. */
export interface LinkPeer {
  /** The name of a site, which is also that of its home, or `hubName`. */
  readonly name: string;
  /** Stays the same across restores and changes of keys, and differs once another device has replaced a site. */
  readonly origin: string;
  /** The Ed25519 key with which the peer signs. */
  readonly publicKey: Uint8Array;
  /** The kinds that a site says it hosts in its home. A hub names none. */
  readonly kinds: readonly string[];
  /** The grant behind `principal`. Undefined for the hub of a site that has no `offer`. */
  readonly grant: AccessGrant | undefined;
  /** What the peer may do here. */
  readonly principal: Principal;
}

export interface LinkContext {
  readonly peer: LinkPeer;
  /** Aborts when the peer cancels, the connection is lost, or the grant changes. */
  readonly signal: AbortSignal;
}

export interface LinkCallOptions {
  readonly signal?: AbortSignal | undefined;
  /** The peer starts such requests of one node in their order. Otherwise a small one overtakes a large one. */
  readonly inOrder?: boolean | undefined;
}

interface StoreOptions extends Pick<LinkCallOptions, 'signal'> {
  readonly timeoutMs?: number | undefined;
}

export interface Links {
  /** The name of the site to which this node belongs, if any. */
  readonly site: string | undefined;
  /** The lasting id of the hub, which is the same on both sides. Undefined before the first invitation or connection. */
  readonly origin: string | undefined;
  /**
   * The methods below read this node's copy of the stored links. This resolves once that has been read after the start,
   * and at once in a mesh without links. Rejects as queries do.
   */
  ready(options?: StoreOptions): Promise<void>;
  readonly isReady: boolean;
  /** Like `ready`, but the copy then has all that was stored before the call. It costs a query. */
  refresh(options?: StoreOptions): Promise<void>;
  /** Returns the peers, also those that are only invited, absent or banned. */
  names(): Iterable<string>;
  has(peer: string): boolean;
  /** Returns undefined until the invitation has been redeemed. */
  peer(name: string): LinkPeer | undefined;
  isUp(peer: string): boolean;
  /** True at a site until its first attempt to connect has ended. `onChange` reports that. */
  readonly isStarting?: boolean;
  /** Returns true if this node has the connection. */
  holds(peer: string): boolean;
  /** Returns what this side may do at a peer, as that has last said. It explains and routes, and guards nothing. */
  grantAt(peer: string): AccessGrant | undefined;
  /** Calls the listener when a peer was added or removed, has connected or left, or a grant has changed. */
  onChange(listener: (peer: string) => void): () => void;
  /** Removes a site. Rejects with `NOT_FOUND`, and with `CONFLICT` while it is online. */
  forget(peer: string, options?: StoreOptions): Promise<void>;
  /** Returns true for a site that was removed, and not invited again. */
  isForgotten(peer: string): boolean;
  /**
   * Resolves with the checked reply, or rejects with the peer's error. Rejects at once with `NOT_DELIVERED` while the
   * link is down, with `UNKNOWN_OUTCOME` if it is lost meanwhile, and with `WRONG_VERSION` if the peer lacks the request.
   */
  ask<Input, Reply>(
    peer: string,
    request: LinkRequest<Input, Reply>,
    input: Input,
    options?: LinkCallOptions,
  ): Promise<Reply>;
  /** Like `ask`, for several replies. The peer produces them no faster than they are read. */
  follow<Input, Reply>(
    peer: string,
    request: LinkRequest<Input, Reply>,
    input: Input,
    options?: LinkCallOptions,
  ): AsyncIterable<Reply>;
  /**
   * Calls `use` once, if this node belongs to a hub or a site, and awaits it before any request is served. Call this
   * while the node is assembled.
   */
  whenUsed(use: () => unknown): void;
  /** The handler runs on the node that holds the connection. It gets checked input, and must check the peer's grant. */
  serve<Input, Reply>(
    request: LinkRequest<Input, Reply>,
    handler: (input: Input, context: LinkContext) => Promise<Reply> | AsyncIterable<Reply>,
  ): void;
}
