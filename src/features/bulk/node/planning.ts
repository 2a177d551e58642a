/** What the node of the caller does itself: it fixes the items of a change, and makes dry runs. */

import { outcomeOfError } from './batch.ts';
import type { Order, Progress } from './order.ts';
import { type Outcome, withItem, withUnreadable } from './outcomes.ts';
import type { Context, Item } from './verbs/verb.ts';
import { selectionOf, verbs } from './verbs/verbs.ts';

/** Returns the progress of a change without items. */
export function noProgress({ perSecond }: Order): Progress {
  return { after: undefined, total: 0, groups: [], notes: [], absent: [], perSecond };
}

/** Returns the progress before the first item. Its cursor leaves out all later runs, such as those of the change. */
export async function prepare(
  context: Context,
  { isDry, signal }: { readonly isDry: boolean; readonly signal: AbortSignal | undefined },
): Promise<Progress> {
  const { verb, perSecond } = context.order;
  const absent = new Set<string>();
  const scan = { signal, onAbsent: (home: string) => void absent.add(home) };
  const notes = (await verbs[verb].prepare?.(context, scan, isDry)) ?? [];
  const after = await selectionOf(context).start(scan);
  return { after, total: undefined, groups: [], notes, absent: [...absent], perSecond };
}

export async function dryRun(
  context: Context,
  signal: AbortSignal | undefined,
  onPage?: (progress: Progress) => void,
): Promise<Progress> {
  const { source, plan } = verbs[context.order.verb];
  const planOf = async (item: Item): Promise<Outcome> => {
    await source.permit?.(context, item, context.policies.self);
    return plan(item, context);
  };
  const first = await prepare(context, { isDry: true, signal });
  const selection = selectionOf(context);
  const absent = new Set(first.absent);
  let { after, groups, total = 0 } = first;
  while (after !== undefined) {
    const { items, next, unreadable } = await selection.page({
      after,
      signal,
      onAbsent: (home) => void absent.add(home),
    });
    const plans = await Promise.all(items.map((item) => planOf(item).catch(outcomeOfError)));
    for (const [index, { id }] of items.entries()) groups = withItem(groups, id, plans[index] as Outcome);
    groups = withUnreadable(groups, unreadable);
    total += items.length + (unreadable?.count ?? 0);
    after = next;
    if (after !== undefined) onPage?.({ ...first, groups });
  }
  return { ...first, after, groups, total, absent: [...absent] };
}
