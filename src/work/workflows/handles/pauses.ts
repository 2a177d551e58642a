/** Reads the pauses that one group has stored, and puts them into words. */

import type * as v from 'valibot';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { pauseOfSchema, pausesSchema, type StoredPause, sortOf } from '../journal/pause-commands.ts';
import { journalRules } from '../journal/rules.ts';

/** Yields by target. The kinds include those whose pause has ended. */
export async function* pausesIn(
  { client }: Store,
  wanted: { readonly of: 'kind' | 'agent'; readonly prefix?: string },
  options?: ReadOptions,
): AsyncGenerator<StoredPause, void> {
  if (!(await client.supports(journalRules.pauses, options))) return;
  const query = { kind: 'journal.pauses', ...wanted };
  for await (const { pauses } of client.pages(query, pausesSchema, ({ next }) => next, options)) yield* pauses;
}

/** Resolves with the pause that covers an agent or a run, if there is one. */
export async function readPause(
  { client }: Store,
  wanted: { readonly of: 'agent' | 'run'; readonly id: string },
  options?: ReadOptions,
): Promise<v.InferOutput<typeof pauseOfSchema>> {
  if (!(await client.supports(journalRules.pauses, options))) return { isAlone: true };
  return parseReply(pauseOfSchema, unwrap(await client.query({ kind: 'journal.pauseOf', ...wanted }, options)));
}

export const targetInWords = (target: string): string => `${sortOf(target)} '${target}'`;

export const whoAndWhy = ({ by, reason }: Pick<StoredPause, 'by' | 'reason'>): string =>
  `${by ? ` by ${by}` : ''}${reason ? ` (${reason})` : ''}`;

/** Users choose ids, and the command is pasted into a shell. So it has only a name that needs no quotes. */
export const unpauseCommand = (target: string): string =>
  `quorate agents unpause ${sortOf(target) === 'kind' ? 'kind' : 'id'}=${/^\w[\w./:@-]*$/.test(target) ? target : 'NAME'}`;
