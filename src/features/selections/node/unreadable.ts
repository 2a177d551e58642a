/** Keeps one item that cannot be read from ending a scan. */

import { isOneOf } from '../../../base/catching.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import { overloadedForMs } from '../../../base/load/overloaded.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import type { ScanOptions, UnreadableItems } from '../api/selection.ts';

/**
 * Unreadable items that a page or a count names. Further ones are only counted.
 * @limit Workflows
 */
export const maxUnreadable = 100;
const maxErrorLength = 300;

/** Blames an item for an error. Throws one that would hit any item, such as the absence of its home. */
export function unreadableFor(id: string, error: unknown, { signal }: ScanOptions): UnreadableItems {
  signal?.throwIfAborted();
  if (isExpected(error) || overloadedForMs(error) !== undefined) throw error;
  // The usual text of this code speaks of the validators' answer.
  const why = isOneOf(error, 'WRONG_VERSION') ? 'A stored value of it cannot be decoded.' : messageOf(error);
  return { count: 1, items: [{ id, error: why.slice(0, maxErrorLength).toWellFormed() }] };
}

export function bothUnreadable(a?: UnreadableItems, b?: UnreadableItems): UnreadableItems | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return { count: a.count + b.count, items: [...a.items, ...b.items].slice(0, maxUnreadable) };
}

/** For a loop over a selection, which has no other way to tell. */
export function unreadableError(unreadable: UnreadableItems): QuorateError {
  const [{ id = '', error = '' } = {}] = unreadable.items;
  const text = `The selection has yielded all but ${unreadable.count} of its items, such as '${id}'. ${error} Read it with page to go on without them.`;
  return new QuorateError('WRONG_VERSION', text, {
    count: unreadable.count,
    ids: unreadable.items.map((one) => one.id),
  });
}
