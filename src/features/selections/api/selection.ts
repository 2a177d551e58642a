/** The public types that all selections share. */

import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import type { Where } from '../../../base/selection/conditions.ts';
import type { Value } from '../../../base/value.ts';

export interface ScanOptions {
  /**
   * Lets the scan go on without the homes that do not answer, and is called with the name of each. For a linked site, it
   * also gets the reason. Without it, the scan rejects with `NO_QUORUM`, and has their names in `data.absent`.
   */
  readonly onAbsent?: ((home: string, why?: SiteLeftOut) => void) | undefined;
  /** Goes on behind a cursor: the result of `start`, or the `next` of a page. */
  readonly after?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long each read from the validators may take, in milliseconds. Default: that of `coordination`. */
  readonly timeoutMs?: number | undefined;
}

export interface SelectionPageOptions extends ScanOptions {
  /** The most items in the page, up to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** Fields to read into the `fields` of each item, such as `input.tenant` or all of `state`. Default: none. */
  readonly fields?: readonly string[] | undefined;
}

/** What the items of all sorts have. */
export interface SelectedItem {
  /** That of the root is ''. */
  readonly home: string;
  /** The values of the page's `fields`, by path. */
  readonly fields?: { readonly [path: string]: Value };
}

/** The items that a scan has left out, because their state, input or error could not be read or migrated. They may match. */
export interface UnreadableItems {
  readonly count: number;
  /** The first 100. */
  readonly items: readonly { readonly id: string; readonly error: string }[];
}

export interface SelectionPage<Item> {
  readonly items: readonly Item[];
  /** Set if more may match: pass it as `after`. A long scan ends a page early, so even an empty one may have it. */
  readonly next: string | undefined;
  readonly unreadable?: UnreadableItems | undefined;
}

export interface SelectionCountOptions extends ScanOptions {
  /** The fields whose values make the groups. Default: no groups. */
  readonly by?: readonly string[] | undefined;
  /** The most groups in the result, up to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** Called again and again with the total so far. */
  readonly onProgress?: ((total: number) => void) | undefined;
}

export interface SelectionGroup {
  /** The value of each field of `by`, or null where it has none. */
  readonly values: { readonly [field: string]: Value };
  readonly count: number;
  /** The id of one member. Except for agents, it is the one that has changed last. */
  readonly example: string;
  /** Except for agents: when that one has changed. */
  readonly latestAt: number | undefined;
}

export interface SelectionCount {
  readonly total: number;
  /** The largest first. */
  readonly groups: readonly SelectionGroup[];
  /** With `by`: how many of `total` are counted in none of `groups`. */
  readonly others: number;
  /**
   * False if items were unreadable or a home was absent. Also if there were too many groups to hold, and a group may
   * then have more members among `others`.
   */
  readonly isExact: boolean;
  readonly unreadable?: UnreadableItems | undefined;
}

/**
 * The runs, agents, tasks or schedules that match some conditions. It holds no items: each use reads them anew, in small pages. Its
 * methods reject with `NO_QUORUM` if a home does not answer, and with `INVALID_CRITERIA` for a name that looks mistyped.
 * A loop over it yields all that it can read, and then throws `WRONG_VERSION` if items were unreadable.
 */
export interface Selection<Item, PageOptions = SelectionPageOptions> extends AsyncIterable<Item> {
  /** The conditions as plain data, with fixed times. They mean the same later, and on any node. */
  readonly where: Where;
  /**
   * Resolves with a cursor before the first item. Runs that begin later are in no page or count that follows from it. At
   * a linked site, that holds from its first page on.
   */
  start(options?: Omit<ScanOptions, 'after'>): Promise<string>;
  page(options?: PageOptions): Promise<SelectionPage<Item>>;
  count(options?: SelectionCountOptions): Promise<SelectionCount>;
}
