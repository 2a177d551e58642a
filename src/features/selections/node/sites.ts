/** What selections know of links: a hub asks its sites, and a site answers within its offer. */
import type { Condition, Vocabulary } from '../../../base/selection/conditions.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { ScanOptions, SelectionCount, SelectionCountOptions, SelectionPage } from '../api/selection.ts';

/** What a site lets its hub operate. */
export interface Scope {
  /** The offer covers all agents. */
  readonly isWhole: boolean;
  /** Whether it covers a kind with its future agents. */
  hasKind(kind: string): boolean;
  hasAgent(id: string): boolean;
  hasRun(id: string): boolean;
  hasQueue(queue: string): boolean;
  /** Whether the hub may see the input and the questions of a run. */
  showsValues(run: string): Promise<boolean>;
  mayApprove(run: string): boolean;
  mayCall(agent: string, action: string): boolean;
}

/** The methods of a selection that read, with checked options. */
export interface SelectionReader<Item> {
  start(options: ScanOptions): Promise<string>;
  page(options: ScanOptions & { readonly limit: number }): Promise<SelectionPage<Item>>;
  count(options: Counting): Promise<SelectionCount>;
}

export type Counting = SelectionCountOptions & { readonly limit: number; readonly by: readonly string[] };

export interface SiteReaders {
  /** The reader covers the hub's own homes, and the sites that the conditions name. */
  readerOf(
    of: Vocabulary,
    conditions: readonly Condition[],
    options: OrderingOptions,
  ): Promise<SelectionReader<unknown>>;
}

/** Resolves with undefined unless this mesh is a hub. */
export type LoadSites<Sites = SiteReaders> = (options: OrderingOptions) => Promise<Sites | undefined>;

/** How far a selection reaches. Default: all of this mesh, and no further. */
export interface Extent {
  readonly loadSites?: LoadSites | undefined;
  readonly scope?: Scope | undefined;
}

export const mayNameSites = (conditions: readonly Condition[], { placedBy }: Vocabulary): boolean =>
  conditions.some(([[field = '']]) => ['site', 'home', 'change', ...placedBy].includes(field));
