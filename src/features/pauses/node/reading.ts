/** Reads the pauses that one group has stored. */

import type * as v from 'valibot';
import { pausesPage } from '../../../protocols/coordination/primitives/tasks/commands.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Pause } from '../api/pauses.ts';
import { pauseOfSchema, pausesSchema, type Sort, type StoredPause, sortOf } from '../validator/commands.ts';

/** Yields pauses in the order of their targets. A kind or workflow keeps its row after its pause, so check `isPaused`. */
export async function* pausesIn(
  { client }: Store,
  wanted: { readonly of: Sort; readonly prefix?: string },
  options?: ReadOptions,
): AsyncGenerator<StoredPause, void> {
  const query = { kind: 'journal.pauses', ...wanted };
  for await (const { pauses } of client.pages(query, pausesSchema, ({ next }) => next, options)) yield* pauses;
}

export const toPause = ({ by, reason, changedAt, ...named }: StoredPause): Pause => ({
  sort: sortOf(named),
  name: named.target,
  by,
  reason,
  since: changedAt,
});

/** Yields what is paused now, by name. */
export async function* pausedIn(store: Store, sort: Pause['sort'], options?: ReadOptions): AsyncGenerator<Pause, void> {
  const { client } = store;
  if (sort !== 'queue') {
    for await (const pause of pausesIn(store, { of: sort }, options)) if (pause.isPaused) yield toPause(pause);
  } else {
    for await (const { pauses } of client.pages({ kind: 'tasks.pauses' }, pausesPage, ({ next }) => next, options))
      yield* pauses.map(({ queue, by, reason, since }) => ({ sort, name: queue, by, reason, since }));
  }
}

/** Resolves with the pause that covers an agent or a run, if there is one. */
export async function readPause(
  { client }: Store,
  wanted: { readonly of: 'agent' | 'run'; readonly id: string },
  options?: ReadOptions,
): Promise<v.InferOutput<typeof pauseOfSchema>> {
  return parseReply(pauseOfSchema, unwrap(await client.query({ kind: 'journal.pauseOf', ...wanted }, options)));
}
