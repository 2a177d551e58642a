/** The public types of `agents.select`. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { FoundAgent } from '../../../crdt/registry/search.ts';
import type { AgentChanges } from '../../bulk/api/changes.ts';
import type { SelectedItem, Selection, SelectionPageOptions } from './selection.ts';

export interface SelectsAgents {
  /**
   * Selects agents by the fields of `find`, and by `key`, `prefix`, `home`, `savedAt` and `state.*`. It wakes none, and
   * leaves out those of linked sites. Throws `INVALID_CRITERIA` for a term that is empty or mistyped.
   *
   * @example
   * for await (const { id } of mesh.agents.select('kind=order state.cents<0')) console.log(id);
   */
  select(where: Where): AgentSelection;
}

/** Its agents come in the order of their ids. */
export interface AgentSelection extends Selection<SelectedAgent, AgentPageOptions>, AgentChanges {}

export interface SelectedAgent extends FoundAgent, SelectedItem {
  /** The part of the id behind `KIND/`. */
  readonly key: string | undefined;
  /** When its state was last stored, in milliseconds since 1970. */
  readonly savedAt: number | undefined;
}

export interface AgentPageOptions extends SelectionPageOptions {}
