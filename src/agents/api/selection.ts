/** The public types of `agents.select`. */

import type { Value } from '../../base/value.ts';
import type { FoundAgent } from '../../crdt/registry/search.ts';
import type { AgentChanges } from '../../work/bulk/changes.ts';
import type { Selection, SelectionPageOptions } from '../../work/selection/selection.ts';

export interface SelectedAgent extends FoundAgent {
  /** The part of the id behind `KIND/`. */
  readonly key: string | undefined;
  /** That of the root is ''. */
  readonly home: string;
  /** When its state was last stored, in milliseconds since 1970. */
  readonly savedAt: number | undefined;
  /** The values of the page's `fields`, by path. */
  readonly fields?: { readonly [path: string]: Value };
}

export interface AgentPageOptions extends SelectionPageOptions {
  /** Further fields to read, such as `state.cents` or all of `state`. Default: none. */
  readonly fields?: readonly string[] | undefined;
}

/** Its agents come in the order of their ids. */
export interface AgentSelection extends Selection<SelectedAgent, AgentPageOptions>, AgentChanges {}
