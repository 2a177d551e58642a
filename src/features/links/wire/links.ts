/** The links as the code of this feature uses them. Only declared requests and their replies cross one. */
import type { GenericSchema } from 'valibot';
import type { AccessGrant, Principal } from '../../../base/access/access.ts';
import type { KnownLinks } from '../../../base/links/links.ts';
import type { Carried, Parties } from './parties.ts';

/** What one side of a link is to the other. Two sites of a crew are each other's neighbours. */
export type Role = 'hub' | 'site' | 'neighbour';

/** The two sides upgrade apart, so a released request only gains optional fields, and its schemas drop unknown ones. */
export interface LinkRequest<Input, Reply> {
  readonly name: string;
  /** In which roles a node answers it. It is refused to every other peer, before its input is read. */
  readonly servedBy: readonly Role[];
  readonly input: GenericSchema<unknown, Input>;
  readonly reply: GenericSchema<unknown, Reply>;
}

/** Declares a request, whose types follow from its schemas. */
export const linkRequest = <Input, Reply>(request: LinkRequest<Input, Reply>): LinkRequest<Input, Reply> => request;

/** The other side of a link, as this side has stored it. */
export interface LinkPeer {
  readonly role: Role;
  /** The name of a site, which is also that of its home, or `hubName`. */
  readonly name: string;
  /** Stays the same across restores and changes of keys, and differs once another device has replaced a site. A neighbour's is its key. */
  readonly origin: string;
  /** The Ed25519 key with which the peer signs. */
  readonly publicKey: Uint8Array;
  /** The kinds that a site says it hosts in its home. A hub names none. */
  readonly kinds: readonly string[];
  /** The grant behind `principal`. Undefined only for the hub of a device that has no `offer`. */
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
  /** Replaces the link's limit on the size of a reply. Only for the node that holds the connection. */
  readonly maxReplyBytes?: number | undefined;
  /** One of a neighbour's `devicesOf`. Default: that of the newest connection. */
  readonly device?: string | undefined;
}

/** A site may have several devices. Each calls itself by a random word, which is new at each start. */
export interface Nearby {
  readonly device: string;
  /** Returns the devices of a neighbour to which this one is connected. `onChange` reports a change. */
  devicesOf(site: string): string[];
}

export interface Links extends KnownLinks {
  /** Returns the peers, also those that are only invited, absent or banned. */
  names(): Iterable<string>;
  peer(name: string): LinkPeer | undefined;
  /** At a site with a roster: its crew, and what it may do at the other members, which are among the peers. */
  readonly crew?: { readonly name: string; readonly grant: AccessGrant } | undefined;
  /** Read it only on a hub or a site. */
  readonly parties: Pick<Parties, 'crewOf'>;
  /** Set on a device with `link.neighbours`. */
  readonly nearby?: Nearby | undefined;
  /** At a site: it has a roster, or its invitation or options let it expect one. */
  readonly isInCrew?: boolean;
  /** True at a site until its first attempt to connect has ended. `onChange` reports that. */
  readonly isStarting?: boolean;
  /** At a site: for how long its latest connection can have been dead before a ping shows that. */
  readonly unnoticedMs?: number;
  /** Returns the sealed messages that this mesh stores, from memory. It may be a second behind. */
  carried(): readonly Carried[];
  /** Returns true if this node has the connection. */
  holds(peer: string): boolean;
  /** Returns what this side may do at a peer, as that has last said. It explains and routes, and guards nothing. */
  grantAt(peer: string): AccessGrant | undefined;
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
   * Sends a large value ahead, beside other requests, so that a later request with the same bytes is quick. It rejects
   * like `ask`, and the next call resumes. It resolves with false, and sends nothing, if the peer cannot keep chunks.
   */
  preload(peer: string, value: Uint8Array, options?: Pick<LinkCallOptions, 'signal'>): Promise<boolean>;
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
