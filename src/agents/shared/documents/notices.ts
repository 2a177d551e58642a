/** Tells listeners which durable documents change. All listeners of a node share one subscription to each home. */
import { reportUnless } from '../../../base/catching.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { covers, type Names } from '../../../crdt/documents/names.ts';
import type { ChangeListener } from '../../../protocols/documents/update-log.ts';
import { whole } from '../../../protocols/store/declare.ts';
import { type Following, isExpected, parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { changesTopic, noticeSchema } from './commands.ts';

/** How often a node asks for the number of the last notice, in case that was lost. */
const checkMs = 30_000;
/** How long the answer may be ahead of a notice. A gap makes every watcher compare, so none is raised too soon. */
const underWayMs = 1_000;

interface Watcher {
  readonly names: Names;
  readonly listener: ChangeListener;
}

/** Returns the homes of this mesh that may keep documents with such names. */
export function homesOf(homes: Homes, { start, isExact }: Names): Home[] {
  const isOfOneAgent = isExact || start.split('/').length > 2;
  const known = isOfOneAgent ? homes.known(start) : undefined;
  const isConcerned = (kind: string): boolean => kind === kindAbove(start) || (!isExact && kind.startsWith(start));
  const all = known ? [known] : [homes.root, ...[...homes.kinds()].filter(isConcerned).flatMap((of) => homes.all(of))];
  return [...new Map(all.map((home) => [home.name, home])).values()].filter(({ link }) => link === undefined);
}

export class Notices {
  readonly #homes: Homes;
  readonly #byHome = new Map<string, { readonly watchers: Set<Watcher>; readonly following: Following }>();

  constructor(homes: Homes) {
    this.#homes = homes;
  }

  /** Calls `onGap` once the watch has begun. Returns a function that ends it. */
  watch(names: Names, listener: ChangeListener): () => void {
    const watcher = { names, listener };
    let joined: readonly Home[] = [];
    const join = (homes: readonly Home[]): void => {
      const isIn = (all: readonly Home[], { name }: Home): boolean => all.some((home) => home.name === name);
      for (const home of homes) if (!isIn(joined, home)) this.#add(home, watcher);
      for (const home of joined) if (!isIn(homes, home)) this.#remove(home, watcher);
      joined = homes;
    };
    const unsubscribe = this.#homes.onChange(() => join(homesOf(this.#homes, names)));
    join(homesOf(this.#homes, names));
    return () => {
      unsubscribe();
      join([]);
    };
  }

  #add(home: Home, watcher: Watcher): void {
    const known = this.#byHome.get(home.name);
    if (known === undefined) {
      const watchers = new Set([watcher]);
      this.#byHome.set(home.name, { watchers, following: follow(home, watchers) });
      return;
    }
    known.watchers.add(watcher);
    watcher.listener.onGap();
  }

  #remove({ name }: Home, watcher: Watcher): void {
    const known = this.#byHome.get(name);
    if (!known?.watchers.delete(watcher) || known.watchers.size > 0) return;
    known.following.stop();
    this.#byHome.delete(name);
  }
}

function follow({ store: { client, clock, onError } }: Home, watchers: ReadonlySet<Watcher>): Following {
  /** The number up to which the watchers have been told of everything. Undefined while the validators are away. */
  let heard: number | undefined;
  const onGap = (number: number): void => {
    heard = number;
    for (const { listener } of watchers) listener.onGap();
  };
  return client.follow({
    topics: [changesTopic],
    everyMs: checkMs,
    async read(signal) {
      const before = heard;
      try {
        const latest = parseReply(whole(), unwrap(await client.query({ kind: 'documents.notices' }, { signal })));
        if (before !== undefined && latest > (heard ?? 0)) await pause(clock, underWayMs, signal);
        // A lower number is that of a restored backup.
        if (before === undefined || latest < before || latest > (heard ?? 0)) onGap(latest);
      } catch (error) {
        heard = undefined;
        throw error;
      }
    },
    onEvent(payload) {
      const { previous, number, name, last } = parseReply(noticeSchema, payload);
      if (number <= (heard ?? 0)) return;
      if (previous !== heard) return onGap(number);
      heard = number;
      for (const { names, listener } of watchers) if (covers(names, name)) listener.onChange(name, last);
    },
    onError: reportUnless(onError, 'following documents', isExpected),
  });
}
