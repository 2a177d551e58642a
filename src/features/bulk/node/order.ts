/** What a bulk change stores: its order, which never changes, and its progress. */
import { loggedVerb } from '../../../base/access/attribution.ts';
import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import type { Condition, Sort, Vocabulary } from '../../../base/selection/conditions.ts';
import { vocabularies } from '../../../base/selection/vocabularies.ts';
import type { Approval } from '../../../work/workflows/calls.ts';
import type {
  BulkCallOptions,
  BulkDeleteAgentsOptions,
  BulkDeleteRunsOptions,
  BulkGroup,
  BulkPauseOptions,
  BulkReport,
  BulkRerunOptions,
  BulkVerb,
} from '../api/changes.ts';

type AllOptions = BulkPauseOptions &
  BulkRerunOptions &
  BulkDeleteRunsOptions &
  BulkCallOptions &
  BulkDeleteAgentsOptions;

export interface Order extends Omit<AllOptions, 'dryRun' | 'wait' | 'onProgress' | 'signal'> {
  readonly verb: BulkVerb;
  readonly conditions: readonly Condition[];
  /** The linked sites to ask, sorted, and the conditions for those. `conditions` are then for the hub's own homes. */
  readonly sites?: { readonly names: readonly string[]; readonly conditions: readonly Condition[] };
  /** The conditions in words. */
  readonly terms: string;
  readonly perSecond: number;
  readonly action?: string;
  readonly input?: unknown;
  readonly decision?: boolean | Approval;
  readonly answer?: unknown;
  /** Sets two equal orders apart. */
  readonly nonce: string;
}

/** Returns what the operations log and the report call a change. */
export const nameOf = ({ verb, decision }: Order): BulkReport['verb'] =>
  loggedVerb(verb, (typeof decision === 'object' ? decision.approved : decision) === false);

export const vocabularyOf = ({ verb }: Pick<Order, 'verb'>): Vocabulary => vocabularies[verb.split(' ')[0] as Sort];

/** The result of each step. */
export interface Progress {
  /** The selection's cursor. It is undefined at the end. */
  readonly after: string | undefined;
  readonly total: number | undefined;
  readonly groups: readonly BulkGroup[];
  readonly notes: readonly string[];
  readonly absent: readonly string[];
  /** The present pace, which overload lowers. */
  readonly perSecond: number;
  /** How many of the order's sites have been asked, and those of them that have more. It is undefined at the end. */
  readonly sites?: { readonly begun: number; readonly open: readonly OpenSite[] } | undefined;
  readonly sitesLeftOut?: readonly SiteLeftOut[];
  /** The digests of the items that the page at a cursor is to change. */
  readonly due?: { readonly after: string; readonly items: readonly string[] } | undefined;
}

export interface OpenSite {
  readonly site: string;
  /** The site's own cursor. */
  readonly after?: string | undefined;
  /** Set while overload has lowered its pace. */
  readonly pace?: number | undefined;
  /** How long the hub has waited for the answer to this turn. Undefined until the site is first asked. */
  readonly waitedMs?: number;
}
