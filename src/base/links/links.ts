/** A *link* joins a *site*, which is a mesh of its own, to a *hub*. The other side of a link is a *peer*. */

export { hubName } from '../identity/hub-name.ts';

/** Returns the subject of all that a peer causes. No token may state it. */
export const subjectOfLink = (peer: string): string => `link:${peer}`;

/** Returns the name under which a site knows the home of a neighbour. No home of the hub can be called so. */
export const homeOfNeighbour = (peer: string): string => `${peer}:${peer}`;

/** The inverse of `homeOfNeighbour`. */
export const neighbourIn = (home: string): string | undefined => /^([^:]+):\1$/.exec(home)?.[1];

/** Returns the name of a home as users see it. That of a neighbour is the name of its site. */
export const plainNameOf = (home: string): string => neighbourIn(home) ?? home;

interface StoreOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/** What the core knows of the links of its mesh. It works on every node, whichever one holds a connection. */
export interface KnownLinks {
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
  has(peer: string): boolean;
  /** Returns undefined until the invitation has been redeemed. */
  peer(name: string): { readonly publicKey: Uint8Array } | undefined;
  isUp(peer: string): boolean;
  /** Calls the listener when a peer was added or removed, has connected or left, or a grant has changed. */
  onChange(listener: (peer: string) => void): () => void;
  /** Removes a site. Rejects with `NOT_FOUND`, and with `CONFLICT` while it is online. */
  forget(peer: string, options?: StoreOptions): Promise<void>;
  /** Returns true for a site that was removed, and not invited again. */
  isForgotten(peer: string): boolean;
}
