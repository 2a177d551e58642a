/** The groups of validators that a node can reach. */
import { QuorateError } from '../../base/errors.ts';
import type { Groups, Home } from '../../work/homes/homes.ts';

export function groupsOf(root: Home, own?: Home): Groups {
  return {
    root,
    own,
    isAlone: false,
    at(name) {
      const home = [root, own].find((one) => one?.name === name);
      if (home !== undefined) return home;
      throw new QuorateError(
        'NO_VALIDATORS',
        `This node does not follow the home '${name}'. Ask a node of that home.`,
        { home: name },
      );
    },
    announced: () => [],
    onAnnounced: () => () => undefined,
  };
}
