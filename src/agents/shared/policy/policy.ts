/**
 * The *policy* of a kind says which nodes may host its agents, and where they live. Pure.
 *
 * The root is the authority. Where it has no row, a node goes by what a root has said before, then by its own definition,
 * and then by those of other hosts. So a home works before it has met the root, and a restored root gets its rows back.
 *
 * Invariants:
 * - Nothing overrides a row of the root.
 * - A kind with hosts gets no home from hearsay, because only the root can enforce hosts.
 * - A node whose definition names hosts runs no agent until the root protects the kind.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type HomeScheme, homeOption } from '../../../work/homes/names.ts';
import { otherSchemeAdvice } from './home-commands.ts';

/** What the root has last told this node about a kind. */
export interface RootRows {
  readonly hosts: readonly NodeId[] | undefined;
  /** The mesh has kinds with hosts, and this node has yet to read which. */
  readonly areHostsUnread: boolean;
  readonly home: HomeScheme | undefined;
  /** A validator has removed the kind's home, so memories of it no longer count. */
  readonly wasUnset: boolean;
  /** Why the root has refused a scheme. */
  readonly refusals: Readonly<Partial<Record<HomeScheme, string | undefined>>>;
  /** A home keeps agents of the kind, although the root has refused the scheme `zone`. */
  readonly isStranded: boolean;
}

/** What this node has heard of a kind's home, from its disk and from other nodes. */
export interface Heard {
  /** The schemes that a root has had. */
  readonly recalled: readonly HomeScheme[];
  /** The schemes that the definition of some host has had. */
  readonly claimed: readonly HomeScheme[];
  /** This node's own disk or code has a scheme for the kind. */
  readonly isFirstHand: boolean;
  /** A claim is so new that the root's answer to it may be on its way. */
  readonly isFresh: boolean;
}

/** This node's definition of a kind. */
export interface Definition {
  /** The hosts in rising order. The list is empty for `'any'`, and undefined without the option. */
  readonly hosts: readonly NodeId[] | undefined;
  readonly home: HomeScheme | undefined;
  /** The root has had this list of hosts. */
  isDeclared: boolean;
  /** Why the root refuses this list of hosts. */
  refusal: string | undefined;
}

export interface Evidence {
  readonly self: NodeId;
  readonly root: RootRows;
  readonly heard: Heard;
  readonly definition: Readonly<Definition> | undefined;
}

export interface WantedScheme {
  readonly scheme: HomeScheme;
  readonly isRecalled: boolean;
}

export interface Policy {
  /** The nodes that may host the kind, or undefined if all may. */
  readonly hosts: readonly NodeId[] | undefined;
  /** Why this node may not run the kind: its own list or the root's leaves it out, or the root lacks its list. */
  readonly bar: 'own-list' | 'root-list' | 'unprotected' | undefined;
  /** Where the agents live, or undefined for the root. */
  readonly home: HomeScheme | undefined;
  /** A root has had `home`, so other nodes may take this node's word for it. */
  readonly isConfirmed: boolean;
  /** Agents must wait for the root's word on `home`, because that scheme would hide any that the root keeps. */
  readonly isDoubted: boolean;
  /** Why the home of this node's definition does not fit the mesh, and what to do. */
  readonly conflict: string | undefined;
  /** The root is to be told the hosts of this node's definition. */
  readonly owesHosts: boolean;
  /** The schemes that the root is to be told, the most trusted first. */
  readonly owedSchemes: readonly WantedScheme[];
}

export function policyOf(evidence: Evidence): Policy {
  const { root, heard, definition } = evidence;
  const hosts = root.hosts ?? listOf(definition);
  const wanted = root.home === undefined ? rankedSchemes(evidence) : [];
  // The word of another member must not reroute a kind whose hosts this node has yet to read.
  const mayAssume = hosts === undefined && (heard.isFirstHand || !root.areHostsUnread);
  const assumed = mayAssume ? wanted.find(({ scheme }) => refusalOf(root, scheme) === undefined) : undefined;
  const home = root.home ?? assumed?.scheme;
  // The cause of a refusal may have gone. The nodes that it concerns ask again, and the others see the new row.
  const isOwed = ({ scheme }: WantedScheme): boolean =>
    root.refusals[scheme] === undefined || scheme === definition?.home || root.isStranded;
  return {
    hosts,
    bar: barOf(evidence),
    home,
    isConfirmed: assumed?.isRecalled ?? home !== undefined,
    isDoubted: assumed !== undefined && heard.isFresh,
    conflict: conflictOf(evidence, home),
    owesHosts: owesHosts(evidence),
    owedSchemes: wanted.filter(isOwed),
  };
}

const listOf = (definition: Definition | undefined): readonly NodeId[] | undefined =>
  definition?.hosts?.length === 0 ? undefined : definition?.hosts;

function barOf({ self, root, definition }: Evidence): Policy['bar'] {
  const own = listOf(definition);
  if (own?.includes(self) === false) return 'own-list';
  if (root.hosts?.includes(self) === false) return 'root-list';
  return own === undefined || (definition?.isDeclared && root.hosts !== undefined) ? undefined : 'unprotected';
}

/**
 * Each definition declares its list once, so the last one to start wins. That settles a rolling deploy and a rollback
 * alike. A list is declared again only if the root has none, so that its agents never run unprotected.
 */
function owesHosts(evidence: Evidence): boolean {
  const { definition } = evidence;
  const bar = barOf(evidence);
  return bar === undefined ? definition?.hosts !== undefined && !definition.isDeclared : bar === 'unprotected';
}

function rankedSchemes({ root, heard, definition }: Evidence): WantedScheme[] {
  const rank = (scheme: HomeScheme): number => (scheme === definition?.home ? 0 : 1);
  return [
    ...(root.wasUnset ? [] : heard.recalled).map((scheme) => ({ scheme, isRecalled: true })),
    ...heard.claimed.toSorted((a, b) => rank(a) - rank(b)).map((scheme) => ({ scheme, isRecalled: false })),
  ];
}

/** Returns why the root refuses a scheme. Stranded agents show a refusal to the nodes that have not asked. */
export const refusalOf = ({ refusals, isStranded }: RootRows, scheme: HomeScheme): string | undefined =>
  refusals[scheme] ?? (isStranded && scheme === 'zone' ? 'The root has refused that rule.' : undefined);

function conflictOf({ root, definition }: Evidence, home: HomeScheme | undefined): string | undefined {
  const defined = definition?.home;
  if (defined === undefined || defined === home) return undefined;
  const refusal = home === undefined ? refusalOf(root, defined)?.slice(0, -1) : undefined;
  const instead = home === undefined ? 'none' : `${homeOption(home)}, which never changes once it is used`;
  return `its definition has ${homeOption(defined)}, but the kind has ${instead}. ${refusal ?? otherSchemeAdvice}`;
}
