/** How the state of an agent reaches a serving client. */

import { noteOf, withNote } from '../../base/encoding/extensions.ts';
import { unmigrated } from '../../base/forwarding.ts';

type State = Record<string, unknown>;

/** Returns what the view of a state shows now. */
export const stateForClient = (view: State): State => withNote({ ...view }, noteOf(view));

/**
 * The node opens a state without waiting, but `migrate` is the client's code. So the node wraps an older state with its
 * version, and the client's next save replaces that. Meanwhile the fields that others see stay in their place.
 */
export function migrationOf(manifest: { stateVersion?: number; publish?: State; metadata?: State }) {
  const shown = { ...manifest.publish, ...manifest.metadata };
  const migrate = (state: State, from: number): State => ({
    ...Object.fromEntries(Object.entries(state).filter(([name]) => Object.hasOwn(shown, name))),
    [unmigrated]: state[unmigrated] ?? { from, state },
  });
  return manifest.stateVersion === undefined ? {} : { migrate };
}
