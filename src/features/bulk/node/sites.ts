/** A bulk change across links. The hub has the run, and asks each site for one page at a time, which is a *turn*. */
import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import type { Condition, Vocabulary } from '../../../base/selection/conditions.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Scope, SiteReaders } from '../../selections/node/sites.ts';
import type { OpenSite, Order, Progress } from './order.ts';

/** Where the items of a selection may be. */
export interface Reach {
  /** The conditions for this mesh's own homes, unless they rule all of those out. */
  readonly own: readonly Condition[] | undefined;
  /** Set if the conditions name sites. `names` are those that can be asked, sorted. */
  readonly sites?: { readonly names: readonly string[]; readonly leftOut: readonly SiteLeftOut[] };
}

export interface Sites extends SiteReaders {
  reachOf(of: Vocabulary, conditions: readonly Condition[], options: OrderingOptions): Promise<Reach>;
  /** Gives sites their turns for a while. `id` is that of the change's run, and undefined for a dry run. */
  advance(order: Order, before: Progress, id: string | undefined, signal: AbortSignal | undefined): Promise<Progress>;
}

export interface Turn extends Pick<OpenSite, 'after' | 'pace'> {
  /** That of the change's run. A dry run has none. */
  readonly id?: string | undefined;
  readonly scope: Scope;
  readonly signal: AbortSignal;
}
