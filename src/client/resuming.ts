/** How each streamed route continues on another connection, so that its loop misses and repeats nothing. */
import { write } from './json.ts';

type Item = Readonly<Record<string, unknown>>;

export interface Position {
  /** Notes an item, and reports whether it is new to the loop. */
  pass(item: Item): boolean;
  /** Returns the fields that make the request continue. */
  resume(): object | undefined;
}

function byOffset(): Position {
  let fields: object | undefined;
  return {
    pass({ offset }) {
      fields = { after: offset };
      return true;
    },
    resume: () => fields,
  };
}

function byVersions(args: Item): Position {
  const seen = new Map<unknown, unknown>(Object.entries(args['seen'] ?? {}));
  return {
    pass({ key, version, deleted }) {
      if (deleted) seen.delete(key);
      else seen.set(key, version);
      return true;
    },
    resume: () => ({ seen: Object.fromEntries(seen) }),
  };
}

/** For a route that begins with the present state, which the loop may have already. */
function byState(field?: string): Position {
  let [last, isResumed] = ['', false];
  return {
    pass(item) {
      const state = write(field === undefined ? item : item[field]);
      const isNew = !isResumed || state !== last;
      last = state;
      isResumed = false;
      return isNew;
    },
    resume() {
      isResumed = true;
      return undefined;
    },
  };
}

export const positions = new Map<string, (args: Item) => Position>([
  ['streams/read', byOffset],
  ['map/watch', byVersions],
  ['agents/watch', () => byState('state')],
  ['variables/watch', () => byState('value')],
  ['workflows/watch', () => byState()],
  ['auction/watch', () => byState()],
]);
