/** Reads the pauses that one group has stored. */

import type * as v from 'valibot';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { pauseOfSchema, pausesSchema, type StoredPause } from '../validator/commands.ts';
import { pauseRules } from '../validator/rules.ts';

/** Yields pauses in the order of their targets. A kind keeps its row after it is unpaused, so check `isPaused`. */
export async function* pausesIn(
  { client }: Store,
  wanted: { readonly of: 'kind' | 'agent'; readonly prefix?: string },
  options?: ReadOptions,
): AsyncGenerator<StoredPause, void> {
  if (!(await client.supports(pauseRules.pauses, options))) return;
  const query = { kind: 'journal.pauses', ...wanted };
  for await (const { pauses } of client.pages(query, pausesSchema, ({ next }) => next, options)) yield* pauses;
}

/** Resolves with the pause that covers an agent or a run, if there is one. */
export async function readPause(
  { client }: Store,
  wanted: { readonly of: 'agent' | 'run'; readonly id: string },
  options?: ReadOptions,
): Promise<v.InferOutput<typeof pauseOfSchema>> {
  if (!(await client.supports(pauseRules.pauses, options))) return { isAlone: true };
  return parseReply(pauseOfSchema, unwrap(await client.query({ kind: 'journal.pauseOf', ...wanted }, options)));
}
