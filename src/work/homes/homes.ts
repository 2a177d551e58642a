/**
 * A *home* is a group of validators with its own hosts: a site, a region or a shard. No command spans two homes. Each
 * part that uses a store is made once for each home, and its caller chooses by name.
 */
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { FormerGroups } from './former-group.ts';
import type { HomeScheme } from './names.ts';

export interface Home {
  readonly name: string;
  /** The peer that has this group, if that is across a link. Its store then refuses everything. */
  readonly link?: string | undefined;
  readonly store: Store;
  /** The primitives of this group alone. Names are taken as they are, whatever their scope. */
  readonly coordination: Coordination;
  /** Calls the listener when this node may have become a validator of the group, or ceased to be one. */
  readonly onRoleChange?: ((listener: () => void) => void) | undefined;
  /** The groups that this node has left, if it reads them: at a linked site, or to export them. */
  readonly formerGroups?: FormerGroups | undefined;
}

export type Seats = Pick<OrderingStatus, 'validators' | 'present' | 'quorum'>;

/** The groups of validators that a node can reach. */
export interface Groups {
  readonly root: Home;
  /** The further group to which this node belongs. */
  readonly own: Home | undefined;
  /** The mesh is one process, so its only store keeps the agents of all homes. */
  readonly isAlone: boolean;
  /** Returns a group by name. This node begins to follow it when its `store` or `coordination` is first read. */
  at(name: string): Home;
  /** Returns what stands for the groups of a linked peer. */
  across(link: string): Home;
  /** Returns the names of the homes, other than the root, whose validators live nodes announce. */
  announced(): readonly string[];
  onAnnounced(listener: () => void): () => void;
  /** Returns the validators of such a home as they announce themselves, without following it. */
  seatsOf(name: string): Seats;
  /** Lets a rival of the group of `own` prevail, if one is present. */
  readonly yieldOwn?: (() => void) | undefined;
}

export interface ListedHome {
  readonly name: string;
  /** It has only edge devices, so it takes no spread agents. */
  readonly isEdge: boolean;
}

export interface Homes extends Pick<Groups, 'root' | 'own' | 'at' | 'isAlone'> {
  /** False at a hybrid site with a link, whose `root` refuses everything. */
  readonly hasRoot: boolean;
  /** Returns the peer that has an agent, or a name below one. Returns undefined if this mesh has it. */
  linkOf(name: string): string | undefined;
  /** At a site: returns why it cannot tell yet whether an agent is the hub's or a neighbour's. Messages then wait. */
  doubtOf(agent: string): string | undefined;
  /** Returns the peers that may have agents of a kind, or of any kind. */
  linksOf(kind?: string): readonly string[];
  /** Whether a home is a linked site of this hub. */
  isLinked(home: string): boolean;
  /** Notes that this node's code uses a kind with `home: 'byKey'`. With links, that routes it before it has a host. */
  expectAtSites(kind: string): void;
  /** Resolves when `linkOf` goes by the stored links, a moment after the start. Rejects as queries do. */
  whenRouted(options?: OrderingOptions): Promise<void>;
  /** Returns undefined for a kind that lives in the root. */
  schemeOf(kind: string): HomeScheme | undefined;
  /** Returns false while a kind has neither a scheme nor a host. Its first host may then still give it a home. */
  isDeclared(kind: string): boolean;
  /** Returns the kinds that have a scheme. */
  kinds(): Iterable<string>;
  /** Returns the home of an agent, or of a name below one, if this node can tell without asking. */
  known(name: string): Home | undefined;
  /** Returns the name of the home that a spread name has or gets, unless the homes have changed. It asks nobody. */
  likely(name: string): string | undefined;
  /**
   * Resolves with the home in which a name is read. That is the root while a spread name has none, so do not keep it
   * unless `known` agrees. Rejects as queries do, and with `NO_VALIDATORS` if the name's zone is no home.
   */
  find(name: string, options?: OrderingOptions): Promise<Home>;
  /** Like `find`, for a write: a spread name gets its home now, for good. */
  settle(name: string, options?: OrderingOptions): Promise<Home>;
  /** Like `find`, but waits until a spread name has a home. It pins nothing. */
  whenSettled(name: string, options?: Pick<OrderingOptions, 'signal'>): Promise<Home>;
  /** Returns why this node's definition of a kind does not fit the mesh, and what to do. */
  conflictOf(kind: string): string | undefined;
  /** Returns why no node may wake an agent, and what to do, if a site may keep a state of it that the root hides. */
  strandingOf(id: string): string | undefined;
  /** Returns why this node must not run an agent, and what to do, if that lives in its own home and this was forgotten. */
  dissolutionOf(id: string): string | undefined;
  /** Returns why this node may not wake the agents of a kind in a home now. The default is a `zone` kind's own home. */
  obstacle(kind: string, home?: string): string | undefined;
  /** Returns the homes other than the root, also absent ones, by name. It is empty while no kind has a scheme. */
  listed(): readonly ListedHome[];
  /**
   * Gives up a home that is gone for good, with all its agents. Its spread keys begin anew elsewhere. Rejects with
   * `NOT_FOUND`, and with `CONFLICT` while its validators run.
   */
  forget(name: string, options?: OrderingOptions): Promise<void>;
  /** As `MeshHomes.close` and `open`. */
  setClosed(name: string, isClosed: boolean, options?: OrderingOptions): Promise<void>;
  isClosed(name: string): boolean;
  /** As `MeshHomes.unset`. */
  unset(kind: string, options?: OrderingOptions): Promise<boolean>;
  /** Whether the root has said that the home was given up. */
  isForgotten(name: string): boolean;
  /**
   * Returns the homes that may have agents of a kind, or all homes. Some may be cut off, and none is across a link. The
   * root comes first.
   */
  all(kind?: string): readonly Home[];
  /** Calls the listener when a scheme or a home has become known, or has gone. */
  onChange(listener: () => void): () => void;
  /** Calls the listener once, as soon as any kind has a scheme. Until then, no agent uses `own`. */
  whenUsed(listener: () => void): void;
}

/** Returns the homes whose agents may run on this node. */
export const servedBy = ({ root, own }: Pick<Homes, 'root' | 'own'>): readonly Home[] =>
  (own ? [root, own] : [root]).filter(({ link }) => link === undefined);

/** Returns the group that all nodes of this mesh share: the root, or the home of a site without one. */
export const widestOf = (homes: Pick<Homes, 'root' | 'own'>): Home => servedBy(homes)[0] as Home;

/** Makes a part for each home, at its first use. */
export class PerHome<Part> {
  readonly #make: (home: Home) => Part;
  readonly #parts = new Map<string, Part>();

  constructor(make: (home: Home) => Part) {
    this.#make = make;
  }

  at(home: Home): Part {
    if (!this.#parts.has(home.name)) this.#parts.set(home.name, this.#make(home));
    return this.#parts.get(home.name) as Part;
  }

  /** Returns the parts that have been made. */
  made(): Part[] {
    return [...this.#parts.values()];
  }
}
