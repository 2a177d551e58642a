/** A site's part in a bulk change of its hub. The hub's first request fixes the items, and each later one changes a page. */
import { changePauses, targetsWithin } from './named-pauses.ts';
import type { Progress } from './order.ts';
import { dryRun, noProgress, prepare } from './planning.ts';
import type { Turn } from './sites.ts';
import type { Context } from './verbs/verb.ts';
import { selectionOf } from './verbs/verbs.ts';
import { advance, logChange } from './workflow.ts';

export async function changeForHub(given: Context, { id, after, pace, scope, signal }: Turn): Promise<Progress> {
  const context = { ...given, scope };
  const { order, policies } = context;
  const targets = targetsWithin(context, scope);
  if (targets !== undefined) return changePauses(context, targets, { isDry: id === undefined, signal });
  if (id === undefined) return dryRun(context, signal);

  const parts = { ...context, id, signal, starter: policies.self };
  if (after !== undefined) {
    // The site does not remember earlier turns, so each logs the change. The log keeps the entry once.
    await logChange(parts);
    const perSecond = Math.min(order.perSecond, pace ?? order.perSecond);
    return advance(parts, { ...noProgress(order), after, perSecond }, 1);
  }
  const first = await prepare(context, { isDry: false, signal });
  const { items, next, unreadable } = await selectionOf(context).page({ after: first.after, limit: 1, signal });
  // Most sites of a fleet have nothing to change. They take one turn, and write nothing.
  const isUntouched = items.length === 0 && next === undefined && !unreadable && first.notes.length === 0;
  return isUntouched ? { ...first, after: undefined } : first;
}
